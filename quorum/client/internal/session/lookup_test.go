package session_test

import (
	"context"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/session"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/fakemember"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

func TestAServiceThatHasChosenAFrozenMemberIsDialedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, frozen, leader := memnet.For(t), fakemember.StartSilent(t), fakemember.StartAcceptingLeader(t)
		var dials atomic.Int32
		c := &client.Client{Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			if dials.Add(1) == 1 {
				return network.Dial(ctx, "tcp", frozen)
			}
			return network.Dial(ctx, "tcp", leader)
		}}
		log := must(c.OpenLog([]string{"service:9092"}, client.FromEarliest))
		defer log.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 2*timeout)
		defer cancel()
		if _, err := log.AppendBatch(ctx, client.Record{Key: []byte("k")}); err != nil {
			t.Errorf("after %d dials: %v", dials.Load(), err)
		}
	})
}

// The member may only be overloaded, and would then spend its time on a handshake that the client no longer needs.
func TestAnUnansweredHandshakeEndsOnceTheLeaderIsFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		overloaded := must(memnet.For(t).Listen(t.Context(), "tcp", "127.0.0.1:0"))
		defer overloaded.Close()
		log := must(newClient(t).OpenLog([]string{overloaded.Addr().String(), fakemember.StartAcceptingLeader(t)}, client.FromEarliest))
		defer log.Close()
		must(log.AppendBatch(t.Context(), client.Record{Key: []byte("k")}))

		waiting := must(overloaded.Accept())
		defer waiting.Close()
		_ = waiting.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := io.ReadAll(waiting); err != nil {
			t.Errorf("the client has not closed the connection: %v", err)
		}
	})
}

// A member forwards the request for a producer ID to a leader that has gone silent, and then wins the election itself.
func TestARequestThatTheNewLeaderHadForwardedIsSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var forwarded atomic.Bool
		describe := func(leader wire.Node) any {
			m := &wire.MetadataResponse{Brokers: []wire.Node{leader}, InSync: []raft.NodeID{0}, Epoch: 1}
			if forwarded.Load() {
				m.Epoch = 3
			}
			return m
		}
		winner := fakemember.Start(t, wire.Clients, func(self wire.Node, body any) any {
			switch body.(type) {
			case *wire.MetadataRequest:
				return describe(self)
			case *wire.InitProducerIDRequest:
				if !forwarded.Swap(true) {
					<-t.Context().Done()
				}
				return &wire.InitProducerIDResponse{ProducerID: 1}
			default:
				return &wire.ProduceResponse{}
			}
		})
		follower := fakemember.Start(t, wire.Clients, func(wire.Node, any) any { return describe(fakemember.Node(t, 0, winner)) })
		log := must(newClient(t).OpenLog([]string{winner, follower}, client.FromEarliest))
		defer log.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := log.AppendBatch(ctx, client.Record{Key: []byte("k")}); err != nil {
			t.Error(err)
		}
	})
}

// A silent member costs one second, not the whole timeout.
func TestAnotherMemberIsTried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent, leader := fakemember.StartSilent(t), fakemember.StartAcceptingLeader(t)
		for _, bootstrap := range [][]string{{silent, leader}, {leader, silent}} {
			log := must(newClient(t).OpenLog(bootstrap, client.FromEarliest))
			ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
			if err := log.Ping(ctx); err != nil {
				t.Error(err)
			}
			if _, err := log.Append(ctx, []byte("k"), nil); err != nil {
				t.Errorf("%v; trouble %v", err, log.Trouble())
			}
			cancel()
			log.Close()
		}
	})
}

// The deadline may pass during a dial or between two dials. An HTTP port is silent in the same way.
func TestPingOfASilentPortSaysWhatIsWanted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := must(newClient(t).OpenLog([]string{fakemember.StartSilent(t)}, client.FromEarliest))
		defer log.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 2*session.ConnectTimeout)
		defer cancel()
		if err := log.Ping(ctx); err == nil || !strings.Contains(err.Error(), "use the CLIENT address") {
			t.Errorf("got %v", err)
		}
	})
}
