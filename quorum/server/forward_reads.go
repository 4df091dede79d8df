package server

import (
	"errors"
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/group"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/server/internal/fetch"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// This file serves the clients that keep asking a former leader for offsets and groups. A client's
// first request gets the error that sends it to the leader. If it asks again, it gets the leader's
// response, or else a closed connection. See docs/adr/0070-a-member-forwards-a-repeated-read.md.

const (
	// forwardConnections is how many forwarded reads a voter has in flight at the leader. Searches
	// by time can be slow, so they have one more connection to themselves.
	forwardConnections = 4
	// maxForwardedReads limits the reads that are in flight or wait for their turn.
	maxForwardedReads = 1024

	// forwardTimeout limits the wait for a connection, and then the wait for the leader's response.
	forwardTimeout       = 2 * time.Second
	forwardSearchTimeout = fetch.MaxSearchWait + forwardTimeout
	// forwardRetriesFor is how long a read waits for a leader that serves it. That covers a handoff,
	// and is below the request timeouts that the manual recommends.
	forwardRetriesFor = time.Second
)

var (
	errNoLeader       = errors.New("the member is in contact with no leader")
	errForwardedReads = fmt.Errorf("%d forwarded reads are already waiting for the leader", maxForwardedReads)
)

// forwardPoolSize is smaller for observers. They never lead, so few clients ask them, and the
// connections of all of them must fit into the limit of the leader's CONTROLLER listener.
func (s *server) forwardPoolSize() int {
	if s.cfg.ObserverOnly {
		return 1
	}
	return forwardConnections
}

// mayBeForwarded reports whether a request is one of the four reads, from a Kafka client. A request
// from another member is never forwarded again.
func (r *request) mayBeForwarded() bool {
	if r.codec.Serves != wire.Clients || r.isOwnClient() {
		return false
	}
	switch body := r.Body.(type) {
	case *wire.ListOffsetsRequest:
		return !body.Relayed && !body.Stale
	case group.Fetch, group.Describe:
		return true
	default:
		return false
	}
}

// asksToFindLeader reports whether a response tells the client that it has an outdated leader.
func asksToFindLeader(response any) bool {
	code := wire.ErrorOf(response)
	return code == raft.NotLeaderOrFollower || code == raft.FencedLeaderEpoch || code == group.NotCoordinator
}

// replyOrForward sends this member's own response, unless that is an error which the client would
// ignore. It calls retry to serve the request from the start, because this member may lead by then.
func (l *Loop) replyOrForward(r *request, response any, retry func(*Loop)) {
	if !asksToFindLeader(response) || !r.mayBeForwarded() {
		r.reply(response)
		return
	}

	if !l.isRepeat(r) && !r.wouldNotRetry() {
		l.recordRefusal(r)
		r.reply(response)
		return
	}
	if r.forwardUntil == 0 {
		r.forwardUntil = l.now().Add(forwardRetriesFor)
	}

	if l.forwardedReads.Load() >= maxForwardedReads {
		r.in.Close(errForwardedReads)
		return
	}
	l.forwardedReads.Add(1)
	s, leader, epoch := l.server, l.contactedLeader(), l.epoch
	s.host.Go(func() {
		defer s.forwardedReads.Add(-1)
		s.forwardRead(r, leader, epoch, retry)
	})
}

// isRepeat reports whether the connection has already had an error for this kind of request. An
// error counts only until the leader changes, so that a client which heeds errors follows each
// change. A request that is being forwarded stays a repeat.
func (l *Loop) isRepeat(r *request) bool {
	last, refused := r.conn.RefusedUnder[r.Key]
	return r.forwardUntil != 0 || (refused && last == l.leadership())
}

func (l *Loop) recordRefusal(r *request) {
	if r.conn.RefusedUnder == nil {
		r.conn.RefusedUnder = map[int16]transport.Leadership{}
	}
	r.conn.RefusedUnder[r.Key] = l.leadership()
}

func (l *Loop) leadership() transport.Leadership {
	return transport.Leadership{Leader: l.replica.Leader(), Epoch: l.epoch}
}

// contactedLeader returns the address at which this member has fetched from the current leader. The
// ID is None if there is none.
func (l *Loop) contactedLeader() raft.Destination {
	if l.leads || l.leaderContact < 0 {
		return raft.Destination{ID: raft.None}
	}
	to := l.relay.leaderAt
	to.ID = l.replica.Leader() // the address may be that of a bootstrap server
	return to
}

// forwardRead makes one attempt to get the leader's response. It blocks.
func (s *server) forwardRead(r *request, leader raft.Destination, epoch raft.Epoch, retry func(*Loop)) {
	err := errNoLeader
	if leader.ID != raft.None {
		var response any
		response, err = s.host.Forward(leader, epoch, r.Body)
		if err == nil && !asksToFindLeader(response) {
			r.reply(response)
			return
		}
		if err == nil {
			err = fmt.Errorf("member %d responded with %s", leader.ID, wire.ErrorName(wire.ErrorOf(response)))
		}
	}

	select {
	case <-time.After(leaderlessPause): // it also paces a client that reconnects without a back-off
	case <-s.done:
	}

	if errors.Is(err, wire.ErrCannotForward) || s.now() >= r.forwardUntil {
		// The client has ignored the error, but may look for the leader after a closed connection.
		r.in.Close(fmt.Errorf("forward %v to the leader: %w", r.Header, err))
	} else if s.host.Post(retry) != nil {
		r.drop()
	}
}
