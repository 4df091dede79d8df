package plan

import (
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file checks the leader trial and reverts in every reconcile of the model. It uses the model's own state,
// not the planner's functions or its Memory.

// updateState is what the operator can know about the current update.
type updateState struct {
	stable   string // the last revision that all voters ran under a leader
	previous string // the one before, unless a revert has left it
	leader   int32  // in the last reconcile
	epoch    int32
	ran      map[int32]string // the revision of each voter's latest Pod

	revision         string // the wanted revision, to which the next fields refer
	trialSeen        bool   // a step has reported the trial, and its leader has not been evicted since
	leaderEvicted    bool   // and no updated voter has led since
	evictedEpoch     int32  // that leader's
	handoffRequested bool
	handedBack       bool // a voter on the wanted revision has led since that request
}

// disruption returns the step's disruptive action, or nil.
func disruption(s Step) Action {
	if i := slices.IndexFunc(s.Actions, Disruptive); i >= 0 {
		return s.Actions[i]
	}
	return nil
}

// stopped returns the member whose Pod the action removes.
func stopped(a Action) (id int32, ok bool) {
	switch a := a.(type) {
	case EvictPod:
		return a.NodeID, true
	case DeletePod:
		return a.NodeID, true
	default:
		return 0, false
	}
}

func (m *model) checkUpdate(o Observation, s Step) {
	var old []int32
	running := map[string]int{}
	for _, e := range m.voters() {
		p := m.pods[e.id]
		if p == nil || p.Terminating {
			continue
		}
		if p.Revision != m.revision {
			old = append(old, e.id)
		}
		if p.Running {
			running[p.Revision]++
		}
	}
	u := &m.update
	if statusLost := o.Memory.Revision == ""; statusLost {
		*u = updateState{}
	}
	if u.ran == nil {
		u.ran = map[int32]string{}
	}
	if u.revision != m.revision || len(old) == 0 {
		*u = updateState{stable: u.stable, previous: u.previous, leader: u.leader, epoch: u.epoch, ran: u.ran, revision: m.revision}
	}
	m.watchLeader(o, old)
	u.trialSeen = (u.trialSeen && len(old) == 1 && !u.leaderEvicted) || s.Reason == v1alpha1.ReasonLeaderTrial
	for _, e := range m.voters() {
		if p := m.pods[e.id]; p != nil {
			u.ran[e.id] = p.Revision
		}
		if u.ran[e.id] == u.previous && u.stable == m.revision && len(old) == 0 {
			u.previous = "" // the last voter that a late revert had reached is being restarted
		}
	}
	if !LeaderConfirmed(o) {
		return
	}
	for revision, n := range running {
		switch {
		case n < len(m.voters()) || revision == u.stable:
		case revision == u.previous:
			u.stable, u.previous = revision, ""
		default:
			u.stable, u.previous = revision, u.stable
		}
	}
	if u.stable == m.revision || u.previous == m.revision {
		m.checkRevert(o, s, old)
	} else if len(old) == 1 && len(m.voters()) > 1 {
		m.checkTrial(s, old[0])
	}
}

// watchLeader notes what has happened to the leader since the last reconcile.
func (m *model) watchLeader(o Observation, old []int32) {
	u := &m.update
	if p := m.pods[u.leader]; p != nil && p.Evicted && p.Revision == m.revision && m.epoch <= u.epoch+1 {
		u.leaderEvicted, u.evictedEpoch = true, u.epoch
	}
	if m.epoch > u.evictedEpoch+1 { // a later election has another cause
		u.leaderEvicted = false
	}
	if h := o.justHandedOff(); h != nil && m.pods[h.To] != nil && m.pods[h.To].Revision == m.revision {
		u.handedBack = u.handoffRequested
	}
	u.leader, u.epoch = -1, m.epoch
	if o.View == nil || o.View.Leader < 0 {
		return
	}
	u.leader = m.leader
	if p := m.pods[m.leader]; p != nil && !p.Terminating && !slices.Contains(old, m.leader) {
		u.leaderEvicted, u.handedBack = false, u.handoffRequested
	}
}

// couldLead reports whether a voter is caught up, and able to take over.
func (m *model) couldLead(id int32) bool {
	p := m.pods[id]
	return m.isVoter(id) && p.Ready && !p.Terminating && p.caughtUp.Equal(m.now) && !m.claimOf(id).full
}

func (m *model) checkTrial(s Step, held int32) {
	id, stops := stopped(disruption(s))
	led := m.now.Sub(m.electedAt)
	if stops && id == held && m.couldLead(held) && led < m.want.LeaderTrial {
		m.fail("the last old voter %d is restarted when leader %d has led for %s, before its trial has ended\n%s", held, m.leader, led, m)
	}
	if m.want.LeaderTrialSet && m.update.trialSeen && m.leader == held && is[HandOff](disruption(s)) {
		m.fail("the operator hands off again after an interrupted trial\n%s", m)
	}
	if m.update.leaderEvicted && s.Reason == v1alpha1.ReasonLeaderTrialInterrupted {
		m.fail("an eviction is taken for a user's decision\n%s", m)
	}
}

func (m *model) checkRevert(o Observation, s Step, old []int32) {
	if s.Reason == v1alpha1.ReasonLeaderTrial || s.Reason == v1alpha1.ReasonLeaderTrialInterrupted {
		m.fail("a revert has a trial\n%s", m)
	}
	if !slices.Contains(old, m.leader) {
		return
	}
	id, stops := stopped(disruption(s))
	// While the handoff waits for DNS caches, the operator still replaces Pods that do not run.
	restarts := stops && !m.claimOf(id).Parked && (m.pods[id].Running || m.want.DNSCacheTTL == 0)
	wayBack := slices.ContainsFunc(m.voters(), func(e entry) bool {
		return m.couldLead(e.id) && !m.isCut(e.id) && !slices.Contains(old, e.id) // handOff fails for a voter that is cut off
	})
	repeats := m.update.handedBack && o.Memory.LeaderChanges <= maxLeaderChanges
	if restarts && wayBack && (!m.update.handoffRequested || repeats) {
		m.fail("a revert does not hand back before it restarts member %d\n%s", id, m)
	}
	failed := m.update.handoffRequested && !m.update.handedBack
	if s.Reason == v1alpha1.ReasonHandingOff && is[HandOff](disruption(s)) && failed && len(old) > 1 && len(m.voters()) == m.wanted() {
		m.fail("a revert hands back twice\n%s", m)
	}
}
