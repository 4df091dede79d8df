package controllers

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// A quorum is steady while the operator has nothing to do, and all members are in sync. It is then reconciled only once
// per quietPeriod. In between, the poller checks just the leader, which knows the progress of all members, and the backup.
// Anything unusual in those responses starts a full poll at once.
const (
	checksPerPeriod = 3
	// checkEvery plus two status timeouts is less than the usual poll interval plus one, so a leader that hangs shows in
	// the status no later than with full polls.
	checkEvery = quietPeriod / (checksPerPeriod + 1)
	// inSyncWithinMs is twice the interval at which a healthy member catches up.
	inSyncWithinMs = 1000
)

// steady reports whether the reconcile has left nothing to wait for. Routes to a Gateway are not watched, so a quorum
// with external access is never steady.
func (s *scope) steady(step plan.Step) bool {
	secured := s.security == nil || s.security.plan.Reason == v1alpha1.ReasonSecured && s.security.plan.Status.UpToDate
	backedUp := s.mq.Spec.Backup == nil || s.backup.ip != ""
	// A first deployment is up to date before its members have settled, which SafeToRestart still waits for.
	idle := step.Reason == v1alpha1.ReasonUpToDate && plan.RolloutComplete(s.obs)
	return idle && s.mq.Spec.External == nil && secured && backedUp
}

// scheduleChecks is like schedule, for a steady quorum whose responses were just reported. It reports false, and
// schedules nothing, unless those responses are healthy.
func (p *poller) scheduleChecks(key types.NamespacedName, last poll) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx == nil || last.missed() || !last.healthy() {
		return false
	}
	q := p.quorum(key)
	q.cancel()
	p.checkLater(key, q, last, checksPerPeriod)
	return true
}

// checkLater schedules the next of the remaining checks, or the full poll that follows them. Call it with mu held.
func (p *poller) checkLater(key types.NamespacedName, q *polled, last poll, checks int) {
	serial := q.serial
	q.timer = time.AfterFunc(checkEvery, func() { //nolint:forbidigo // its tests run in virtual time
		if checks == 0 || !p.unchanged(last) {
			p.poll(key, q, serial, poll{targets: last.targets, backupIP: last.backupIP})
			return
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if q.serial == serial {
			p.checkLater(key, q, last, checks-1)
		}
	})
}

// unchanged asks the leader of a healthy poll, and the backup, and reports whether they are as before.
func (p *poller) unchanged(last poll) bool {
	p.mu.Lock()
	ctx := p.ctx
	p.mu.Unlock()
	p.slots <- struct{}{}
	defer func() { <-p.slots }()
	before := leaderOf(last.responses)
	leader := last.targets[slices.Index(last.responses, before)]
	check := p.ask(ctx, poll{targets: []Target{leader}, backupIP: last.backupIP})
	now := check.responses[0]
	return !check.missed() && check.healthy() && now.DirectoryID == before.DirectoryID && now.Epoch == before.Epoch &&
		now.VotersOffset == before.VotersOffset && len(now.Observers) == len(before.Observers)
}

// healthy reports whether the responses, of which none is missing, show a leader whose members and backup keep up.
func (p poll) healthy() bool {
	leader := leaderOf(p.responses)
	if leader == nil || !leader.Ready {
		return false
	}
	if leader.Disk.BelowReserve || leader.Disk.Corruption != nil || atDataLimit(leader) {
		return false
	}
	if p.backup != nil && p.backup.Reason != status.BackupCurrent {
		return false
	}
	behind := func(r status.Replica) bool {
		return r.BelowReserve || r.LastCaughtUpMs < 0 || r.LastCaughtUpMs > inSyncWithinMs
	}
	return !slices.ContainsFunc(leader.Voters, behind) && !slices.ContainsFunc(leader.Observers, behind)
}
