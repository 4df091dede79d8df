package observe

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/fixture"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

func TestAnOpenLoadBalancerWaitsForTLS(t *testing.T) {
	for _, c := range []struct {
		step           string
		upToDate, made bool
		behind         int64 // how many generations the status lags behind the spec
	}{
		{step: "plain", upToDate: true},
		{step: "tls"},
		{step: "tls", upToDate: true, behind: 1},
		{step: "tls", upToDate: true, made: true},
	} {
		s := trouble(func(*scope, []*status.Member) {})
		s.Quorum.Spec.External = &v1alpha1.ExternalSpec{Type: v1alpha1.ExternalLoadBalancer}
		s.Quorum.Status.Security = &v1alpha1.SecurityStatus{Step: c.step, UpToDate: c.upToDate}
		s.Quorum.Generation = s.Quorum.Status.ObservedGeneration + c.behind
		s.External.Wanted = map[ObjectName]client.Object{}
		s.wantEndpoints()
		if got := s.Obs.External.Objects; len(got) > 0 != c.made {
			t.Errorf("%+v: Services %v", c, got)
		}
	}
}

// The Services are a year old, and Ready has been False for a day for another reason.
func TestTheWaitForAnAddressCountsFromItsOwnStart(t *testing.T) {
	last := v1alpha1.MetadataQuorumStatus{Conditions: []metav1.Condition{
		{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, LastTransitionTime: metav1.NewTime(fixture.Now.Add(-24 * time.Hour))},
	}}
	for _, c := range []struct {
		name       string
		at         time.Duration
		generation int64
		addressed  bool
		stalled    bool
	}{
		{name: "the load balancers have just lost their addresses", generation: 3},
		{name: "before the timeout", at: 9 * time.Minute, generation: 3},
		{name: "after the timeout", at: 11 * time.Minute, generation: 3, stalled: true},
		{name: "a new spec gets its own time", at: 12 * time.Minute, generation: 4},
		{name: "which ends too", at: 23 * time.Minute, generation: 4, stalled: true},
		{name: "the addresses are back", at: 24 * time.Minute, generation: 4, addressed: true},
		{name: "and are lost again", at: 25 * time.Minute, generation: 4},
	} {
		s := trouble(func(*scope, []*status.Member) {})
		s.Quorum.Spec.External = &v1alpha1.ExternalSpec{Type: v1alpha1.ExternalLoadBalancer, SourceRanges: []string{"10.0.0.0/8"}}
		s.External.Wanted = map[ObjectName]client.Object{}
		s.wantEndpoints()
		live := s.External.Wanted
		for _, obj := range live {
			obj.SetUID("u")
			obj.SetCreationTimestamp(metav1.NewTime(fixture.Now.AddDate(-1, 0, 0)))
			if c.addressed {
				obj.(*corev1.Service).Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: "192.0.2.1"}}
			}
		}
		s.Quorum.Generation, s.Quorum.Status = c.generation, last
		s.Obs.Now, s.Obs.External = fixture.Now.Add(c.at), plan.External{}
		s.External = External{Live: live, Wanted: map[ObjectName]client.Object{}}
		s.wantEndpoints()
		e := s.Obs.External
		if stalled := e.Pending != "" && s.Obs.Now.Sub(e.Since) > s.Obs.Want.MemberTimeout; stalled != c.stalled || (e.Pending == "") != c.addressed {
			t.Errorf("%s: %q since %v, want stalled: %t", c.name, e.Pending, e.Since, c.stalled)
		}
		last.External, last.ObservedGeneration = s.External.Status, c.generation
	}
}
