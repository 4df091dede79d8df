package raft

import "math"

// Epochs never decrease and each election needs a new one, so a single message with the largest epoch
// would stop the quorum permanently. A replica therefore accepts any epoch up to freeEpochs, which is
// more than any quorum needs. Above that, one message may raise its epoch only by a limited step.
const (
	freeEpochs Epoch = 1 << 30
	maxEpoch   Epoch = math.MaxInt32 // no replica campaigns in it

	// requestLeap is the largest step by which a request may raise the epoch. It is small because any peer
	// can send a request. A replica that is further behind learns the epoch from the responses to its own
	// requests.
	requestLeap Epoch = 100
	// answerLeap is the largest step by which a response may raise the epoch. Responses need a limit too,
	// since an address may lead to another quorum. The limit allows for many quorum recoveries, each of
	// which skips a million epochs.
	answerLeap Epoch = 1 << 26
)

// maxOffset is the largest log end accepted from a leader. It leaves so many offsets free that appends
// can never overflow an int64.
const maxOffset int64 = 1 << 62

// tooFarAhead reports whether an epoch is implausibly far ahead.
func (n *Node) tooFarAhead(epoch, step Epoch) bool {
	from := max(n.state.Epoch, freeEpochs)
	return epoch > from && epoch-from > step
}

// newcomer reports whether the replica is not a voter and has an empty log. It accepts any epoch in a
// response, because it has nothing to lose and must be able to join a quorum in any epoch.
func (n *Node) newcomer() bool { return !n.isVoter() && n.log.end == 0 }
