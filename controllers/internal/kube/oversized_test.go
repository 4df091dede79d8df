package kube

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// oneObject is a client that has one object, and counts how often it is read.
type oneObject struct {
	client.Client
	object client.Object
	reads  int
}

func (o *oneObject) Get(_ context.Context, _ client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	o.reads++
	encoded, err := json.Marshal(o.object)
	if err != nil {
		return err
	}
	into.SetAnnotations(nil)
	return json.Unmarshal(encoded, into)
}

func TestCacheKeepsLittleOfLargeObjects(t *testing.T) {
	large := strings.Repeat("x", 250_000)
	texts := func() map[string]string { return map[string]string{"a": large} }
	template := func() *runtime.RawExtension { return &runtime.RawExtension{Raw: fmt.Appendf(nil, `{"a":%q}`, large)} }
	many := map[string]string{}
	for i := range 20_000 {
		many[fmt.Sprint("k", i)] = "v"
	}
	route := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "a/v1", "kind": "TCPRoute", "spec": map[string]any{}, "status": map[string]any{}}}
	route.SetAnnotations(texts())
	for name, test := range map[string]struct {
		object client.Object
		read   bool // the operator needs the large part
	}{
		"templates": {object: &v1alpha1.MetadataQuorum{Spec: v1alpha1.MetadataQuorumSpec{
			PodTemplate: template(), Observers: v1alpha1.ObserversSpec{PodTemplate: template()}, Backup: &v1alpha1.BackupSpec{PodTemplate: template()},
		}}},
		"a quorum's metadata": {object: &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{
			Annotations: texts(), Labels: many, Finalizers: []string{large}, OwnerReferences: []metav1.OwnerReference{{Name: large}},
			ManagedFields: []metav1.ManagedFieldsEntry{{Manager: large}},
		}}},
		"a recovery's annotation": {object: &v1alpha1.QuorumRecovery{ObjectMeta: metav1.ObjectMeta{Annotations: texts()}}},
		"a Pod's annotation":      {object: &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Annotations: texts()}}},
		"a ConfigMap": {object: &corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{Annotations: texts(), Labels: many}, Data: texts(), BinaryData: map[string][]byte{"b": []byte(large)},
		}},
		"a revision": {object: &appsv1.ControllerRevision{ObjectMeta: metav1.ObjectMeta{Annotations: texts()}, Data: *template()}},

		"external.annotations": {read: true, object: &v1alpha1.MetadataQuorum{Spec: v1alpha1.MetadataQuorumSpec{External: &v1alpha1.ExternalSpec{Annotations: texts()}}}},
		"a setting":            {read: true, object: &v1alpha1.MetadataQuorum{Spec: v1alpha1.MetadataQuorumSpec{Config: &v1alpha1.MemberConfig{"a": v1alpha1.ConfigValue(large)}}}},
		"an identity record":   {read: true, object: &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "q-identity"}, Data: map[string]string{"image": large}}},
		"a Service":            {read: true, object: &corev1.Service{ObjectMeta: metav1.ObjectMeta{Annotations: texts()}}},
		"a PVC":                {read: true, object: &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Labels: many}}},
		"a route":              {read: true, object: route},
	} {
		t.Run(name, func(t *testing.T) {
			clone := func(o client.Object) client.Object { return o.DeepCopyObject().(client.Object) }
			cached := SlimForCache(clone(test.object))
			if encoded, _ := json.Marshal(cached); len(encoded) > 1<<10 {
				t.Errorf("the cache keeps %d bytes", len(encoded))
			}
			if diff := cmp.Diff(cached, SlimForCache(clone(cached))); diff != "" { // an informer applies it twice
				t.Errorf("-once +twice\n%.1000s", diff)
			}
			api, got := &oneObject{object: test.object}, clone(cached)
			if err := (withoutStubs{Client: &oneObject{object: cached}, api: api}).Get(t.Context(), client.ObjectKey{}, got); err != nil {
				t.Fatal(err)
			}
			if (api.reads == 1) != test.read {
				t.Errorf("made %d requests", api.reads)
			}
			if test.read && !cmp.Equal(got, test.object) {
				t.Errorf("-stored +read\n%.1000s", cmp.Diff(test.object, got))
			}
		})
	}
}

func TestListOfLargeObjectsIsRefusedEarly(t *testing.T) {
	record := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "x-identity"}, Data: map[string]string{"image": strings.Repeat("x", 1_000_000)}}
	for count, want := range map[int]error{8: nil, 250: ErrObjectsTooLarge} {
		var list corev1.ConfigMapList
		for range count {
			list.Items = append(list.Items, *SlimForCache(record.DeepCopy()).(*corev1.ConfigMap))
		}
		api := &oneObject{object: record}
		if err := ReplaceStubs(t.Context(), api, &list); !errors.Is(err, want) || api.reads > 9 {
			t.Errorf("%d objects: got %v after %d requests, want %v", count, err, api.reads, want)
		}
	}
}
