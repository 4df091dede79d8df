package main

import (
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"os"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

// hashicorp is hashicorp/raft with raft-wal. A member's address is its id, too.
type hashicorp struct {
	embedded
	batch int
}

func (h hashicorp) command(_ context.Context, c *cluster, m *member) ([]string, error) {
	return assignment{Kind: hashicorpKind, Self: m, Voters: c.members[:voters], Batch: h.batch}.command()
}

func (h hashicorp) awaitStart(ctx context.Context, m *member) error {
	return awaitChecked(ctx, "a member to start", func() (bool, error) { _, err := h.state(ctx, m); return true, err })
}

func runHashicorp(ctx context.Context, a assignment) error {
	l, err := listen(ctx, a.Self.Client)
	if err != nil {
		return err
	}
	transport, err := raft.NewTCPTransport(a.Self.Peer, nil, 3, 10*time.Second, os.Stderr)
	if err != nil {
		return err
	}
	node, err := openHashicorp(a, transport)
	if err != nil {
		return err
	}
	if a.Self.ID == 0 {
		if err := bootstrapHashicorp(ctx, a, node, transport); err != nil {
			return err
		}
	}
	ended := make(chan error)
	go func() {
		ended <- serveAdmin(a.Self, http.NewServeMux(), func() state {
			return state{Leads: node.State() == raft.Leader && node.AppliedIndex() > 0, Committed: int64(node.AppliedIndex())}
		})
	}()
	go func() {
		ended <- serveClients(l, func(data []byte, done func(error)) { go func() { done(node.Apply(data, 0).Error()) }() })
	}()
	return <-ended
}

func openHashicorp(a assignment, transport raft.Transport) (*raft.Raft, error) {
	config := raft.DefaultConfig()
	config.LocalID, config.LogLevel = raft.ServerID(a.Self.Peer), "warn"
	config.BatchApplyCh, config.MaxAppendEntries = true, a.Batch
	config.SnapshotThreshold = math.MaxInt64
	log, err := wal.Open(a.Self.Dir)
	if err != nil {
		return nil, err
	}
	cached, err := raft.NewLogCache(512, log)
	if err != nil {
		return nil, err
	}
	snapshots, err := raft.NewFileSnapshotStore(a.Self.Dir, 1, os.Stderr)
	if err != nil {
		return nil, err
	}
	return raft.NewRaft(config, new(byteCount), cached, log, snapshots, transport)
}

// bootstrapHashicorp configures the voters, and makes this one start an election at once instead of
// after the first timeout.
func bootstrapHashicorp(ctx context.Context, a assignment, node *raft.Raft, transport raft.Transport) error {
	for _, m := range a.Voters[1:] {
		if err := (hashicorp{}).awaitStart(ctx, m); err != nil {
			return err
		}
	}
	var servers []raft.Server
	for _, m := range a.Voters {
		servers = append(servers, raft.Server{ID: raft.ServerID(m.Peer), Address: raft.ServerAddress(m.Peer)})
	}
	if err := node.BootstrapCluster(raft.Configuration{Servers: servers}).Error(); err != nil {
		return err
	}
	request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	return transport.TimeoutNow(servers[0].ID, servers[0].Address, request, &raft.TimeoutNowResponse{})
}

// byteCount is the cheapest state machine whose snapshot is as large as its values.
type byteCount struct{ bytes int64 }

func (c *byteCount) Apply(entry *raft.Log) any {
	c.bytes += int64(len(entry.Data))
	return nil
}

func (c *byteCount) Snapshot() (raft.FSMSnapshot, error) { return new(*c), nil }

func (c *byteCount) Restore(from io.ReadCloser) (err error) {
	c.bytes, err = io.Copy(io.Discard, from)
	return err
}

func (c *byteCount) Persist(sink raft.SnapshotSink) error {
	const chunkBytes = 1 << 20
	chunk := randomBytes(chunkBytes)
	for left := c.bytes; left > 0; left -= chunkBytes {
		if _, err := sink.Write(chunk[:min(left, chunkBytes)]); err != nil {
			return errors.Join(err, sink.Cancel())
		}
	}
	return sink.Close()
}

func (*byteCount) Release() {}
