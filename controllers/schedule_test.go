package controllers

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/fixture"
	"github.com/kraft-operator/kraft-operator/controllers/internal/observe"
	"github.com/kraft-operator/kraft-operator/controllers/internal/report"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

func TestMaxPollScalesIntervals(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ maxPoll, production, want time.Duration }{
		{maxPoll: 0, production: time.Minute, want: time.Minute},
		{maxPoll: 3 * time.Second, production: report.QuietPeriod, want: 3 * time.Second},
		{maxPoll: 3 * time.Second, production: 15 * time.Second, want: 1500 * ms},
		{maxPoll: 3 * time.Second, production: time.Minute, want: 3 * time.Second},
		{maxPoll: 3 * time.Second, production: time.Second, want: scaledIntervalMin},
		{maxPoll: 3 * time.Second, production: 50 * ms, want: 50 * ms},
		{maxPoll: 3 * time.Second, production: 0, want: 0},
		{maxPoll: 100 * ms, production: time.Second, want: 100 * ms},
		{maxPoll: time.Hour, production: time.Second, want: time.Second},
	} {
		r := &MetadataQuorumReconciler{MaxPoll: c.maxPoll}
		if got := r.interval(c.production); got != c.want {
			t.Errorf("with MaxPoll %v, %v becomes %v, want %v", c.maxPoll, c.production, got, c.want)
		}
	}
}

func TestAllMembersArePolledWhileAnythingIsInProgress(t *testing.T) {
	for name, change := range map[string]func(*observe.Snapshot){
		"a certificate is renewed":     func(s *observe.Snapshot) { s.Security.Plan.Status.UpToDate = false },
		"the quorum is not yet secure": func(s *observe.Snapshot) { s.Security.Plan.Reason = "" },
		"the backup has no Pod":        func(s *observe.Snapshot) { s.Quorum.Spec.Backup = &v1alpha1.BackupSpec{} },
		"routes are not watched":       func(s *observe.Snapshot) { s.Quorum.Spec.External = &v1alpha1.ExternalSpec{} },
		"a member is stopping":         func(s *observe.Snapshot) { s.Obs.Pods[0].Terminating = true },
		"a PDB is closed":              func(s *observe.Snapshot) { s.Obs.Budgets = []plan.PoolBudget{{ClosedUntil: fixture.Now}} },
	} {
		mq := fixture.Quorum()
		o, responses := fixture.ThreeVoters(observe.WantOf(mq, "image"))
		o.View = observe.ViewOf(responses, o.Now)
		s := &observe.Snapshot{Quorum: mq, Obs: o}
		for i := range s.Obs.View.Voters {
			s.Obs.View.Voters[i].CaughtUpAge = new(time.Duration)
		}
		s.Security = &observe.Security{}
		s.Security.Plan.Reason = v1alpha1.ReasonSecured
		s.Security.Plan.Status.UpToDate = true
		step := plan.Step{Reason: v1alpha1.ReasonUpToDate}
		if !steady(s, step) {
			t.Fatal("a healthy quorum is not steady")
		}

		change(s)
		if steady(s, step) {
			t.Errorf("the quorum is steady, although %s", name)
		}
	}
}
