package transport

import (
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

func (r *replies) keepSpares(t *testing.T, to raft.Destination) {
	t.Helper()
	r.peers.KeepSpares(t.Context(), map[raft.NodeID][]raft.Destination{to.ID: {to}})
	await(t, "a spare connection is open", func() bool {
		r.peers.mu.Lock()
		defer r.peers.mu.Unlock()
		return len(r.peers.spares) == 1
	})
}

func TestRequestTakesOnlyASpareThatFits(t *testing.T) {
	voter := func() *Server {
		return member(func(*wire.Request) any { return raft.VoteResponse{Granted: true} }, wire.Extra{})
	}
	for name, test := range map[string]struct {
		meanwhile func(*replies, *Server, *raft.Destination)
		dials     int32
		refused   bool
	}{
		"it is tried again":       {func(r *replies, _ *Server, to *raft.Destination) { r.keepSpares(t, *to) }, 1, false},
		"its address is asked":    {func(_ *replies, _ *Server, to *raft.Destination) { to.Host = "127.0.0.1" }, 1, false},
		"the member has moved":    {func(_ *replies, _ *Server, to *raft.Destination) { *to = destination(t, 1, serve(t, voter())) }, 2, false},
		"the rules are renewed":   {func(r *replies, _ *Server, _ *raft.Destination) { r.peers.Renew() }, 2, false},
		"it is no longer a voter": {func(r *replies, _ *Server, _ *raft.Destination) { r.peers.KeepSpares(t.Context(), nil) }, 2, false},
		"it was silent for long": {func(r *replies, _ *Server, _ *raft.Destination) {
			r.peers.spares[1] = spare{checkedConn: r.peers.spares[1].checkedConn}
		}, 2, false},
		"the member has stopped": {func(r *replies, s *Server, _ *raft.Destination) {
			s.Close()
			await(t, "the end has arrived", r.peers.spares[1].socket.ended)
		}, 2, true},
	} {
		if test.refused && !writesAtOnce {
			continue // only Linux can check a socket without blocking
		}
		s, r := voter(), newPeers(t)
		to := destination(t, 1, serve(t, s))
		to.Host = "localhost"
		r.keepSpares(t, to)
		test.meanwhile(r, s, &to)
		r.peers.Send(raft.Send{Correlation: 1, To: to, Request: raft.VoteRequest{}}, nil)
		got := (<-r.got).Outcome
		if r.dials.Load() != test.dials || (got.Response == nil) != test.refused || test.refused && got.Failure != raft.Refused {
			t.Errorf("%s: %+v after %d dials, want %d dials and refused: %t", name, got, r.dials.Load(), test.dials, test.refused)
		}
	}
}

func TestEachProbeGetsANewConnection(t *testing.T) {
	s := member(func(*wire.Request) any { return raft.VoteResponse{Header: raft.Header{Leader: raft.None}} }, wire.Extra{})
	r, to := newPeers(t), destination(t, 1, serve(t, s))
	r.keepSpares(t, to)
	for i := range int32(2) {
		r.peers.Send(raft.Send{Correlation: 1, To: to, Request: raft.ApiVersionsRequest{}}, nil)
		if got := (<-r.got).Outcome; got.Response == nil || r.dials.Load() != i+2 {
			t.Fatalf("%+v after %d dials, want an answer after %d", got, r.dials.Load(), i+2)
		}
	}
}
