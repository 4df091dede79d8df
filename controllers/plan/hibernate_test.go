package plan

import (
	"fmt"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestHibernation(t *testing.T) {
	hibernated := want(func(w *Want) { w.Hibernated = true })
	stopped := func(o *Observation) { o.Pods, o.View = nil, nil }
	backup := func(o *Observation) { o.Backup = Backup{Wanted: true, Hash: "h", Pod: &BackupPod{UID: "u", Hash: "h"}} }
	behind := func(waited time.Duration, failing bool) change {
		return func(o *Observation) {
			o.Backup.Running, o.Backup.StoreFailing = true, failing
			o.Backup.Offset, o.Backup.Committed = 90, 100
			o.Backup.MembersStopped = now.Add(-waited)
		}
	}
	run(t, map[string]row{
		"a voter's PVC is protected while no voter responds": {o: quiet(hibernated, noView, noClaim(2)), reason: v1alpha1.ReasonClaimDeleting, stalled: true},
		"an observer's deleted PVC holds nothing up": {
			o: build(1, 1, hibernated, deletingClaim(1000)), reason: v1alpha1.ReasonHibernating,
			actions: []Action{StopMembers{[]PodRef{{"orders-0", "u-0"}, {"orders-1000", "u-1000"}}}},
		},
		"the backup gets time for the last records": {
			o: quiet(hibernated, backup, stopped, behind(time.Minute, false)), reason: v1alpha1.ReasonHibernating,
		},
		"but not forever": {
			o:      quiet(hibernated, backup, stopped, behind(2*time.Minute, false)),
			reason: v1alpha1.ReasonHibernating, actions: []Action{DeleteBackupPod{UID: "u"}},
		},
		"a backup whose store fails is kept, and holds nothing up": {
			o: quiet(hibernated, backup, stopped, behind(time.Hour, true)), reason: v1alpha1.ReasonHibernated,
		},
		"all Pods are deleted at once, even without a leader": {
			o: build(3, 0, hibernated, noLeader, terminating(1)), reason: v1alpha1.ReasonHibernating,
			actions: []Action{StopMembers{[]PodRef{{"orders-0", "u-0"}, {"orders-2", "u-2"}}}},
		},
		"it waits until they are gone": {o: build(3, 0, hibernated, terminating(0, 1, 2)), reason: v1alpha1.ReasonHibernating},
		"a Pod on a lost node needs a user": {
			o:      build(1, 0, hibernated, terminating(0), pods(func(p *Pod) { p.TerminatingSince = now.Add(-time.Hour) }, 0)),
			reason: v1alpha1.ReasonTerminatingOnLostNode, stalled: true,
		},
		"no Pod is recreated, and no member is added": {
			o: quiet(hibernated, stopped, want(func(w *Want) { w.Observers, w.Voters = 5, 3 })), reason: v1alpha1.ReasonHibernated,
		},
		"a Pod that holds a deleted PVC is not stopped": {
			o: quiet(hibernated, deletingClaim(2)), reason: v1alpha1.ReasonClaimDeleting, stalled: true,
		},
		"nor is a voter whose PVC is gone": {o: quiet(hibernated, noClaim(2)), reason: v1alpha1.ReasonClaimDeleting, stalled: true},
		"the backup continues while the members cannot be stopped": {
			o: quiet(hibernated, backup, deletingClaim(2)), reason: v1alpha1.ReasonClaimDeleting, stalled: true,
		},
		"the members stop before the backup": {
			o: build(1, 0, hibernated, backup), reason: v1alpha1.ReasonHibernating, actions: []Action{StopMembers{[]PodRef{{"orders-0", "u-0"}}}},
		},
		"the backup follows them while they shut down": {o: build(1, 0, hibernated, backup, terminating(0)), reason: v1alpha1.ReasonHibernating},
		"the backup stops last": {
			o: quiet(hibernated, backup, stopped), reason: v1alpha1.ReasonHibernating, actions: []Action{DeleteBackupPod{UID: "u"}},
		},
		"and is not recreated": {
			o:      build(1, 0, hibernated, func(o *Observation) { o.Backup = Backup{Wanted: true, Hash: "h"} }),
			reason: v1alpha1.ReasonHibernating, actions: []Action{StopMembers{[]PodRef{{"orders-0", "u-0"}}}},
		},
		"a pause takes precedence": {o: quiet(hibernated, want(func(w *Want) { w.Paused = true })), reason: v1alpha1.ReasonPaused},
	})
}

func TestHibernationAtEveryStepOfOtherChanges(t *testing.T) {
	for passes := range 40 {
		m := formed(t, 3)
		m.want.Voters, m.revision = 5, "r2"
		for range 2 * passes {
			m.reconcile(everything)
		}
		m.want.Hibernated = true
		m.untilReason(v1alpha1.ReasonHibernated)
		committed := m.committed
		if len(m.pods) > 0 {
			t.Fatalf("Pods remain\n%s", m)
		}
		m.want.Hibernated = false
		m.endsWith(2, 0, 1, 2, 3, 4)
		if m.held() < committed {
			t.Fatalf("records were lost\n%s", m)
		}
	}
}

func TestANewQuorumCanStartHibernated(t *testing.T) {
	m := newModel(3, 1, t.Fatalf)
	m.want.Hibernated = true
	m.untilReason(v1alpha1.ReasonHibernated)
	if len(m.pods)+len(m.formatPods) > 0 || len(m.claims) != 3 {
		t.Fatalf("want three PVCs and no Pod\n%s", m)
	}
	m.want.Hibernated = false
	m.settle(300)
}

func TestBadSpecsDuringHibernationBreakOneMember(t *testing.T) {
	for _, works := range []int{1, 2, everything} { // how many Pods each reconcile creates
		m := formed(t, 3)
		m.want.Hibernated = true
		m.untilReason(v1alpha1.ReasonHibernated)
		for i := range keepRevisions + 2 {
			m.revision = fmt.Sprint("bad-", i)
			m.bad[m.revision] = true
			m.reconcile(everything)
		}
		m.want.Hibernated = false
		for range 60 {
			m.reconcile(works)
		}
		if len(m.liveVoters()) != 2 || m.leader < 0 {
			t.Fatalf("want a leader and one broken voter\n%s", m)
		}
		m.revision = "fixed"
		m.endsWith(0, 0, 1, 2)
	}
}

func TestAFixDuringHibernationReplacesARevisionThatNoLongerRuns(t *testing.T) {
	m := formed(t, 3)
	m.want.Hibernated = true
	m.untilReason(v1alpha1.ReasonHibernated)
	m.bad[m.revision] = true
	m.revision, m.want.Hibernated = "fixed", false
	m.endsWith(0, 0, 1, 2)
}
