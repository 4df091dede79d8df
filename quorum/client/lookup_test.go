package client

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

func TestAServiceThatHasChosenAFrozenMemberIsDialedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, frozen, leader := memnet.For(t), startSilent(t), startAcceptingLeader(t)
		var dials atomic.Int32
		c := &Client{Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			if dials.Add(1) == 1 {
				return network.Dial(ctx, "tcp", frozen)
			}
			return network.Dial(ctx, "tcp", leader)
		}}
		log := must(c.OpenLog([]string{"service:9092"}, FromEarliest))
		defer log.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 2*c.timeout())
		defer cancel()
		if _, err := log.AppendBatch(ctx, Record{Key: []byte("k")}); err != nil {
			t.Errorf("after %d dials: %v", dials.Load(), err)
		}
	})
}

// The member may only be overloaded, and would then spend its time on a handshake that the client no longer needs.
func TestAnUnansweredHandshakeEndsOnceTheLeaderIsFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		overloaded := must(memnet.For(t).Listen(t.Context(), "tcp", "127.0.0.1:0"))
		defer overloaded.Close()
		log := must(newClient(t).OpenLog([]string{overloaded.Addr().String(), startAcceptingLeader(t)}, FromEarliest))
		defer log.Close()
		must(log.AppendBatch(t.Context(), Record{Key: []byte("k")}))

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
		winner := startServer(t, wire.Clients, func(self wire.Node, body any) any {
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
		follower := startServer(t, wire.Clients, func(wire.Node, any) any { return describe(node(t, 0, winner)) })
		log := must(newClient(t).OpenLog([]string{winner, follower}, FromEarliest))
		defer log.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := log.AppendBatch(ctx, Record{Key: []byte("k")}); err != nil {
			t.Error(err)
		}
	})
}
