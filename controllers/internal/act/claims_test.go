package act

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/event"
	"github.com/kraft-operator/kraft-operator/controllers/internal/fixture"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

func TestOnlyTheObservedPVCIsAcceptedAsAVotersDisk(t *testing.T) {
	for uid, want := range map[types.UID]string{"observed": "observed", "recreated": ""} {
		s := appending(fixture.Now, 1)
		claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "ns", Name: "c0", UID: uid}}
		api := fake.NewClientBuilder().WithObjects(claim).Build()
		r := &Runner{Now: time.Now, Client: api, APIReader: api, Events: event.Recorder{To: &events.FakeRecorder{}}}

		if err := r.execute(t.Context(), s, plan.AcceptClaim{Name: "c0", UID: "observed", Formatted: true}); err != nil {
			t.Fatal(err)
		}
		err := api.Get(t.Context(), client.ObjectKeyFromObject(claim), claim)
		if got := claim.Annotations[v1alpha1.AnnotationFormatted]; err != nil || got != want {
			t.Errorf("the %s PVC is formatted for %q (%v), want %q", uid, got, err, want)
		}
	}
}
