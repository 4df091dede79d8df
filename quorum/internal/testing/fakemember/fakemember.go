// Package fakemember starts listeners on a test's memnet whose responses the test chooses. The tests of
// the client use them for responses that real members send only with rare timing.
//
// Do not rely on this package: it may change with any release.
package fakemember

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Now is the leader's clock.
const Now = raft.Instant(time.Hour)

// AfterAWhile is a response of a server whose clock has advanced beyond Now.
type AfterAWhile struct {
	Response any
	Elapsed  time.Duration
}

// WithRecords is a response to a Fetch, for Start.
type WithRecords struct {
	Response *wire.ClientFetchResponse
	Batches  [][]byte
}

// unlistedID is the node ID of a server that its own metadata does not list.
const unlistedID = 99

// Start responds to one kind of request with the test's function, except for requests about the
// topic itself. A nil response closes the connection.
func Start(t *testing.T, serves wire.Serves, answer func(self wire.Node, body any) any) (address string) {
	t.Helper()
	ln := listen(t)
	self := Node(t, 0, ln.Addr().String())
	c := &wire.Codec{Serves: serves, Listener: "PEERS", ClusterID: "c", Topic: "__cluster_metadata", TopicID: raft.UUID{15: 1}}
	c.SASL = serves == wire.Clients
	s := &transport.Server{Limits: transport.DefaultLimits(), Handle: func(in *transport.Inbound) error {
		r, err := c.Decode(in.Frame)
		switch {
		case err != nil:
			return err
		case r.Body == nil:
			in.Reply(r.Answer)
			return nil
		}
		said := answer(self, r.Body)
		if said == nil {
			return errors.New("gone")
		}
		extra := wire.Extra{Now: Now, Wall: time.UnixMilli(1e12)}
		if late, ok := said.(AfterAWhile); ok {
			said = late.Response
			extra = wire.Extra{Now: extra.Now.Add(late.Elapsed), Wall: extra.Wall.Add(late.Elapsed)}
		}
		if fetch, ok := said.(WithRecords); ok {
			said, extra.Records = fetch.Response, fetch.Batches
		}
		encoder := *c
		if m, ok := said.(*wire.MetadataResponse); ok {
			told := *m
			told.TellsID, encoder.Self = true, &wire.Introduction{Key: raft.ReplicaKey{ID: unlistedID}}
			for _, b := range m.Brokers {
				if b.Host == self.Host && b.Port == self.Port {
					encoder.Self.Key.ID = b.ID
				}
			}
			said = &told
		}
		in.Reply(encoder.Encode(r, said, extra))
		return nil
	}}
	served := make(chan error, 1)
	go func() { served <- s.Serve(ln) }()
	t.Cleanup(func() {
		s.Close()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return ln.Addr().String()
}

// StartLeader starts a fake leader that hands out a producer id. produce responds to appends, and metadata may change or
// replace the response that names the leader. A nil response closes the connection.
func StartLeader(t *testing.T, metadata func(*wire.MetadataResponse) any, produce func() any) (address string) {
	t.Helper()
	return Start(t, wire.Clients, func(self wire.Node, body any) any {
		switch body.(type) {
		case *wire.MetadataRequest:
			return metadata(&wire.MetadataResponse{Brokers: []wire.Node{self}, Replicas: []raft.NodeID{0}, InSync: []raft.NodeID{0}, Epoch: 1})
		case *wire.InitProducerIDRequest:
			return &wire.InitProducerIDResponse{ProducerID: 1}
		default:
			return produce()
		}
	})
}

// StillLeads is the function metadata of a leader that keeps leading.
func StillLeads(m *wire.MetadataResponse) any { return m }

// StartAcceptingLeader starts a fake leader that accepts all appends.
func StartAcceptingLeader(t *testing.T) (address string) {
	t.Helper()
	return StartLeader(t, StillLeads, func() any { return &wire.ProduceResponse{BaseOffset: 7} })
}

// StartSilent starts a frozen member: the kernel accepts connections, but there is no response.
func StartSilent(t *testing.T) (address string) {
	t.Helper()
	ln := listen(t)
	t.Cleanup(func() { _ = ln.Close() })
	return ln.Addr().String()
}

// Node returns the node with an ID at an address.
func Node(t *testing.T, id raft.NodeID, address string) wire.Node {
	t.Helper()
	a, err := netip.ParseAddrPort(address)
	if err != nil {
		t.Fatal(err)
	}
	return wire.Node{ID: id, Host: a.Addr().String(), Port: a.Port()}
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	ln, err := memnet.For(t).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return ln
}
