package follow

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/session"
)

// routeState is where a reader sends its next Fetch. route.go and move.go act on it.
//
//	State            The reader fetches                       Next state
//	atLeader         at the leader, which it looks up         settled, after a Table's Fetch, unless the Table prefers the leader
//	                                                          atFirstMember, if a new Table has reached a member that relays
//	                                                          onCopy, when a stale read begins
//
//	settled          at its member, whichever member leads    inElection, if the member cannot serve it because of an election
//	                                                          atLeader, if a Log's member has become the leader
//	inElection       there, once the member knows the leader  settled, with the member's next response to a Fetch
//
//	atFirstMember    at a member that it has chosen itself    settled, once the member has served or redirected it
//	                                                          firstInElection, as from settled to inElection
//	firstInElection  there, once the member knows the leader  atFirstMember, as from inElection to settled
//
//	onCopy           from one member's copy, without retries  atLeader, at the end of the copy
//
// The four states in the middle also lead to atLeader when the reader leaves its member: the member fails, lags or redirects a
// reader that cannot wait there, the election takes too long, the Table writes often, or the session follows another cluster.
//
// A move is not a state, because the reader goes on fetching while it connects to its next member. A completed move leads to settled.
type routeState uint8

const (
	atLeader routeState = iota
	settled
	inElection
	atFirstMember
	firstInElection
	onCopy
)

// hasMember reports whether the reader keeps its connection when the leader changes.
func (s routeState) hasMember() bool { return s != atLeader && s != onCopy }

// isUnplaced reports whether no member has decided yet where the reader belongs.
func (s routeState) isUnplaced() bool { return s == atFirstMember || s == firstInElection }

func (s routeState) awaitsElection() bool { return s == inElection || s == firstInElection }

// election is one that the reader's member has not confirmed yet.
type election struct {
	noticed time.Time
	deposed bool // the member led before it
	decided bool // another member has named the new leader
}

// enter is the only function that changes the state. It discards what the reader has learned in the previous one.
func (r *route) enter(next routeState) {
	r.state, r.election, r.named = next, election{}, session.Topology{}
}

func (r *route) beginElection(e election) {
	if r.state.isUnplaced() {
		r.enter(firstInElection)
	} else {
		r.enter(inElection)
	}
	r.election = e
}

// confirmEpoch records that the reader's member has responded in the current epoch, which ends the wait for an election.
func (r *route) confirmEpoch() {
	if r.state.isUnplaced() {
		r.enter(atFirstMember)
	} else {
		r.enter(settled)
	}
}
