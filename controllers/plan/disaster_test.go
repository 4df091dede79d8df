package plan

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// This file plays random histories of a quorum with a backup: it hibernates, loses everything and is applied again,
// and its user does what the messages advise. The invariant is that a restore never yields less than the newest point
// of its lineage, unless the user has chosen an older one.

func TestDisasterHistories(t *testing.T) {
	playAll(t, *histories, func(seed uint64) string { return playDisasters(seed, Next) })
}

// Each planted bug hides a fact from the planner.
func TestPlantedBugsInDisastersAreFound(t *testing.T) {
	need.Long(t)
	for _, bug := range []struct {
		name, failure string
		hide          change
	}{
		{"spec.restore is ignored", "waited in vain", func(o *Observation) { o.Want.Restore = nil }},
		{"a new quorum ignores the backup at its location", "the newest point", func(o *Observation) {
			if p := o.Backup.Pod; p != nil && p.Check != nil {
				p.Check.Result = NoBackupFound
			}
		}},
		{"the advice ignores the quorum's own backup", "the newest point", func(o *Observation) {
			o.Backup.Wanted = o.Identity != nil
		}},
		{"validUntil is ignored", "the newest point", func(o *Observation) {
			if r := o.Want.Restore; r != nil {
				o.Want.Restore = &Restore{Hash: r.Hash}
			}
		}},
		{"hibernation does not wait for the backup", "has not stored", func(o *Observation) { o.Backup.Committed = 0 }},
		{"a failing store is ignored", "has not stored", func(o *Observation) { o.Backup.StoreFailing = false }},
	} {
		t.Run(bug.name, func(t *testing.T) {
			blind := func(o Observation) Step {
				bug.hide(&o)
				return Next(o)
			}
			for seed := range uint64(1000) {
				if strings.Contains(playDisasters(seed, blind), bug.failure) && playDisasters(seed, Next) == "" {
					t.Logf("found by history %d", seed)
					return
				}
			}
			t.Error("no history finds it")
		})
	}
}

// The two values of spec.restore in these histories. The older point is offset 1, and the latest one may be empty.
const olderPoint, latestPoint = "older", "latest"

// site is a backup's store, and the quorums that use it one after the other. A restore keeps the offsets, without a jump, so
// that more data always means a higher offset.
type site struct {
	*model
	random *rand.Rand
	next   func(Observation) Step // Next, or Next with a bug

	newest    int64 // the end of the history that was written last
	storeDown bool
	least     int64 // the current quorum must start with at least this offset

	// The current quorum's backup.
	pod             *BackupPod
	fetched, stored int64
	cutOff          bool // it cannot fetch
	reported        Backup
}

func playDisasters(seed uint64, plan func(Observation) Step) (failure string) {
	defer recoverFailure(&failure)
	s := &site{random: rand.New(rand.NewPCG(seed, 2)), next: plan}
	s.model = newModel(3, 0, abort)
	s.want.Restore = &Restore{Hash: latestPoint}
	s.startDrains(environmentOf(seed).drains)
	s.applyAgain()
	for range 20 + s.random.IntN(200) {
		s.step(s.fault())
	}

	// Without faults, a hibernation leaves all records in the backup, and they come back from there.
	s.stopDrains()
	s.storeDown, s.cutOff = false, false
	s.want.Hibernated = false
	s.want.Restore = &Restore{Hash: latestPoint}
	s.runUntil(v1alpha1.ReasonUpToDate)
	s.want.Hibernated = true
	s.runUntil(v1alpha1.ReasonHibernated)
	if s.newest != s.committed || s.pod != nil {
		s.fail("after a hibernation the backup ends at %d, the log at %d, and the backup's Pod is %v", s.newest, s.committed, s.pod)
	}
	s.want.Hibernated = false
	s.applyAgain()
	s.runUntil(v1alpha1.ReasonUpToDate)
	return ""
}

// fault injects a random fault or none, and returns how many actions of the next reconcile succeed.
func (s *site) fault() (works int) {
	switch s.random.IntN(60) {
	case 0, 1:
		s.storeDown = !s.storeDown
	case 2:
		s.cutOff = !s.cutOff
	case 3, 4, 5:
		s.want.Hibernated = !s.want.Hibernated && s.leader >= 0
	case 6:
		s.kill(int32(s.random.IntN(3)))
	case 7: // the kubelet evicts the backup
		if s.pod != nil {
			s.pod.Ended = true
		}
	case 8:
		s.revision = "r-" + string(s.uid())
	case 9:
		s.now = s.now.Add(2 * time.Minute)
		s.tick()
	case 10:
		s.applyAgain()
	case 11: // the user goes back in time, and leaves the manifest like that
		s.want.Restore = &Restore{Hash: olderPoint, Request: olderPoint, Specific: true, ValidUntil: s.now.Add(time.Minute)}
		s.applyAgain()
	case 12: // all disks are lost
		if s.set != nil {
			clear(s.claims)
			clear(s.pods)
			s.leader, s.want.Hibernated = -1, false
		}
	case 13: // a user deletes the identity record, while PVCs remain
		if len(s.claims) > 0 {
			s.identity = nil
		}
	case 14, 15, 16, 17:
		return s.random.IntN(3)
	case 18: // the cluster is lost, and the manifest in Git has no restore
		s.want.Restore = nil
		s.applyAgain()
	}
	return everything
}

