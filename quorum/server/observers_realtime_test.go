//go:build unix && realtime

package server

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// SC-01: 200 observers fetch for two seconds and then return with a new directory id, repeatedly. The
// leader lists at most the current and the previous directory of each, and is busy less than a fifth
// of the time.
func TestRealTimeFlappingObserversLeaveTheLeaderIdle(t *testing.T) {
	inOwnProcess(t, func() { testFlappingObservers(t) })
}

func testFlappingObservers(t *testing.T) {
	const observers, lives = 200, 4
	c := &cluster{t: t, sockets: true}
	c.form(1, 0, fmt.Sprintf("quorum.max.observers=%d", 3*observers), fmt.Sprintf("max.connections.per.ip=%d", 2*observers))
	m := c.leader()
	before := c.status(m)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	began, usedBefore := time.Now(), processorTime(t)
	var flapping sync.WaitGroup
	for i := range observers {
		flapping.Go(func() {
			for life := byte(1); life <= lives; life++ {
				key := raft.ReplicaKey{ID: raft.NodeID(1000 + i), DirectoryID: raft.UUID{life, byte(i)}}
				if err := observe(ctx, m.Listeners[config.Controller], key, before, 2*time.Second); err != nil {
					t.Errorf("observer %d, life %d: %v", i, life, err)
					return
				}
			}
		})
	}
	flapping.Wait()
	// Both figures overstate the loop's CPU use. The process includes the observers, and the idle ratio counts a wait
	// for a CPU as busy.
	process := (processorTime(t) - usedBefore).Seconds() / time.Since(began).Seconds()
	busy := min(process, 1-c.metric(m, "kafka_server_raft_metrics_poll_idle_ratio_avg"))
	after := c.status(m)
	if after.Role != "Leader" || after.Epoch != before.Epoch {
		t.Errorf("%s of epoch %d, was Leader of %d", after.Role, after.Epoch, before.Epoch)
	}
	if n := len(after.Observers); n < observers || n > 2*observers {
		t.Errorf("%d observers are listed, want %d and at most as many that have gone", n, observers)
	}
	t.Logf("%.3f of a CPU", busy)
	if busy > 0.2 && !raceDetector { // the race detector makes the loop several times slower
		t.Errorf("the loop used %.3f of a CPU, want at most 0.2", busy)
	}
}

// observe fetches as a caught-up observer for the given time.
func observe(ctx context.Context, address string, key raft.ReplicaKey, leader *status.Member, life time.Duration) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	in := bufio.NewReader(conn)
	versions, err := transport.Handshake(conn, in, "flapping")
	if err != nil {
		return err
	}
	codec := wire.Codec{Topic: topic, TopicID: raft.UUID{15: 1}, ClientID: "flapping"}
	r := raft.FetchRequest{
		ClusterID: new(testCluster), Replica: key, Epoch: raft.Epoch(leader.Epoch), Offset: leader.LogEndOffset, LastFetchedEpoch: raft.Epoch(leader.Epoch),
		HighWatermark: leader.HighWatermark, MaxWait: 500 * time.Millisecond, MaxBytes: 1 << 20,
	}
	for began, n := time.Now(), int32(1); time.Since(began) < life; n++ {
		version, _ := versions.VersionFor(r)
		frame, err := codec.EncodeRequest(version, n, r, nil)
		if err != nil {
			return err
		}
		if _, err := conn.Write(frame); err != nil {
			return err
		}
		answer, err := transport.ReadFrame(in)
		if err != nil {
			return err
		}
		reply, err := codec.DecodeResponse(wire.Header{Key: wire.KeyOf(r), Version: version, Correlation: n}, answer)
		if err != nil {
			return err
		}
		if f := reply.Response.(raft.FetchResponse); f.TopError != raft.NoError || f.Error != raft.NoError {
			return fmt.Errorf("fetch: %+v", f.Header)
		}
	}
	return nil
}

var raceDetector bool // set by race_test.go
