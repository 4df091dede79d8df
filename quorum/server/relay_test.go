package server

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

func offsetRequest(timestamp int64, relayed bool) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{
		Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}},
	}}
	if relayed {
		wire.MarkRelayed(req)
	}
	return req
}

func (c *cluster) offsetError(m *testMember, listener string, req *kmsg.ListOffsetsRequest) raft.ErrorCode {
	c.t.Helper()
	resp, err := c.rawTo(m, listener, req)
	if err != nil {
		c.t.Fatal(err)
	}
	return raft.ErrorCode(resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode)
}

func TestOnlyMarkedRequestsForTheEndAreRelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0)
		time.Sleep(time.Second)
		leader := c.leader()
		follower := c.others(leader)[0]
		const earliest = -2
		for name, r := range map[string]struct {
			at       *testMember
			listener string
			request  *kmsg.ListOffsetsRequest
			want     raft.ErrorCode
		}{
			"a Table":                       {follower, config.Client, offsetRequest(wire.TimestampLatest, true), raft.NoError},
			"a Kafka client":                {follower, config.Client, offsetRequest(wire.TimestampLatest, false), raft.NotLeaderOrFollower},
			"a marked search":               {follower, config.Client, offsetRequest(1000, true), raft.NotLeaderOrFollower},
			"a member":                      {leader, config.Controller, offsetRequest(wire.TimestampLatest, false), raft.NoError},
			"a member's search":             {leader, config.Controller, offsetRequest(1000, false), raft.NoError},
			"a member's earliest offset":    {leader, config.Controller, offsetRequest(earliest, false), raft.NoError},
			"a member that asks a follower": {follower, config.Controller, offsetRequest(wire.TimestampLatest, false), raft.NotLeaderOrFollower},
			"a second hop":                  {follower, config.Controller, offsetRequest(wire.TimestampLatest, true), raft.InvalidRequest},
		} {
			if got := c.offsetError(r.at, r.listener, r.request); got != r.want {
				t.Errorf("%s: got %s, want %s", name, wire.ErrorName(got), wire.ErrorName(r.want))
			}
		}
	})
}

// withoutEndRequest hides that a CONTROLLER listener serves ListOffsets, as Apache Kafka's does not.
type withoutEndRequest struct{ net.Conn }

func (c withoutEndRequest) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if i := bytes.Index(p[:n], []byte{0, byte(wire.ListOffsets), 0, 6, 0, 6}); i >= 0 {
		p[i+1] = byte(wire.OffsetDelete)
	}
	return n, err
}

func TestMemberKeepsOneConnectionForRelayedRequests(t *testing.T) {
	for name, want := range map[string]raft.ErrorCode{"our leader": raft.NoError, "Kafka's leader": raft.OffsetNotAvailable} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var dials atomic.Int32
				c := &cluster{t: t}
				c.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
					dials.Add(1)
					conn, err := c.connect(ctx, network, address)
					if err == nil && want != raft.NoError {
						conn = withoutEndRequest{conn}
					}
					return conn, err
				}
				c.form(1, 1)
				time.Sleep(5 * time.Second)
				dials.Store(0)
				for range 5 {
					if got := c.offsetError(c.members[1], config.Client, offsetRequest(wire.TimestampLatest, true)); got != want {
						t.Errorf("got %s, want %s", wire.ErrorName(got), wire.ErrorName(want))
					}
					time.Sleep(time.Second)
				}
				if n := dials.Load(); n != 1 {
					t.Errorf("the observer has dialed %d times, want once", n)
				}
			})
		})
	}
}
