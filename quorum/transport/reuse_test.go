package transport

import (
	"context"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// This file tests when a member keeps a connection to another member, and when it opens a new one.

func rejectsVotes(*wire.Request) any {
	return raft.VoteResponse{Header: raft.Header{Leader: raft.None}}
}

func TestOnlyAnExpectedResponseKeepsTheConnection(t *testing.T) {
	for name, c := range map[string]struct {
		twice, wrongID bool
		code           raft.ErrorCode
		failure        raft.Failure
		kept           bool
	}{
		"the expected response":  {kept: true},
		"a repeated response":    {twice: true},
		"another correlation id": {wrongID: true, failure: raft.Disconnected},
		"another cluster":        {code: raft.InconsistentClusterID},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := decoding(codec(), func(in *Inbound, r *wire.Request) error {
				if c.wrongID {
					r.Correlation++
				}
				response := codec().Encode(r, raft.VoteResponse{Header: raft.Header{TopError: c.code}}, wire.Extra{})
				if c.twice {
					response = slices.Concat(response, response)
				}
				in.Reply(response)
				return nil
			})
			to := destination(t, 1, serve(t, s))
			r := newPeers(t)

			for i := range raft.Correlation(2) {
				r.peers.Send(raft.Send{Correlation: i, To: to, Request: vote}, nil)
				if got := (<-r.got).Outcome; got.Correlation != i || got.Failure != c.failure {
					t.Errorf("%s: outcome %d is %+v, want failure %d", name, i, got, c.failure)
				}
				time.Sleep(time.Second)
			}
			if dials := r.dials.Load(); (dials == 1) != c.kept {
				t.Errorf("%s: %d dials, want only one: %t", name, dials, c.kept)
			}
		})
	}
}

func TestAPeerThatClosesIdleConnectionsIsRedialedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := member(rejectsVotes, wire.Extra{})
		s.Limits.Idle = time.Second
		r := newPeers(t)
		r.peers.Send(raft.Send{To: destination(t, 1, serve(t, s)), Request: vote}, nil)

		time.Sleep(10 * time.Second)
		if dials := r.dials.Load(); dials != 2 {
			t.Errorf("%d dials, want one for the request and one to check that the peer runs", dials)
		}
	})
}

func TestOnlyTheNewestRequestsWaitForASlowDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := destination(t, 1, serve(t, member(rejectsVotes, wire.Extra{})))
		r := newPeers(t)
		connect := r.peers.Dial
		r.peers.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			time.Sleep(time.Second)
			return connect(ctx, network, address)
		}

		const last = maxQueued + 10
		for i := range raft.Correlation(last + 1) {
			r.peers.Send(raft.Send{Correlation: i, To: to, Request: vote}, nil)
			synctest.Wait()
		}

		for range maxQueued { // the request that has started the dial, and the older ones of the queue
			<-r.got
		}
		if got := (<-r.got).Outcome; got.Correlation != last || got.Response == nil {
			t.Errorf("the next outcome is %+v, want the response to request %d", got, last)
		}
	})
}

func TestALeaderConnServesOneAddressEpochAndCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here := destination(t, 1, serve(t, member(rejectsVotes, wire.Extra{})))
		moved := destination(t, 1, serve(t, member(rejectsVotes, wire.Extra{})))
		r := newPeers(t)
		leader := &LeaderConn{Peers: r.peers}
		defer leader.Close()
		request := func(v wire.Versions) ([]byte, error) {
			version, _ := v.VersionFor(vote)
			return codec().EncodeRequest(version, 1, vote, nil)
		}

		for _, c := range []struct {
			name  string
			to    raft.Destination
			epoch raft.Epoch
			renew bool
			dials int32
		}{
			{name: "the first request", to: here, epoch: 1, dials: 1},
			{name: "no change", to: here, epoch: 1},
			{name: "a new epoch", to: here, epoch: 2, dials: 1},
			{name: "a new address", to: moved, epoch: 2, dials: 1},
			{name: "a new certificate", to: moved, epoch: 2, renew: true, dials: 1},
		} {
			if c.renew {
				r.peers.Renew()
			}
			_, err := leader.RoundTrip(t.Context(), c.to, c.epoch, request)
			if dials := r.dials.Swap(0); err != nil || dials != c.dials {
				t.Errorf("%s: %d dials and the error %v, want %d and none", c.name, dials, err, c.dials)
			}
		}
	})
}

func TestARequestDoesNotOvertakeAQueuedOne(t *testing.T) {
	to := destination(t, 1, serve(t, member(rejectsVotes, wire.Extra{})))
	r := newPeers(t)
	r.peers.Send(raft.Send{Correlation: 1, To: to, Request: vote}, nil)
	<-r.got

	// Queue a request whose goroutine has not woken up yet.
	w := r.peers.peers[to.ID]
	await(t, "an idle connection", func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.lent != nil {
			w.queue = []outbound{{send: raft.Send{Correlation: 2, To: to, Request: vote}}}
		}
		return w.lent != nil
	})

	r.peers.Send(raft.Send{Correlation: 3, To: to, Request: vote}, nil)
	if got := (<-r.got).Outcome; got.Correlation != 2 {
		t.Errorf("the next outcome is %+v, want that of request 2", got)
	}
}
