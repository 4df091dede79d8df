package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// admin changes the voters over the network, as a user or the operator would. The method careful makes
// one change at a time, based on the leader's current voter set. The method rash sends several changes
// at once to random members.
type admin struct {
	w     *world
	host  int
	dice  dice
	peers []*caller
	busy  bool // a change that the method careful has sent still awaits its response
}

func newAdmin(w *world, host int) *admin {
	a := &admin{w: w, host: host, dice: newDice(w.plan.seed, "admin")}
	for _, m := range w.members {
		a.peers = append(a.peers, &caller{n: w.net, from: host, to: m, timeout: 2 * w.plan.requestTimeout})
	}
	return a
}

// careful sends the leader one voter change, and reports whether it did. The changes aim at the
// planned number of voters, all with intact disks.
func (a *admin) careful() bool {
	leader := a.w.leader()
	if leader == nil || a.busy {
		return false
	}
	change := a.next(leader)
	if change == nil {
		return false
	}
	a.busy = true
	a.ask(leader, change, func(raft.ErrorCode) { a.busy = false })
	return true
}

// next chooses a change of the voter set. It first removes voters that have lost their disks, and then
// adds voters until there are as many as planned. After that it adds or removes one at random, possibly
// the leader.
func (a *admin) next(leader *member) raft.Request {
	set := a.w.votersOf(leader)
	for _, v := range set {
		if a.w.holder(v) == nil {
			return a.removal(v)
		}
	}
	if len(set) < a.w.plan.voters {
		return a.addition(set)
	}
	if v := set[a.dice.IntN(len(set))]; a.dice.chance(0.5) {
		return a.removal(v)
	}
	return a.addition(set)
}

// sensible chooses a change that a healed quorum must be able to make: remove an unhealed voter, add a
// healed spare, or remove a follower.
func (a *admin) sensible(leader *member, healed []bool) raft.Request {
	set := a.w.votersOf(leader)
	if len(set) > 1 {
		for _, v := range set {
			if m := a.w.holder(v); m == nil || !healed[m.host] {
				return a.removal(v)
			}
		}
	}
	for _, m := range a.w.members {
		if m.voter && healed[m.host] && a.w.owns(m, m.endpoints()[0]) && !a.w.lockedOut(m, leader) &&
			!slices.ContainsFunc(set, func(v raft.Voter) bool { return v.Key.ID == m.id }) {
			return raft.AddRaftVoterRequest{Voter: m.key, Endpoints: m.endpoints(), AckWhenCommitted: true}
		}
	}
	for _, v := range set {
		if v.Key != leader.key {
			return a.removal(v)
		}
	}
	return nil
}

// addition returns a request to add a running, eligible member, or nil if there is none.
func (a *admin) addition(set raft.VoterSet) raft.Request {
	for _, i := range a.dice.Perm(len(a.w.members)) {
		if m := a.w.members[i]; m.voter && m.up && !has(set, m.key) {
			id := clusterID
			return raft.AddRaftVoterRequest{ClusterID: &id, Voter: m.key, Endpoints: m.endpoints(), AckWhenCommitted: a.dice.chance(0.7)}
		}
	}
	return nil
}

// removal returns a request to remove v. Like the request of Kafka's tool, it has no cluster id.
func (a *admin) removal(v raft.Voter) raft.Request { return raft.RemoveRaftVoterRequest{Voter: v.Key} }

// rash sends several changes to random members at once.
func (a *admin) rash() bool {
	for range 1 + a.dice.IntN(3) {
		m := a.w.members[a.dice.IntN(len(a.w.members))]
		if l := a.w.leader(); l != nil && a.dice.chance(0.7) {
			m = l
		}
		o := a.w.members[a.dice.IntN(len(a.w.members))]
		var change raft.Request = raft.RemoveRaftVoterRequest{Voter: o.key}
		if a.dice.chance(0.5) {
			change = raft.AddRaftVoterRequest{Voter: o.key, Endpoints: o.endpoints(), AckWhenCommitted: a.dice.chance(0.5)}
		}
		a.ask(m, change, func(raft.ErrorCode) {})
	}
	return true
}

// ask sends a change, and calls done with the error code, or with UnknownServerError if there was no
// response.
func (a *admin) ask(to *member, change raft.Request, done func(raft.ErrorCode)) {
	a.w.trace.note(a.w, "asked of %d: %s", to.id, about{change})
	a.peers[to.host].call(change, func(answer any, _ raft.Failure) {
		code, message := raft.UnknownServerError, "no answer"
		switch r := answer.(type) {
		case raft.AddRaftVoterResponse:
			code, message = r.Error, r.Message
		case raft.RemoveRaftVoterResponse:
			code, message = r.Error, r.Message
		}
		a.w.trace.note(a.w, "%d answers %s: %d %s", to.id, about{change}, code, message)
		if code == raft.NoError {
			a.w.saw(changeGranted)
		} else {
			a.w.saw(changeRefused)
		}
		done(code)
	})
}

