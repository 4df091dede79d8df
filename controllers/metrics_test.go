package controllers

import (
	"strings"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/metrics"

	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// TestGaugesForgetWhatNobodyKnows: while no voter answers, the last epoch and the last number of voters are no longer true.
func TestGaugesForgetWhatNobodyKnows(t *testing.T) {
	series := func() map[string]bool {
		t.Helper()
		families, err := metrics.Registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		there := map[string]bool{}
		for _, f := range families {
			if strings.Contains(f.String(), `"ns"`) { // other tests have quorums, too
				there[f.GetName()] = true
			}
		}
		return there
	}
	t.Cleanup(func() { forgetMetrics("ns", "q") })
	for _, known := range []bool{true, false} {
		s := trouble(func(_ *scope, answers []*status.Member) {
			if !known {
				clear(answers)
			}
		})
		next := statusOf(s, plan.Next(s.obs), nil)
		observeMetrics(s.mq, &next)
		for _, name := range []string{"kraft_operator_quorum_epoch", "kraft_operator_quorum_contributing_voters"} {
			if got := series()[name]; got != known {
				t.Errorf("voters answer: %t; %s is there: %t", known, name, got)
			}
		}
	}
}
