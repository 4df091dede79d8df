package server

import (
	"bufio"
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// The leader's address is reused by another quorum. That quorum's producer ids must not reach clients:
// an append with such an id could be taken for a duplicate here and never be written.
func TestResponsesOfAnotherQuorumAreNotForwarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var here, there atomic.Value
		here.Store("")
		a := &cluster{t: t, mayErr: true}
		a.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			if address == here.Load() {
				address = there.Load().(string)
			}
			return a.connect(ctx, network, address)
		}
		a.form(3, 0)
		b := &cluster{t: t}
		b.form(1, 0)
		b.mayErr = true // the quorum that has committed more logs an error when it refuses the other
		leader, asked := a.members[1], a.members[2]
		a.lead(leader)
		a.await("the other two to know the leader", func() bool { s := a.status(asked); return s.Ready && s.Leader.NodeID == 1 })
		there.Store(b.leader().Listeners[config.Client])
		first := a.producerID(asked)
		here.Store(leader.Listeners[config.Client])

		r := mustAsk[*kmsg.InitProducerIDResponse](a, asked, kmsg.NewPtrInitProducerIDRequest())
		if r.ErrorCode != int16(wire.CoordinatorLoadInProgress) {
			t.Errorf("producer id %#x with error %v, want none until the leader can be asked", r.ProducerID, code(r.ErrorCode))
		}
		here.Store("")
		if second := a.producerID(asked); first == second || min(first, second) < 1<<62 {
			t.Errorf("producer ids %#x and %#x, want two unique ones", first, second)
		}
	})
}

// Each request that a member forwards to the leader takes a connection, so their number is bounded, whatever clients send.
func TestForwardedRequestsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var forwarded atomic.Int32
		var leaderAddress atomic.Value
		release := make(chan struct{})
		c := &cluster{t: t}
		c.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			if address == leaderAddress.Load() {
				forwarded.Add(1)
				<-release
			}
			return c.connect(ctx, network, address)
		}
		c.form(3, 0)
		leader := c.settled()
		leaderAddress.Store(leader.Listeners[config.Client])
		describe := kmsg.NewPtrDescribeQuorumRequest()
		describe.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: topic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
		var conns []net.Conn
		for i := range 4 * maxForwards {
			request := []kmsg.Request{describe, kmsg.NewPtrInitProducerIDRequest()}[i%2]
			conns = append(conns, c.mustConnect(c.members[(leader.ID+1)%3].Listeners[config.Client]))
			if _, err := conns[i].Write(kmsg.NewRequestFormatter().AppendRequest(nil, request, 1)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(100 * time.Millisecond)
		if n := forwarded.Load(); n != maxForwards {
			t.Errorf("%d requests were forwarded at once, want %d", n, maxForwards)
		}
		close(release)
		for i, conn := range conns {
			_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
			if _, err := transport.ReadFrame(bufio.NewReader(conn)); err != nil {
				t.Errorf("request %d got no response: %v", i, err)
			}
		}
	})
}