// applyAgain deletes the resource with its Pods and PVCs, and applies its manifest again.
func (s *site) applyAgain() {
	s.store() // as the backup does before it exits
	old := s.model
	*s = site{
		model: newModel(3, 0, old.fail), random: s.random, next: s.next,
		newest: s.newest, least: s.newest, storeDown: s.storeDown,
	}
	s.now, s.want = old.now, old.want
	s.drains = old.drains
	s.want.UID += "+"
	s.plan, s.intercept = s.planWithBackup, s.execute
	if r := s.want.Restore; r != nil && r.Specific && !r.expired(s.now) {
		s.least = 0
	}
}

// step runs one reconcile, follows its advice, and checks the invariant.
func (s *site) step(works int) Step {
	step := s.reconcile(works)
	s.runRestore()
	s.runBackup()
	if s.committed > 0 && s.committed <= s.least {
		s.fail("the quorum runs with %d records, but the newest point of its lineage has %d", s.committed-1, s.least)
	}
	if !step.Stalled {
		return step
	}
	switch {
	case strings.Contains(step.Message, setLatest):
		s.want.Restore = &Restore{Hash: latestPoint}
	case strings.Contains(step.Message, "set a later time"):
		s.want.Restore.ValidUntil = s.now.Add(time.Minute)
	}
	if strings.Contains(step.Message, "kubectl delete mq") && !strings.Contains(step.Message, "first fix") {
		s.applyAgain()
	}
	return step
}

func (s *site) runUntil(reason string) {
	var last Step
	for range 500 {
		if last = s.step(everything); last.Reason == reason && len(last.Actions) == 0 {
			return
		}
	}
	s.fail("waited in vain for %s; %s: %s\n%s", reason, last.Reason, last.Message, s.model)
}

// planWithBackup adds what the operator observes of the backup, and keeps in the status.
func (s *site) planWithBackup(o Observation) Step {
	b := &s.reported
	b.Wanted, b.Hash, b.Account.State = true, "h", SharedCurrent
	b.Pod, b.Running = s.pod, s.pod != nil && !s.pod.Ended
	b.StoreFailing = b.Running && s.storeDown
	if LeaderConfirmed(o) {
		b.Committed = s.committed
	}
	if b.Running {
		b.Offset, b.Committed = s.stored, max(b.Committed, s.fetched)
	}
	o.Backup = *b
	switch {
	case !s.want.Hibernated || len(s.pods) > 0:
		b.MembersStopped = time.Time{}
	case b.MembersStopped.IsZero():
		b.MembersStopped = s.now
	}
	return s.next(o)
}

// execute carries out the actions that concern the backup and the restore, and reports whether it has.
func (s *site) execute(a Action) bool {
	switch a := a.(type) {
	case CreateBackupPod:
		s.pod, s.fetched = &BackupPod{UID: s.uid(), Hash: "h"}, 0
		if s.identity == nil {
			s.pod.Check = &LocationCheck{}
		}
	case DeleteBackupPod:
		if !s.pod.Ended && s.storeDown && s.fetched > s.stored {
			s.fail("the backup's Pod is deleted, and has not stored offsets %d to %d", s.stored, s.fetched)
		}
		s.store()
		s.pod = nil
	case CreateFormatPod:
		s.arrive(a)
		if p := s.formatPods[a.NodeID]; Restores(a.Initial) {
			p.Phase, p.Hash = corev1.PodRunning, s.want.Restore.Hash
		}
	default:
		return false
	}
	return true
}

// runRestore lets a running restore end, at a random time.
func (s *site) runRestore() {
	p := s.formatPods[0]
	if p == nil || p.Phase != corev1.PodRunning || p.Terminating || s.random.IntN(3) > 0 {
		return
	}
	p.Phase, p.Finished = corev1.PodFailed, s.now
	if s.storeDown {
		return
	}
	s.end = s.newest
	if p.Hash == olderPoint {
		s.end = min(s.newest, 1)
	}
	c := s.claims[p.Claim]
	c.dir, c.end = c.Initial[0].DirectoryID, s.end
	c.formattedWith = c.Initial // a restore discards an unused format
	p.Phase = corev1.PodSucceeded
}

func (s *site) runBackup() {
	if s.pod == nil || s.pod.Ended {
		return
	}
	if s.pod.Check != nil {
		s.pod.Check.Result = s.checkLocation()
		return
	}

	if s.leader >= 0 && !s.cutOff {
		s.fetched = s.committed
	}
	if s.now.Second()%5 == 0 {
		s.store()
	}
}

func (s *site) checkLocation() CheckResult {
	switch {
	case s.storeDown:
		return CheckFailed
	case s.newest > 0:
		return BackupFound
	}
	return NoBackupFound
}

func (s *site) store() {
	if s.pod != nil && !s.pod.Ended && !s.storeDown && s.fetched > s.stored {
		s.stored, s.newest = s.fetched, s.fetched
	}
}
