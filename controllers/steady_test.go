package controllers

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// steadyMembers are leader 1, which reports what the test stores, its follower 0, and a backup.
type steadyMembers struct {
	QuorumAdmin
	state      atomic.Pointer[poll]
	requests   atomic.Int32
	reconciles atomic.Int32
}

func healthyPoll() poll {
	return poll{
		targets: []Target{{NodeID: 0, IP: "10.0.0.1"}, {NodeID: 1, IP: "10.0.0.2"}},
		responses: []*status.Member{
			{NodeID: 0, Role: roleFollower, Epoch: 3, Ready: true},
			{NodeID: 1, Role: roleLeader, Epoch: 3, Ready: true, Voters: []status.Replica{{NodeID: 0, LastCaughtUpMs: 400}, {NodeID: 1}}},
		},
		backupIP: "10.0.0.3", backup: &status.Backup{Reason: status.BackupCurrent},
	}
}

func (m *steadyMembers) Look(_ context.Context, targets []Target) (responses []*status.Member) {
	for _, t := range targets {
		m.requests.Add(1)
		responses = append(responses, m.state.Load().responses[t.NodeID])
		if responses[len(responses)-1] == nil {
			time.Sleep(statusTimeout)
		}
	}
	return responses
}

func (m *steadyMembers) Backup(context.Context, Target) *status.Backup { return m.state.Load().backup }

func startSteady(t *testing.T) (*poller, *steadyMembers) {
	t.Helper()
	m := &steadyMembers{}
	m.state.Store(new(healthyPoll()))
	p := newPoller(m, 1)
	p.start(t.Context(), func(types.NamespacedName) { m.reconciles.Add(1) })
	if !p.scheduleChecks(quorumKey(0), healthyPoll()) {
		t.Fatal("a healthy quorum does not count as steady")
	}
	return p, m
}

func TestSteadyQuorumIsReconciledOncePerQuietPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, m := startSteady(t)
		busy := healthyPoll()
		busy.responses[1].HighWatermark = 1000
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
	const fullPolls = 10*time.Second + statusTimeout
	for name, change := range map[string]func(*poll){
		"the leader hangs":        func(p *poll) { p.responses[1] = nil },
		"the leader has resigned": func(p *poll) { p.responses[1].Role = roleFollower },
		"it was elected again":    func(p *poll) { p.responses[1].Epoch++ },
		"it is not ready":         func(p *poll) { p.responses[1].Ready = false },
		"its disk is low":         func(p *poll) { p.responses[1].Disk.BelowReserve = true },
		"its disk is corrupt":     func(p *poll) { p.responses[1].Disk.Corruption = &status.Corruption{} },
		"the voters have changed": func(p *poll) { p.responses[1].VotersOffset++ },
		"there is a new observer": func(p *poll) { p.responses[1].Observers = []status.Replica{{NodeID: 1000}} },
		"a follower is behind":    func(p *poll) { p.responses[1].Voters[0].LastCaughtUpMs = 2000 },
		"a follower's disk":       func(p *poll) { p.responses[1].Voters[0].BelowReserve = true },
		"the backup is silent":    func(p *poll) { p.backup = nil },
		"the backup fails":        func(p *poll) { p.backup.Reason = "UploadFailing" },
	} {
		synctest.Test(t, func(t *testing.T) {
			_, m := startSteady(t)
			pass(checkEvery)
			changed := healthyPoll()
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
		p.schedule(quorumKey(0), healthyPoll().targets, "", 0)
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