// claimFalseLeader sends a member a request that names the wrong leader for the member's current
// epoch.
func (a *admin) claimFalseLeader(d dice, to *member) bool {
	leader := a.w.members[d.IntN(len(a.w.members))].id
	if !to.up || to.seen.leader == raft.None || to.seen.leader == leader {
		return false
	}
	id := clusterID
	var r raft.Request = raft.BeginQuorumEpochRequest{ClusterID: &id, Voter: to.key, Leader: leader, Epoch: to.seen.epoch, Endpoints: to.endpoints()}
	if d.chance(0.5) {
		r = raft.EndQuorumEpochRequest{ClusterID: &id, Leader: leader, Epoch: to.seen.epoch, Successors: []raft.ReplicaKey{to.key}}
	}
	a.w.trace.note(a.w, "%d is told that %d leads epoch %d", to.id, leader, to.seen.epoch)
	a.peers[to.host].call(r, func(any, raft.Failure) {})
	return true
}

// misleads reports whether x is a false claim from claimFalseLeader that m could not recognize as
// false. That happens if m has lost its disk since the claim was sent, and so no longer knows the
// leader of that epoch.
func (m *member) misleads(x *exchange) bool {
	var epoch raft.Epoch
	switch r := x.payload.(type) {
	case raft.BeginQuorumEpochRequest:
		epoch = r.Epoch
	case raft.EndQuorumEpochRequest:
		epoch = r.Epoch
	default:
		return false
	}
	return x.conn.dialer >= len(m.w.members) && (m.seen.epoch < epoch || m.seen.epoch == epoch && m.seen.leader == raft.None)
}

// asked is the voter set that would result from a change that the admin has requested. The set may
// appear in the leader's log at any time up to the field until.
type asked struct {
	set   raft.VoterSet
	until time.Duration
}

// vetVoterChange screens a voter change before it reaches the leader m. It returns a refusal if the
// change would leave no majority with intact disks or, after healing, no healed majority. That is an
// administrator's mistake, which the quorum cannot detect. Otherwise it records the resulting voter
// set in w.asked and returns nil.
func (w *world) vetVoterChange(m *member, change raft.Request) (refusal raft.Response) {
	set := w.votersOf(m)
	switch r := change.(type) {
	case raft.AddRaftVoterRequest:
		set, refusal = with(set, raft.Voter{Key: r.Voter}), raft.AddRaftVoterResponse{Error: raft.RequestTimedOut}
	case raft.RemoveRaftVoterRequest:
		set, refusal = without(set, r.Voter), raft.RemoveRaftVoterResponse{Error: raft.RequestTimedOut}
		if w.healed != nil && r.Voter == m.key {
			return refusal // a delayed request from the fault phase; the leader must not change after healing
		}
	default:
		return nil
	}
	if m.seen.role != raft.Leader {
		return nil
	}
	chosen := 0
	for _, v := range set {
		if h := w.holder(v); h != nil && (w.healed == nil && !w.rot.affects(h) || w.healed != nil && w.healed[h.host]) {
			chosen++
		}
	}
	if chosen < set.Majority() {
		return refusal
	}
	w.asked = append(slices.DeleteFunc(w.asked, func(a asked) bool { return a.until < w.now }), asked{set, w.now + 3*w.plan.requestTimeout})
	return nil
}

func with(set raft.VoterSet, v raft.Voter) raft.VoterSet {
	return append(without(set, v.Key), v)
}

func without(set raft.VoterSet, key raft.ReplicaKey) raft.VoterSet {
	var rest raft.VoterSet
	for _, v := range set {
		if v.Key != key {
			rest = append(rest, v)
		}
	}
	return rest
}

// differences counts the voters that are in only one of the two sets.
func differences(a, b raft.VoterSet) int {
	n := 0
	for _, pair := range [][2]raft.VoterSet{{a, b}, {b, a}} {
		for _, v := range pair[0] {
			if w, ok := pair[1].ByID(v.Key.ID); !ok || w.Key != v.Key && !w.Key.DirectoryID.IsZero() && !v.Key.DirectoryID.IsZero() {
				n++
			}
		}
	}
	return n
}

func ids(set raft.VoterSet) (ids []raft.NodeID) {
	for _, v := range set {
		ids = append(ids, v.Key.ID)
	}
	return ids
}

func describeChange(v any) string {
	switch r := v.(type) {
	case raft.AddRaftVoterRequest:
		return fmt.Sprintf("AddRaftVoter{%v}", r.Voter)
	case raft.RemoveRaftVoterRequest:
		return fmt.Sprintf("RemoveRaftVoter{%v}", r.Voter)
	case raft.AddRaftVoterResponse:
		return fmt.Sprintf("AddRaftVoter answer{%d %s}", r.Error, r.Message)
	case raft.RemoveRaftVoterResponse:
		return fmt.Sprintf("RemoveRaftVoter answer{%d %s}", r.Error, r.Message)
	case raft.UpdateRaftVoterResponse:
		return fmt.Sprintf("UpdateRaftVoter answer{%s}", head(r.Header))
	case raft.ApiVersionsResponse:
		return fmt.Sprintf("ApiVersions answer{%d, kraft.version %v}", r.Error, r.KRaft != nil)
	case raft.UpdateRaftVoterRequest:
		return fmt.Sprintf("UpdateRaftVoter{%v}", r.Voter.Key)
	}
	return describeClient(v)
}
