package poll

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// A quorum is steady while the operator has nothing to do, and all members are in sync. It is then reconciled only once
// per quiet period. In between, the poller checks just the leader, which knows the progress of all members, and the backup.
// Anything unusual in those responses starts a full poll at once.
const (
	// With the operator's quiet period, the time between two checks plus two status timeouts is less than the usual poll interval
	// plus one. So a leader that hangs shows in the status no later than with full polls.
	checksPerPeriod = 3
	// inSyncWithinMs is twice the interval at which a healthy member catches up.
	inSyncWithinMs = 1000
)

// ScheduleChecks is like Schedule, for a steady quorum whose responses were just reported. It reports false, and
// schedules nothing, unless those responses are healthy.
func (p *Poller) ScheduleChecks(key types.NamespacedName, last Round) bool {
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
func (p *Poller) checkLater(key types.NamespacedName, q *polled, last Round, checks int) {
	serial := q.serial
	q.timer = time.AfterFunc(p.quietPeriod/(checksPerPeriod+1), func() { //nolint:forbidigo // its tests run in virtual time
		if checks == 0 || !p.unchanged(last) {
			p.poll(key, q, serial, Round{Targets: last.Targets, BackupIP: last.BackupIP})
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
func (p *Poller) unchanged(last Round) bool {
	p.mu.Lock()
	ctx := p.ctx
	p.mu.Unlock()
	p.slots <- struct{}{}
	defer func() { <-p.slots }()
	before := LeaderOf(last.Responses)
	leader := last.Targets[slices.Index(last.Responses, before)]
	check := p.ask(ctx, Round{Targets: []Target{leader}, BackupIP: last.BackupIP})
	now := check.Responses[0]
	return !check.missed() && check.healthy() && now.DirectoryID == before.DirectoryID && now.Epoch == before.Epoch &&
		now.VotersOffset == before.VotersOffset && len(now.Observers) == len(before.Observers)
}

// healthy reports whether the responses, of which none is missing, show a leader whose members and backup keep up.
func (p Round) healthy() bool {
	leader := LeaderOf(p.Responses)
	if leader == nil || !leader.Ready {
		return false
	}
	if leader.Disk.BelowReserve || leader.Disk.Corruption != nil || AtDataLimit(leader) {
		return false
	}
	if p.Backup != nil && p.Backup.Reason != status.BackupCurrent {
		return false
	}
	behind := func(r status.Replica) bool {
		return r.BelowReserve || r.LastCaughtUpMs < 0 || r.LastCaughtUpMs > inSyncWithinMs
	}
	return !slices.ContainsFunc(leader.Voters, behind) && !slices.ContainsFunc(leader.Observers, behind)
}
