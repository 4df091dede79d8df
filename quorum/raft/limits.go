package raft

import "math"

// An epoch never falls, and each election takes one: a single message that named the last would end the quorum for good. So
// the lower half of the epochs, more than any quorum needs, is taken on anybody's word, and the upper half only in steps.
const (
	freeEpochs Epoch = 1 << 30
	maxEpoch   Epoch = math.MaxInt32 // nobody campaigns in it

	// requestLeap is the step for a request, which anybody can send. Who is further behind learns the epoch from the answers to
	// its own requests.
	requestLeap Epoch = 100
	// answerLeap is the step for an answer, since an address may lead to a stranger. It has room for many recoveries of a quorum,
	// each of which skips a million epochs.
	answerLeap Epoch = 1 << 26
)

// maxOffset bounds where a leader can make a log end. What is left is never used up by appends.
const maxOffset int64 = 1 << 62

// tooFarAhead reports whether an epoch is too far ahead to be believed.
func (n *Node) tooFarAhead(epoch, step Epoch) bool {
	from := max(n.state.Epoch, freeEpochs)
	return epoch > from && epoch-from > step
}

// newcomer reports whether the replica has neither a vote nor a record. It believes any answer, for it has nothing to lose, and
// must be able to join a quorum in any epoch.
func (n *Node) newcomer() bool { return !n.isVoter && n.log.end == 0 }
