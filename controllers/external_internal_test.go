package controllers

import (
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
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
		s.mq.Spec.External = &v1alpha1.ExternalSpec{Type: v1alpha1.ExternalLoadBalancer}
		s.mq.Status.Security = &v1alpha1.SecurityStatus{Step: c.step, UpToDate: c.upToDate}
		s.mq.Generation = s.mq.Status.ObservedGeneration + c.behind
		s.outside.wanted = map[objectName]client.Object{}
		s.wantEndpoints()
		if got := s.obs.External.Objects; len(got) > 0 != c.made {
			t.Errorf("%+v: Services %v", c, got)
		}
	}
}
