package controllers

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

func TestAllMembersArePolledWhileAnythingIsInProgress(t *testing.T) {
	for name, change := range map[string]func(*scope){
		"a certificate is renewed":     func(s *scope) { s.security.plan.Status.UpToDate = false },
		"the quorum is not yet secure": func(s *scope) { s.security.plan.Reason = "" },
		"the backup has no Pod":        func(s *scope) { s.mq.Spec.Backup = &v1alpha1.BackupSpec{} },
		"routes are not watched":       func(s *scope) { s.mq.Spec.External = &v1alpha1.ExternalSpec{} },
		"a member is stopping":         func(s *scope) { s.obs.Pods[0].Terminating = true },
		"a PDB is closed":              func(s *scope) { s.obs.Budgets = []plan.PoolBudget{{ClosedUntil: passTime}} },
	} {
		s := trouble(func(*scope, []*status.Member) {})
		for i := range s.obs.View.Voters {
			s.obs.View.Voters[i].CaughtUpAge = new(time.Duration)
		}
		s.security = &security{}
		s.security.plan.Reason = v1alpha1.ReasonSecured
		s.security.plan.Status.UpToDate = true
		step := plan.Step{Reason: v1alpha1.ReasonUpToDate}
		if !s.steady(step) {
			t.Fatal("a healthy quorum is not steady")
		}

		change(s)
		if s.steady(step) {
			t.Errorf("the quorum is steady, although %s", name)
		}
	}
}
