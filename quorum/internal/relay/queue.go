// Package relay lets a follower or observer ask the leader for the end of the log on behalf of its readers, with one request for
// all that wait. See docs/adr/0050-members-ask-the-leader-for-the-end-of-the-log.md.
//
// The package does no I/O, so that the server and the simulation run the same code.
//
// Do not rely on this package: it may change with any release.
package relay

import (
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Request identifies a request to the leader.
type Request struct {
	Leader raft.NodeID
	Epoch  raft.Epoch
	number uint64
}

// Queue holds the readers that wait for the end of the log. At most one request is in flight, and its response serves only the
// readers that were added before it was sent. A reader that came later may know of a write that the response lacks, so it waits
// for the next request. That keeps reads linearizable.
//
// The zero value is an empty queue. Each reader is returned exactly once.
type Queue[Reader any] struct {
	last    Request
	covered []Reader // the readers of the request in flight; empty if there is none
	next    []Reader
}

// Add adds a reader.
func (q *Queue[Reader]) Add(r Reader) {
	q.next = append(q.next, r)
}

// NeedsRequest reports whether readers wait, and no request is in flight. The caller must then call Start or Clear.
func (q *Queue[Reader]) NeedsRequest() bool { return len(q.covered) == 0 && len(q.next) > 0 }

// Start returns the request that the caller must send now.
func (q *Queue[Reader]) Start(leader raft.NodeID, epoch raft.Epoch) Request {
	q.last = Request{Leader: leader, Epoch: epoch, number: q.last.number + 1}
	q.covered, q.next = q.next, nil
	return q.last
}

// IsInFlight reports whether readers still wait for a request.
func (q *Queue[Reader]) IsInFlight(r Request) bool { return len(q.covered) > 0 && r == q.last }

// IsOutdated reports whether a request is in flight to another leader than the given one. The caller should then call Clear.
func (q *Queue[Reader]) IsOutdated(leader raft.NodeID, epoch raft.Epoch) bool {
	return len(q.covered) > 0 && (leader != q.last.Leader || epoch != q.last.Epoch)
}

// Finish returns the readers that the response to a request serves. There are none if Clear has ended the request.
func (q *Queue[Reader]) Finish(r Request) []Reader {
	if !q.IsInFlight(r) {
		return nil
	}
	served := q.covered
	q.covered = nil
	return served
}

// Clear ends the request in flight, and returns all readers.
func (q *Queue[Reader]) Clear() []Reader {
	all := slices.Concat(q.covered, q.next)
	q.covered, q.next = nil, nil
	return all
}
