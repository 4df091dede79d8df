package controllers

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// A recovery discards records, so the operator must act only on the request that the user means.
func TestWhichRecoveryIsHandled(t *testing.T) {
	scheme := runtime.NewScheme()
	if err := v1alpha1.AddToScheme(scheme); err != nil {
		t.Fatal(err)
	}
	request := func(name string) *v1alpha1.QuorumRecovery {
		q := &v1alpha1.QuorumRecovery{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: name, UID: types.UID(name)}}
		q.Spec.QuorumName = "q"
		return q
	}

	for name, c := range map[string]struct {
		change func(first *v1alpha1.QuorumRecovery, s *scope)
		want   string
	}{
		"both are open": {want: "first", change: func(*v1alpha1.QuorumRecovery, *scope) {}},
		"the first is for another quorum": {want: "second", change: func(q *v1alpha1.QuorumRecovery, _ *scope) {
			q.Spec.QuorumName = "other"
		}},
		"the first is being deleted": {want: "second", change: func(q *v1alpha1.QuorumRecovery, _ *scope) {
			q.DeletionTimestamp = &metav1.Time{Time: passTime}
			q.Finalizers = []string{metav1.FinalizerDeleteDependents}
		}},
		"the first is complete": {want: "second", change: func(q *v1alpha1.QuorumRecovery, _ *scope) {
			q.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionComplete, Status: metav1.ConditionTrue}}
		}},
		"the second is in progress": {want: "second", change: func(_ *v1alpha1.QuorumRecovery, s *scope) {
			s.obs.Claims[0].Recovery = &plan.Recovery{Request: "second"}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := trouble(func(_ *scope, a []*status.Member) { leaderGone(a) })
			first := request("first")
			c.change(first, s)
			api := fake.NewClientBuilder().WithScheme(scheme).WithObjects(first, request("second")).
				WithStatusSubresource(first).Build()
			r := &MetadataQuorumReconciler{Client: api, APIReader: api}
			stored := func(name string) *v1alpha1.QuorumRecovery {
				q := request(name)
				if err := api.Get(t.Context(), client.ObjectKeyFromObject(q), q); err != nil {
					t.Fatal(err)
				}
				return q
			}

			if err := r.observeRecoveries(t.Context(), s); err != nil || s.obs.Request == nil || s.obs.Request.Name != c.want {
				t.Fatalf("the operator handles %+v (%v), want the %s", s.obs.Request, err, c.want)
			}

			if err := r.reportRecovery(t.Context(), s, plan.Step{}); err != nil {
				t.Fatal(err)
			}
			if got := stored(c.want).Status.Conditions[0].Message; strings.Contains(got, "is handled first") {
				t.Errorf("the request that is handled says %q", got)
			}
			if got := complete(stored("first")); got != complete(first) {
				t.Errorf("the first request is complete: %t, want %t", got, complete(first))
			}
		})
	}
}

func TestOnlyTheObservedPVCIsAcceptedAsAVotersDisk(t *testing.T) {
	for uid, want := range map[types.UID]string{"observed": "observed", "recreated": ""} {
		s := appending(passTime, 1)
		claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "c0", UID: uid}}
		api := fake.NewClientBuilder().WithObjects(claim).Build()
		r := &MetadataQuorumReconciler{Client: api, APIReader: api, Recorder: &events.FakeRecorder{}}

		if err := r.execute(t.Context(), s, plan.AcceptClaim{Name: "c0", UID: "observed", Formatted: true}); err != nil {
			t.Fatal(err)
		}
		err := api.Get(t.Context(), client.ObjectKeyFromObject(claim), claim)
		if got := claim.Annotations[v1alpha1.AnnotationFormatted]; err != nil || got != want {
			t.Errorf("the %s PVC is formatted for %q (%v), want %q", uid, got, err, want)
		}
	}
}
