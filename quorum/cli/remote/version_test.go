package remote

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/version"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// startUnsupportedMember starts a member that does not tell its node ID, and names old:9092 as the leader.
func startUnsupportedMember(t *testing.T, q *memquorum.Quorum, address string) {
	t.Helper()
	listener, err := q.Net.Listen(t.Context(), "tcp", address)
	noError(t, err)

	codec := &wire.Codec{Serves: wire.Clients, ClusterID: "old", Topic: "__cluster_metadata", TopicID: raft.UUID{15: 1}}
	server := &transport.Server{Limits: transport.DefaultLimits(), Handle: func(in *transport.Inbound) error {
		r, err := codec.Decode(in.Frame)
		if err != nil {
			return err
		}
		switch r.Body.(type) {
		case nil:
			in.Reply(r.Answer)
		case *wire.MetadataRequest:
			time.Sleep(10 * time.Millisecond)
			metadata := &wire.MetadataResponse{Brokers: []wire.Node{{Host: "old", Port: 9092}}, InSync: []raft.NodeID{0}, Epoch: 1}
			in.Reply(codec.Encode(r, metadata, wire.Extra{}))
		default:
			t.Errorf("the client has sent %v", r.Header)
			return errors.ErrUnsupported
		}
		return nil
	}}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Close)
}

func TestAnUnsupportedMemberIsRefusedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const says = "is not a member of version " + version.Oldest + " or later"
		q := memquorum.New(t, memquorum.Options{Voters: 1})
		addresses := []string{"old:9092", "old:9192", "old:9292", "old:9392", "old:9492"}
		q.Net.AddHost("old")
		for _, address := range addresses {
			startUnsupportedMember(t, q, address)
		}
		began := time.Now()

		for _, command := range everyClientCommand(t) {
			wantRun(t, q, 1, says, append(command, "--bootstrap="+strings.Join(addresses, ","))...)
		}

		c := &client.Client{Dial: q.Net.Dial, Bootstrap: addresses}
		_, opened := c.OpenTable(t.Context(), nil, client.TableOptions{KeepTrying: true})
		log, err := c.OpenLog(nil, client.FromEarliest)
		noError(t, err)
		defer log.Close()
		_, appended := log.Append(t.Context(), []byte("k"), nil)
		for _, err := range []error{opened, appended} {
			if err == nil || !strings.Contains(err.Error(), says) {
				t.Errorf("got %v, want %q", err, says)
			}
		}

		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("all calls together took %v", took)
		}
	})
}
