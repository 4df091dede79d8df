package raft

import "testing"

// TestFullDiskEndsACampaign: the winner must write a record to start its epoch, so a replica with a
// full disk stops campaigning. Its vote for itself stays recorded.
//
// Covers ST-02 of the conformance index.
func TestFullDiskEndsACampaign(t *testing.T) {
	for _, c := range []struct {
		name  string
		leads NodeID
		stand bool // for a real vote
		role  Role
	}{
		{"Prospective that knows a leader", 2, false, Follower},
		{"Prospective that knows none", None, false, Unattached},
		{"Candidate", None, true, Unattached},
	} {
		m, n := nodeOf(t, ElectionState{7, c.leads, NoReplica}, 5, 6, 6)
		n.becomeProspective(causeTimer)
		if c.stand {
			n.becomeCandidate()
		}
		n.settle()
		m.take()
		state := n.state
		do(m, Reserve{Full: true})
		if n.role != c.role || n.state != state {
			t.Errorf("%s: %s %+v, want %s %+v", c.name, n.role, n.state, c.role, state)
		}
		if at := n.Deadline(); at != Never {
			n.Step(at, Deadline{})
		}
		n.Step(n.now.Add(n.cfg.ElectionTimeout*100), Deadline{})
		m.take()
		if n.role != c.role || n.state != state {
			t.Errorf("%s, much later: %s %+v, want %s %+v", c.name, n.role, n.state, c.role, state)
		}
		do(m, Reserve{})
		if do(m, Deadline{}); n.role != Prospective {
			t.Errorf("%s, with space again: %s, want Prospective", c.name, n.role)
		}
	}
}

// TestLeaderResignsIfItsFirstRecordDoesNotFit: the disk fills up before the epoch's first record is appended. No
// other voter campaigns while there is a leader, so it resigns.
//
// Covers ST-02 of the conformance index.
func TestLeaderResignsIfItsFirstRecordDoesNotFit(t *testing.T) {
	m, n := nodeOf(t, ElectionState{0, None, NoReplica})
	n.becomeProspective(causeTimer)
	n.becomeCandidate()
	n.flushing = true // a flush of records that were truncated since
	n.becomeLeader()
	n.settle()
	m.take()
	if n.role != Leader || n.log.end != 0 {
		t.Fatalf("%s, log end %d: want a leader that waits for a flush", n.role, n.log.end)
	}
	do(m, Reserve{Full: true})
	if do(m, Flushed{}); n.role != Resigned || n.log.end != 0 {
		t.Errorf("%s, log end %d: want Resigned, 0", n.role, n.log.end)
	}
}

// The leader's own records wait for free space, and the leader does not spin meanwhile.
//
// Covers ST-02 of the conformance index.
func TestLeaderWithAFullDiskAppendsNothing(t *testing.T) {
	m, n := leaderOf(t)
	for _, id := range []NodeID{2, 3} { // no voter can take over
		n.leader.voter(testKey(id)).belowReserve = true
	}
	end := n.log.end
	do(m, Reserve{Full: true})
	do(m, Inbound{ID: 60, Request: removal(3)})
	if at := n.Deadline(); n.log.end != end || at <= n.now {
		t.Errorf("log end %d, want %d; next deadline in %d ns", n.log.end, end, at-n.now)
	}
	do(m, Reserve{Below: true})
	if n.log.end != end+1 {
		t.Errorf("log end %d with space again, want %d", n.log.end, end+1)
	}
}

// TestFreeSpaceShortensTheElectionTimer: below its reserve a replica has a longer timer. Once there is free space
// again, the running timer is shortened. A sole voter never waits longer.
//
// Covers ST-02 of the conformance index.
func TestFreeSpaceShortensTheElectionTimer(t *testing.T) {
	for _, c := range []struct {
		name  string
		state ElectionState
	}{
		{"Unattached", ElectionState{7, None, NoReplica}},
		{"Resigned", ElectionState{7, 1, NoReplica}},
		{"Follower", ElectionState{7, 2, NoReplica}},
	} {
		m, n := nodeOf(t, c.state, 5, 6, 6)
		do(m, Reserve{Below: true})
		switch n.role { // restart the timer while below the reserve
		case Follower:
			n.election = n.fetchTimeout()
		default:
			n.election = n.randomElectionTimeout()
		}
		do(m, Reserve{})
		n.Step(n.fetchTimeout(), Deadline{})
		if m.take(); n.role != Prospective {
			t.Errorf("%s: %s one timeout after its disk had space again, want Prospective", c.name, n.role)
		}
	}
	set := testVoters(1)
	m := newMember(testConfig(1, set), dynamic(set))
	m.state, m.cfg.Reserve = ElectionState{7, 1, NoReplica}, Reserve{Full: true}
	if err := m.boot(0); err != nil {
		t.Fatal(err)
	}
	m.take()
	if n := m.node; n.role != Resigned || n.election > n.now.Add(2*n.cfg.ElectionTimeout) {
		t.Errorf("a sole voter without space: %s, election timer in %d ns", n.role, n.election-n.now)
	}
}

// TestFullLeaderCancelsAVoterChangeThatDoesNotFit: a change whose record does not fit on the disk is
// cancelled. One that is in the log delays the handoff only until it is committed.
//
// Covers ST-01 of the conformance index.
func TestFullLeaderCancelsAVoterChangeThatDoesNotFit(t *testing.T) {
	for _, appended := range []bool{false, true} {
		m, n := leaderOf(t)
		if !appended {
			do(m, Propose{ID: 50, Records: 1, Bytes: 10}) // the change waits for its flush
		}
		do(m, Inbound{ID: 60, Request: removal(3)})
		do(m, Reserve{Full: true})
		if n.handoff.active() == appended {
			t.Errorf("appended %t: the handoff is %q at once", appended, n.handoff.status.Phase)
		}
		do(m, m.flushed())
		fetch(m, 2, 2, n.log.end)
		if removed := len(n.voters.current()) == 2; !n.handoff.active() || removed != appended || len(n.proposals.held) > 0 {
			t.Errorf("appended %t: the handoff is %q, removed %t, %d records wait", appended, n.handoff.status.Phase, removed, len(n.proposals.held))
		}
	}
}
