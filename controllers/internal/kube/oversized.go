package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// An object can be large even without the fields that the operator never reads. The cache then holds only a stub, and a
// reconcile reads the object from the API server. So its team pays with requests, and no decision sees a part of it.

const (
	// cachedBytesMax limits an object in the cache. A member's Pod has 2 KiB there, and a default revision 5 KiB.
	cachedBytesMax = 32 << 10
	// cachedQuorumBytesMax limits a MetadataQuorum, whose status has about 50 KiB with 128 observers.
	cachedQuorumBytesMax = 128 << 10

	// listedBytesMax limits the large objects of one list, which a reconcile holds all at once.
	listedBytesMax = 8 << 20

	// annotationStub exists only in memory, and marks a stub.
	annotationStub = "kraft-operator.io/stub"
)

// ErrObjectsTooLarge fails a list whose stubs stand for more bytes than one reconcile may hold.
var ErrObjectsTooLarge = fmt.Errorf("the objects of one kind with this quorum's label %s hold more than %d MiB, so the operator leaves the quorum "+
	"as it is, and lost Pods are not recreated. Remove that label from foreign objects, or shorten their labels and annotations",
	v1alpha1.LabelQuorum, listedBytesMax>>20)

// SlimForCache returns what the cache keeps of an object. It may modify the object.
func SlimForCache(obj client.Object) client.Object {
	Slim(obj)
	if !oversized(obj) {
		return obj
	}
	stub := reflect.New(reflect.TypeOf(obj).Elem()).Interface().(client.Object)
	stub.GetObjectKind().SetGroupVersionKind(obj.GetObjectKind().GroupVersionKind())
	if route, ok := obj.(*unstructured.Unstructured); ok { // allRoutes reads these of every route, and their schema limits them
		stub.(*unstructured.Unstructured).Object["spec"] = route.Object["spec"]
		stub.(*unstructured.Unstructured).Object["status"] = route.Object["status"]
	}
	stub.SetNamespace(obj.GetNamespace())
	stub.SetName(obj.GetName())
	stub.SetUID(obj.GetUID())
	stub.SetResourceVersion(obj.GetResourceVersion())
	stub.SetGeneration(obj.GetGeneration())
	stub.SetCreationTimestamp(obj.GetCreationTimestamp())
	stub.SetLabels(withKeys(obj.GetLabels(), v1alpha1.LabelQuorum))
	stub.SetAnnotations(map[string]string{annotationStub: "true"})
	if owner := metav1.GetControllerOf(obj); owner != nil && owner.Size() < 1<<10 { // it routes the object's events
		stub.SetOwnerReferences([]metav1.OwnerReference{*owner})
	}
	return stub
}

func oversized(obj client.Object) bool {
	if _, isQuorum := obj.(*v1alpha1.MetadataQuorum); isQuorum {
		return sizeOf(obj) > cachedQuorumBytesMax
	}
	return sizeOf(obj) > cachedBytesMax
}

func sizeOf(obj client.Object) int {
	if builtIn, ok := obj.(interface{ Size() int }); ok {
		return builtIn.Size() // in protobuf
	}
	encoded, _ := json.Marshal(obj) // cannot fail: it was decoded from JSON
	return len(encoded)
}

// WithoutStubs returns a client that reads from the cache, and replaces each stub with the object from the API server.
func WithoutStubs(cached client.Client, api client.Reader) client.Client {
	return withoutStubs{Client: cached, api: api}
}

type withoutStubs struct {
	client.Client
	api client.Reader
}

func (c withoutStubs) Get(ctx context.Context, key client.ObjectKey, obj client.Object, options ...client.GetOption) error {
	if err := c.Client.Get(ctx, key, obj, options...); err != nil {
		return err
	}
	return replaceStub(ctx, c.api, obj)
}

func (c withoutStubs) List(ctx context.Context, list client.ObjectList, options ...client.ListOption) error {
	if err := c.Client.List(ctx, list, options...); err != nil {
		return err
	}
	return ReplaceStubs(ctx, c.api, list)
}

// ReplaceStubs reads the objects of a list's stubs from the API server. It fails if an object is gone. The cache then shows
// that soon, and the reconcile is retried.
func ReplaceStubs(ctx context.Context, api client.Reader, list client.ObjectList) error {
	bytes := 0
	return meta.EachListItem(list, func(item runtime.Object) error {
		obj := item.(client.Object)
		if obj.GetAnnotations()[annotationStub] == "" {
			return nil
		}
		if err := replaceStub(ctx, api, obj); err != nil {
			return err
		}
		bytes += sizeOf(obj)
		if bytes > listedBytesMax {
			return ErrObjectsTooLarge
		}
		return nil
	})
}

func replaceStub(ctx context.Context, api client.Reader, obj client.Object) error {
	if obj.GetAnnotations()[annotationStub] == "" {
		return nil
	}
	if err := api.Get(ctx, client.ObjectKeyFromObject(obj), obj); err != nil {
		return err
	}
	Slim(obj)
	return nil
}

// LoadRevision reads the content that Slim has removed from a large revision. A reconcile needs that of few revisions.
func LoadRevision(ctx context.Context, api client.Reader, rev *appsv1.ControllerRevision) error {
	if rev.Data.Raw != nil {
		return nil
	}
	var whole appsv1.ControllerRevision
	if err := api.Get(ctx, client.ObjectKeyFromObject(rev), &whole); err != nil {
		return fmt.Errorf("get ControllerRevision %s: %w", rev.Name, err)
	}
	if whole.UID != rev.UID {
		return fmt.Errorf("ControllerRevision %s was recreated during the reconcile", rev.Name)
	}
	rev.Data = whole.Data
	return nil
}
