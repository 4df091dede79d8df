package cli

import (
	"bytes"
	"context"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	batches "github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// A fake leader makes a follower store up to offset 120, and tells it that 100 is committed. Then it
// reports that the logs diverge at 90. The member truncates nothing, logs why, and retries that leader
// later. Its log is unchanged, also after a restart. Covers PR-03 of the conformance index.
func TestForgedTruncationIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stored, committed, parts, epoch = 120, 100, 90, raft.Epoch(3)
		var sent [][]byte
		for base := int64(0); base < stored; base += 10 {
			b := batches.NewBuilder(1_700_000_000_000, batches.None)
			for i := range int64(10) {
				b.Append(1_700_000_000_000, strconv.AppendInt(nil, base+i, 10), []byte("v"))
			}
			raw, err := b.Build(base, epoch)
			if err != nil {
				t.Fatal(err)
			}
			sent = append(sent, raw)
		}
		var endpoint raft.Endpoint
		type fetch struct {
			raft.FetchRequest
			diverge func()
		}
		arrived := make(chan fetch, 1000) // fetches of the follower once it has caught up
		codec := &wire.Codec{
			Serves: wire.Peers, Listener: "CONTROLLER", ClusterID: "one-cluster", Topic: "__cluster_metadata", TopicID: storage.DefaultTopicID,
			KRaft: &raft.VersionRange{Max: 1},
		}
		leader := &transport.Server{Limits: transport.DefaultLimits(), Handle: func(in *transport.Inbound) error {
			r, err := codec.Decode(in.Frame)
			if err != nil {
				return err
			}
			head := raft.Header{Leader: 1, Epoch: epoch, LeaderEndpoints: []raft.Endpoint{endpoint}}
			switch body := r.Body.(type) {
			case raft.VoteRequest:
				in.Reply(codec.Encode(r, raft.VoteResponse{Header: head}, wire.Extra{}))
			case raft.UpdateRaftVoterRequest:
				in.Reply(codec.Encode(r, raft.UpdateRaftVoterResponse{Header: head}, wire.Extra{}))
			case raft.FetchRequest:
				answer := func(response raft.FetchResponse, records ...[]byte) {
					response.Header, response.HighWatermark = head, committed
					in.Reply(codec.Encode(r, response, wire.Extra{Records: records}))
				}
				switch {
				case body.Offset == 0 && body.Epoch == epoch:
					answer(raft.FetchResponse{}, sent...)
				case body.Offset == stored && body.HighWatermark == committed:
					arrived <- fetch{body, func() { answer(raft.FetchResponse{Diverging: &raft.OffsetAndEpoch{Offset: parts, Epoch: epoch}}) }}
				default:
					answer(raft.FetchResponse{})
				}
			default:
				in.Reply(r.Answer)
			}
			return nil
		}}
		l, err := memnet.For(t).Listen(t.Context(), "tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		endpoint = raft.Endpoint{Name: "CONTROLLER", Host: "127.0.0.1", Port: uint16(l.Addr().(*net.TCPAddr).Port)}
		served := make(chan error, 1)
		go func() { served <- leader.Serve(l) }()
		defer func() {
			leader.Close()
			if err := <-served; err != nil {
				t.Error(err)
			}
		}()

		c := newContainer(t, func(v map[string]string) { v["controller.quorum.bootstrap.servers"] = l.Addr().String() })
		c.format(0, endpoint, 0, 1)
		log := func() []byte {
			content, err := os.ReadFile(filepath.Join(c.data, "__cluster_metadata-0", "00000000000000000000.log"))
			if err != nil {
				t.Fatal(err)
			}
			return content
		}
		ended := make(chan int, 1)
		run := func() (env Env, stop func()) {
			ctx, cancel := context.WithCancel(t.Context())
			env = c.env("run", "--config", c.config, "--log-level", "error")
			go func() { ended <- Run(ctx, env) }()
			return env, func() {
				t.Helper()
				cancel()
				if code := <-ended; code != 0 {
					t.Errorf("exit code %d: %s", code, env.Stderr)
				}
			}
		}
		next := func() (f fetch) {
			t.Helper()
			select {
			case f = <-arrived:
			case code := <-ended:
				t.Fatalf("ended with exit code %d", code)
			case <-time.After(20 * time.Second):
				t.Fatal("no Fetch of a follower that has all came in 20 s")
			}
			return f
		}
		env, stop := run()
		last := next()
		before := log()
		if !bytes.Contains(before, bytes.Join(sent, nil)) {
			t.Fatalf("the log has %d bytes, and not all that was sent", len(before))
		}
		last.diverge()
		if f := next(); f.Offset != stored {
			t.Errorf("asked to cut below what is committed, it fetches from %d", f.Offset)
		}
		stop()
		if said := env.Stderr.(*bytes.Buffer).String(); !strings.Contains(said, strconv.Itoa(parts)) || !strings.Contains(said, strconv.Itoa(committed)) {
			t.Errorf("said %q, want both offsets", said)
		}
		for len(arrived) > 0 {
			<-arrived
		}
		_, stop = run()
		if f := next(); f.Offset != stored || f.LastFetchedEpoch != epoch {
			t.Errorf("the next process fetches from %d of epoch %d", f.Offset, f.LastFetchedEpoch)
		}
		stop()
		if !bytes.Equal(log(), before) {
			t.Error("the log has changed")
		}
	})
}
