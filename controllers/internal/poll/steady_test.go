package poll

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/quorum/status"
)

const (
	quietPeriod = 30 * time.Second // as in the operator
	checkEvery  = quietPeriod / (checksPerPeriod + 1)
)

// steadyMembers are leader 1, which reports what the test stores, its follower 0, and a backup.
type steadyMembers struct {
	Admin
	state      atomic.Pointer[Round]
	requests   atomic.Int32
	reconciles atomic.Int32
}

func healthyRound() Round {
	return Round{
		Targets: []Target{{NodeID: 0, IP: "10.0.0.1"}, {NodeID: 1, IP: "10.0.0.2"}},
		Responses: []*status.Member{
			{NodeID: 0, Role: RoleFollower, Epoch: 3, Ready: true},
			{NodeID: 1, Role: RoleLeader, Epoch: 3, Ready: true, Voters: []status.Replica{{NodeID: 0, LastCaughtUpMs: 400}, {NodeID: 1}}},
		},
		BackupIP: "10.0.0.3", Backup: &status.Backup{Reason: status.BackupCurrent},
	}
}

func (m *steadyMembers) Look(_ context.Context, targets []Target) (responses []*status.Member, _ Errors) {
	for _, t := range targets {
		m.requests.Add(1)
		responses = append(responses, m.state.Load().Responses[t.NodeID])
		if responses[len(responses)-1] == nil {
			time.Sleep(StatusTimeout)
		}
	}
	return responses, nil
}

func (m *steadyMembers) Backup(context.Context, Target) *status.Backup { return m.state.Load().Backup }

func startSteady(t *testing.T) (*Poller, *steadyMembers) {
	t.Helper()
	m := &steadyMembers{}
	m.state.Store(new(healthyRound()))
	p := New(m, 1, quietPeriod)
	p.Start(t.Context(), func(types.NamespacedName) { m.reconciles.Add(1) })
	if !p.ScheduleChecks(quorumKey(0), healthyRound()) {
		t.Fatal("a healthy quorum does not count as steady")
	}
	return p, m
}

func TestSteadyQuorumIsReconciledOncePerQuietPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, m := startSteady(t)
		busy := healthyRound()
		busy.Responses[1].HighWatermark = 1000
		m.state.Store(&busy)
		pass(quietPeriod - time.Millisecond)
		if requests, reconciles := m.requests.Load(), m.reconciles.Load(); requests != checksPerPeriod || reconciles != 0 {
			t.Errorf("got %d requests and %d reconciles within the period, want %d and 0", requests, reconciles, checksPerPeriod)
		}
		pass(time.Millisecond)
		if got := m.reconciles.Load(); got != 1 {
			t.Errorf("got %d reconciles after the period, want 1", got)
		}
	})
}

func TestChangeInASteadyQuorumShowsAsSoonAsWithFullPolls(t *testing.T) {
	const fullPolls = 10*time.Second + StatusTimeout
	for name, change := range map[string]func(*Round){
		"the leader hangs":        func(p *Round) { p.Responses[1] = nil },
		"the leader has resigned": func(p *Round) { p.Responses[1].Role = RoleFollower },
		"it was elected again":    func(p *Round) { p.Responses[1].Epoch++ },
		"it is not ready":         func(p *Round) { p.Responses[1].Ready = false },
		"its disk is low":         func(p *Round) { p.Responses[1].Disk.BelowReserve = true },
		"its disk is corrupt":     func(p *Round) { p.Responses[1].Disk.Corruption = &status.Corruption{} },
		"the voters have changed": func(p *Round) { p.Responses[1].VotersOffset++ },
		"there is a new observer": func(p *Round) { p.Responses[1].Observers = []status.Replica{{NodeID: 1000}} },
		"a follower is behind":    func(p *Round) { p.Responses[1].Voters[0].LastCaughtUpMs = 2000 },
		"a follower's disk":       func(p *Round) { p.Responses[1].Voters[0].BelowReserve = true },
		"the backup is silent":    func(p *Round) { p.Backup = nil },
		"the backup fails":        func(p *Round) { p.Backup.Reason = "UploadFailing" },
	} {
		synctest.Test(t, func(t *testing.T) {
			_, m := startSteady(t)
			pass(checkEvery)
			changed := healthyRound()
			change(&changed)
			m.state.Store(&changed)
			pass(fullPolls)
			if got := m.reconciles.Load(); got != 1 {
				t.Errorf("%s: got %d reconciles after %v, want 1", name, got, fullPolls)
			}
		})
	}
}

func TestWatchEventPollsASteadyQuorumAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, m := startSteady(t)
		pass(checkEvery)
		p.Schedule(quorumKey(0), healthyRound().Targets, "", 0)
		pass(0)
		if got := m.reconciles.Load(); got != 1 {
			t.Errorf("got %d reconciles, want 1", got)
		}
		requests := m.requests.Load()
		pass(quietPeriod)
		if got := m.requests.Load() - requests; got != 0 {
			t.Errorf("the canceled checks sent %d more requests", got)
		}
	})
}
