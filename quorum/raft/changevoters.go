package raft

import "slices"

// Kafka's requests to change the voters are unconditional. Two administrators who both see five voters
// could together remove too many, and one who acts on an old view could remove a voter just after
// another has died. ChangeVoters is conditional: it names the epoch and the voter set that the
// decision was based on, and the leader checks that a majority is caught up.

// ChangeVoters asks the leader to add or remove one voter. Its answer is a ChangeVotersResult, sent
// when the change is committed, is rejected or times out.
type ChangeVoters struct {
	ID           RequestID
	Kind         ChangeKind // ChangeAdd or ChangeRemove
	Voter        Voter      // the voter to add or remove; a removal uses only its key
	ExpectEpoch  Epoch
	ExpectVoters int64 // the Status.VotersOffset that the caller saw
}

func (ChangeVoters) event() {}

// ChangeVotersResult answers ChangeVoters. After REQUEST_TIMED_OUT the change may still commit.
type ChangeVotersResult struct {
	Error   ErrorCode
	Message string
}

func (n *Node) onChangeVoters(r ChangeVoters) {
	c := &change{id: r.ID, kind: r.Kind, voter: r.Voter, conditional: true}
	why := n.refuseNonLeader()
	switch {
	case why.code != NoError:
	case r.ExpectEpoch != n.state.Epoch:
		why = refuse(NotLeaderOrFollower, "epoch is %d, expected %d", n.state.Epoch, r.ExpectEpoch)
	case r.ExpectVoters != n.voters.offset():
		why = refuse(InvalidRequest, "the voters are those of offset %d, expected those of offset %d", n.voters.offset(), r.ExpectVoters)
	default:
		why = n.refuseWithoutMajority(c)
	}
	if why.code != NoError {
		n.answerChange(c, why)
		return
	}
	n.onChange(nil, c)
}

// refuseWithoutMajority checks that a majority of the resulting voter set is caught up. An added voter
// does not count, because it may fail right after joining. Growing from one voter to two is exempt,
// since it could never pass.
func (n *Node) refuseWithoutMajority(c *change) refusal {
	next := n.voters.current()
	size := len(next) + 1
	if c.kind == ChangeRemove {
		next = next.without(c.voter.Key.ID)
		size = len(next)
	}
	ready := 0
	for _, v := range next {
		if n.canRelyOn(v.Key) {
			ready++
		}
	}
	if need := size/2 + 1; ready < need && (c.kind == ChangeRemove || size != 2) {
		return refuse(RequestTimedOut, "%d of the %d voters after %s have all of the log and are not stopping, %d needed", ready, size, c, need)
	}
	return refusal{}
}

// canRelyOn reports whether the voter keeps running, and is caught up or was so within the last
// fetch timeout.
func (n *Node) canRelyOn(key ReplicaKey) bool {
	if key == n.cfg.Self {
		return !n.stopping()
	}
	p := n.leader.voter(key)
	if p == nil || p.stopping {
		return false
	}
	recentlyCaughtUp := p.lastCaughtUp != Instant(Unknown) && n.now <= p.lastCaughtUp.Add(n.cfg.FetchTimeout)
	return recentlyCaughtUp || n.waitsForMore(key)
}

// waitsForMore reports whether the replica has a parked fetch, and all records that it can get.
func (n *Node) waitsForMore(key ReplicaKey) bool {
	end := n.leader.catchUpEnd(n, key)
	return slices.ContainsFunc(n.leader.parked, func(f parkedFetch) bool { return f.replica == key && f.offset >= end && n.now < f.deadline })
}
