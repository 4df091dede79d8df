package controllers

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/printable"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

func TestRetainTakesEffectUnderAnInvalidSpec(t *testing.T) {
	const badSize = `spec.storage.size is "1e1.5", but must be a quantity`
	all := []string{"q-0-a", "q-authority", "q-user-app"}
	for name, c := range map[string]struct {
		policy         *v1alpha1.RetentionPolicy
		problem, fails string
		released       []string
	}{
		"Retain":                   {policy: new(v1alpha1.Retain), problem: badSize, released: all},
		"the default":              {problem: badSize, released: all},
		"Delete":                   {policy: new(v1alpha1.Delete), problem: badSize},
		"an unknown value":         {policy: new(v1alpha1.RetentionPolicy("delete")), problem: badSize},
		"an unreadable value":      {problem: badSize + "; spec.storage.whenDeleted is 7, but must be a string"},
		"unreadable storage":       {problem: "spec.storage is 7, but must be an object"},
		"a problem that was cut":   {problem: printable.Note(strings.Repeat(badSize+"; ", 50))},
		"a write that is rejected": {policy: new(v1alpha1.Retain), problem: badSize, fails: "q-0-a", released: all[1:]},
	} {
		t.Run(name, func(t *testing.T) {
			mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "q", UID: "u-q"}}
			mq.Spec.Storage = &v1alpha1.StorageSpec{WhenDeleted: new(v1alpha1.Delete)}
			mq.Status.Effective, mq.Status.Security = v1alpha1.Effective(&mq.Spec), &v1alpha1.SecurityStatus{}
			objects := []client.Object{resources.Claim(mq, plan.CreateClaim{Name: all[0]}, 1)}
			for _, name := range []string{all[1], all[2], "q-member-0"} {
				secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: name}}
				secret.OwnerReferences = []metav1.OwnerReference{resources.Owner(mq)}
				objects = append(objects, secret)
			}
			mq.Spec.Storage.WhenDeleted = c.policy
			scheme := runtime.NewScheme()
			if err := errors.Join(corev1.AddToScheme(scheme), v1alpha1.AddToScheme(scheme)); err != nil {
				t.Fatal(err)
			}
			var released []string
			api := fake.NewClientBuilder().WithScheme(scheme).WithObjects(append(objects, mq)...).WithStatusSubresource(mq).
				WithInterceptorFuncs(interceptor.Funcs{
					Update: func(_ context.Context, _ client.WithWatch, obj client.Object, _ ...client.UpdateOption) error {
						if len(obj.GetOwnerReferences())+len(obj.GetLabels())+len(obj.GetAnnotations()) > 0 {
							t.Errorf("the update writes %+v, want only the removal of its owner", obj)
						}
						released = append(released, obj.GetName())
						return nil
					},
					Patch: func(_ context.Context, _ client.WithWatch, obj client.Object, patch client.Patch, _ ...client.PatchOption) error {
						if obj.GetName() == c.fails {
							return errors.New("rejected")
						}
						if data, _ := patch.Data(obj); string(data) != `{"metadata":{"ownerReferences":null,"resourceVersion":"999"}}` {
							t.Errorf("the patch of %s is %s, want only the removal of its owner", obj.GetName(), data)
						}
						released = append(released, obj.GetName())
						return nil
					},
				}).Build()
			r := &MetadataQuorumReconciler{Client: api, APIReader: api, Recorder: &events.FakeRecorder{}}
			r.phases = r.newPhases(api, r.events(), false)
			if err := r.reconcileInvalidSpec(t.Context(), mq, errors.New(c.problem+". The members keep running")); (err != nil) != (c.fails != "") {
				t.Errorf("the reconcile ends with %v", err)
			}
			if !slices.Equal(released, c.released) {
				t.Errorf("%v have lost their owner, want %v", released, c.released)
			}
			if err := api.Get(t.Context(), client.ObjectKeyFromObject(mq), mq); err != nil {
				t.Fatal(err)
			}
			if got := mq.Status.Effective.Storage.WhenDeleted; (got == v1alpha1.Retain) != slices.Equal(released, all) {
				t.Errorf("the status shows %s after %v have lost their owner", got, released)
			}
		})
	}
}
