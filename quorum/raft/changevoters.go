package raft

import "slices"

// Kafka's requests to change the voters expect no state. Two operators that look at the same five voters could each remove
// one too many, and whoever decides on what it saw a second ago may remove a voter just after another one died. So there is
// one more request. It names the epoch and the voters that it was decided on, and the leader checks that a majority has all of
// the log.

// ChangeVoters asks the leader to add or remove one voter, as Kafka's requests do. Its answer is ChangeVotersResult, sent
// once the change is committed, or when it is refused or given up.
type ChangeVoters struct {
	ID           RequestID
	Kind         ChangeKind // ChangeAdd or ChangeRemove
	Voter        Voter      // of a removal only the key counts
	ExpectEpoch  Epoch
	ExpectVoters int64 // Status.VotersOffset
}

func (ChangeVoters) event() {}

// ChangeVotersResult answers ChangeVoters. REQUEST_TIMED_OUT leaves open whether the change will be committed.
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

// refuseWithoutMajority counts those of the voters to be who have all of the log. They must be a majority without a
// newcomer, for it may be gone the moment it is in. From one voter to two that cannot be had.
func (n *Node) refuseWithoutMajority(c *change) refusal {
	next := n.voters.current()
	size := len(next) + 1
	if c.kind == ChangeRemove {
		next = next.without(c.voter.Key.ID)
		size = len(next)
	}
	ready := 0
	for _, v := range next {
		if v.Key == n.cfg.Self || n.hasAll(v.Key) {
			ready++
		}
	}
	if need := size/2 + 1; ready < need && (c.kind == ChangeRemove || size != 2) {
		return refuse(RequestTimedOut, "%d of the %d voters after %s have all of the log, %d needed", ready, size, c, need)
	}
	return refusal{}
}

// hasAll: the voter had all of the log within the fetch timeout, or waits for more at this moment.
func (n *Node) hasAll(key ReplicaKey) bool {
	p := n.leader.voter(key)
	return p != nil && (n.waitsForMore(key) || p.lastCaughtUp != Instant(Unknown) && n.now <= p.lastCaughtUp.Add(n.cfg.FetchTimeout))
}

// waitsForMore: the replica has all, and asked to be told of more.
func (n *Node) waitsForMore(key ReplicaKey) bool {
	return slices.ContainsFunc(n.leader.parked, func(f parkedFetch) bool { return f.replica == key && f.offset == n.log.end && n.now < f.deadline })
}
