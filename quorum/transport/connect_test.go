package transport

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/testport"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// bootstrapName is a name with 30 addresses. ask sends it a request and counts the handshakes. shake
// decides the result of each handshake by its address.
func bootstrapName(t *testing.T, shake func(host string) error) (hosts []string, ask func() (raft.Failure, int)) {
	t.Helper()
	s := member(func(*wire.Request) any { return nil }, wire.Extra{})
	t.Cleanup(s.Close)
	port := "0"
	for i := range 30 {
		hosts = append(hosts, fmt.Sprint("127.0.0.", i+1))
		l, err := testport.Listen(t.Context(), "tcp", net.JoinHostPort(hosts[i], port))
		if err != nil {
			need.Missing(t, "this machine has too few loopback addresses: %v", err)
		}
		_, port, _ = net.SplitHostPort(l.Addr().String())
		go func() { _ = s.Serve(l) }()
	}
	r, handshakes := newPeers(t), new(atomic.Int32)
	r.peers.Dial = (&Dialer{Lookup: func(context.Context, string) ([]string, error) { return slices.Clone(hosts), nil }}).Dial
	r.peers.Secure = func(_ context.Context, conn net.Conn, _ raft.Destination) (net.Conn, raft.NodeID, error) {
		handshakes.Add(1)
		if err := shake(addressOf(conn.RemoteAddr()).String()); err != nil {
			_ = conn.Close()
			return nil, raft.None, err
		}
		return conn, 1, nil
	}
	return hosts, func() (raft.Failure, int) {
		r.peers.Send(raft.Send{Correlation: 1, To: destination(t, -2, "peers:"+port), Request: raft.ApiVersionsRequest{}}, nil)
		return (<-r.got).Outcome.Failure, int(handshakes.Swap(0))
	}
}

// voterAt returns a shake function for bootstrapName in which all other addresses are observers.
func voterAt(voter *atomic.Value) func(string) error {
	return func(host string) error {
		if host == voter.Load() {
			return nil
		}
		return ErrObserver
	}
}

func TestOneRequestFindsTheVoterAmongTheObserversOfAName(t *testing.T) {
	var voter atomic.Value
	hosts, ask := bootstrapName(t, voterAt(&voter))
	voter.Store(hosts[7])
	if got, n := ask(); got != raft.NoFailure || n > len(hosts) {
		t.Errorf("failure %d after %d handshakes, want none after %d at most", got, n, len(hosts))
	}
}

func TestANameWithoutAVoterCostsOneHandshakeARequest(t *testing.T) {
	var voter atomic.Value
	hosts, ask := bootstrapName(t, voterAt(&voter))
	for _, want := range []int{len(hosts) + 1, 1, 1} {
		if got, n := ask(); got != raft.Misdirected || n != want {
			t.Errorf("failure %d after %d handshakes, want %d after %d", got, n, raft.Misdirected, want)
		}
	}
	voter.Store(hosts[7])
	for range hosts {
		if got, _ := ask(); got == raft.NoFailure {
			return
		}
	}
	t.Errorf("%d requests have not found a voter at the former address of an observer", len(hosts))
}

func TestObserversAndBrokenMembersOfANameAreMetOnce(t *testing.T) {
	hosts, ask := bootstrapName(t, func(host string) error {
		switch host {
		case "127.0.0.1":
			return nil
		case "127.0.0.2", "127.0.0.3":
			return io.ErrUnexpectedEOF
		}
		return ErrObserver
	})
	const requests = 20
	failed, handshakes := 0, 0
	for range requests {
		failure, n := ask()
		if handshakes += n; failure != raft.NoFailure {
			failed++
		}
	}
	if most := requests + len(hosts); failed > 2 || handshakes > most {
		t.Errorf("%d requests failed, with %d handshakes in all; want at most 2 and %d", failed, handshakes, most)
	}
}

func TestEachAddressOfANameHasTimeToConnect(t *testing.T) {
	for _, c := range []struct {
		left      time.Duration
		addresses int
		want      time.Duration
	}{
		{2 * time.Second, 1, 2 * time.Second},
		{2 * time.Second, 4, 500 * time.Millisecond},
		{2 * time.Second, 131, leastDial},
		{200 * time.Millisecond, 131, 100 * time.Millisecond},
		{-time.Second, 2, time.Millisecond},
	} {
		if got := shareOf(c.left, c.addresses); got != c.want {
			t.Errorf("%v for %d addresses: the first gets %v, want %v", c.left, c.addresses, got, c.want)
		}
	}
}

// A client listener does not serve Vote. If the core took it for a voter without pre-vote, it would
// skip its own pre-vote and depose a healthy leader.
func TestAWrongPortIsNoVoterWithoutPreVote(t *testing.T) {
	clients := codec()
	clients.Serves = wire.Clients
	s := decoding(clients, servesNothing)
	r, preVote := newPeers(t), vote
	preVote.PreVote = true
	r.peers.Send(raft.Send{Correlation: 1, To: destination(t, 1, serve(t, s)), Request: preVote}, nil)
	if got := (<-r.got).Outcome.Failure; got != raft.Misdirected {
		t.Errorf("a pre-vote at a listener for clients ends with failure %d, want %d (misdirected)", got, raft.Misdirected)
	}
}

// Apache Kafka sends no introduction. If a Kafka node of another cluster passed the probe, the leader
// would add a voter that it cannot reach or that must not vote.
func TestProbeRejectsAnotherCluster(t *testing.T) {
	for name, c := range map[string]struct {
		answer raft.Header
		want   raft.Failure
	}{
		"of this cluster":    {raft.Header{Error: raft.InvalidRequest, Leader: raft.None}, raft.NoFailure},
		"of another cluster": {raft.Header{TopError: raft.InconsistentClusterID}, raft.Misdirected},
		"that refuses us":    {raft.Header{TopError: raft.ClusterAuthorization}, raft.Misdirected},
	} {
		s := member(func(r *wire.Request) any {
			if v := r.Body.(raft.VoteRequest); v.ClusterID == nil || *v.ClusterID != "c" || v.PreVote || v.Epoch != 0 {
				t.Errorf("%s: it is asked %+v, want a vote of epoch 0 in cluster c", name, v)
			}
			return raft.VoteResponse{Header: c.answer}
		}, wire.Extra{})
		r := newPeers(t)
		r.peers.Send(raft.Send{Correlation: 1, To: destination(t, 1, serve(t, s)), Request: raft.ApiVersionsRequest{}}, nil)
		if got := (<-r.got).Outcome.Failure; got != c.want {
			t.Errorf("a listener %s: the probe ends with failure %d, want %d", name, got, c.want)
		}
	}
}

// With certificates, a Vote request must name its sender. The Vote that checks the cluster id names
// none.
func TestProbeSendsNoVoteToAnIdentifiedMember(t *testing.T) {
	theirs, r := codec(), newPeers(t)
	theirs.Self = &wire.Introduction{ClusterID: "c", Key: raft.ReplicaKey{ID: 1}}
	r.peers.Codec.Self = &wire.Introduction{ClusterID: "c", Key: raft.ReplicaKey{ID: 2}}
	s := decoding(theirs, servesNothing)
	r.peers.Send(raft.Send{Correlation: 1, To: destination(t, 1, serve(t, s)), Request: raft.ApiVersionsRequest{}}, nil)
	if got := (<-r.got).Outcome; got.Response == nil || got.From == nil {
		t.Errorf("the probe ends with %+v, want an answer of node 1", got)
	}
}
