package server

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// A stolen key cannot be used to vote, change the voters or fetch in another member's name.
func TestAStolenKeyCannotActAsAnotherMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := &cluster{t: t}, newIssuer(t)
		c.prepare = k.write
		var leadersAddress atomic.Pointer[string] // if set, one follower reaches the impostor at this address
		var impostor *impostor
		astray := func(ctx context.Context, network, address string) (net.Conn, error) {
			if at := leadersAddress.Load(); at != nil && *at == address {
				address = impostor.address
			}
			return c.connect(ctx, network, address)
		}
		c.form(3, 1)
		impostor = listenAs(c, k)
		leader := c.leader()
		client := c.client(c.withTLS(k.tls(identity.Name{})), login("append", "append"))
		c.append(client, keyed("a", "1"))
		before := c.status(leader)

		const epoch = 1000 // far above the quorum's
		other := newIssuer(t)
		foreign := identity.Name{Cluster: "another", Kind: identity.Voter, Node: 0}
		open := map[string]*kafkaConn{}
		for _, thief := range []struct {
			requester
			as []raft.NodeID // the node ids that it claims
		}{
			{requester{name: "the observer's key", tls: k.tls(k.member(1000))}, []raft.NodeID{0, 1, 2}},
			{requester{name: "the key of voter 1", tls: k.tls(k.member(1))}, []raft.NodeID{0, 2, 1000}},
			{requester{name: "a key of another authority", tls: insecure(other.tls(k.member(0)))}, []raft.NodeID{0, 1}},
			{requester{name: "a key of another cluster", tls: k.tlsOf(foreign)}, []raft.NodeID{0, 1}},
		} {
			for _, id := range thief.as {
				for _, key := range []int16{wire.Vote, wire.BeginQuorumEpoch, wire.EndQuorumEpoch, wire.Fetch, wire.FetchSnapshot, wire.UpdateRaftVoter, wire.AddRaftVoter, wire.RemoveRaftVoter} {
					request := sampleRequest(key, id)
					switch r := request.(type) {
					case *kmsg.VoteRequest:
						r.Topics[0].Partitions[0].CandidateEpoch, r.Topics[0].Partitions[0].LastOffsetEpoch, r.Topics[0].Partitions[0].LastOffset = epoch, epoch, 1<<40
					case *kmsg.BeginQuorumEpochRequest:
						r.Topics[0].Partitions[0].LeaderEpoch = epoch
					case *kmsg.EndQuorumEpochRequest:
						r.Topics[0].Partitions[0].LeaderEpoch = before.Epoch
					case *kmsg.AddRaftVoterRequest:
						r.ClusterID = nil
					case *kmsg.RemoveRaftVoterRequest:
						r.ClusterID = nil
					}
					for _, m := range []*testMember{leader, c.members[3]} {
						vouches := key == wire.UpdateRaftVoter && id == m.ID // any member may report the address at which it reached this one
						if got := thief.ask(c, open, m.Listeners[config.Controller], request); got != closed && !vouches {
							t.Errorf("%s: %s as node %d was %s by member %d", thief.name, kmsg.NameForKey(key), id, got, m.ID)
						}
					}
				}
			}
		}

		// An impostor with the observer's key listens at the leader's address.
		follower := c.others(leader)[0]
		c.stop(follower)
		leadersAddress.Store(new(leader.Listeners[config.Controller]))
		follower.dial = astray
		c.start(follower)
		c.await("the follower to identify the listener", func() bool { return len(follower.logs.with("TLS handshake with a member failed")) > 0 })
		if n := impostor.received.Load(); n > 0 {
			t.Errorf("the impostor received %d bytes", n)
		}
		leadersAddress.Store(nil)
		c.append(client, keyed("b", "2"))
		c.leader()
		after := c.status(leader)
		same := func(a, b status.Replica) bool { return a.NodeID == b.NodeID && a.DirectoryID == b.DirectoryID }
		if after == nil || after.Epoch >= epoch || !slices.EqualFunc(before.Voters, after.Voters, same) {
			t.Errorf("the quorum has moved from\n%+v to\n%+v", before, after)
		}
	})
}

// The operator's bootstrap name also resolves to observers. With a stolen observer key, responses
// could name a false leader, deliver forged records, or tell a starting voter that its disk is a
// clone.
func TestMembersDoNotBootstrapFromAnObserver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 3, 1)
		c.leader()
		for _, m := range c.members {
			c.killMember(m)
		}
		for _, m := range []*testMember{c.members[0], c.members[3]} {
			impostor := listenAs(c, k)
			m.Bootstrap = []string{impostor.address}
			c.start(m)
			c.await("some connections to the bootstrap server", func() bool { return impostor.connections.Load() >= 3 })
			if n := impostor.received.Load(); n > 0 {
				t.Fatalf("member %d sent the impostor %d bytes", m.ID, n)
			}
			c.await("the member to say why", func() bool { return len(m.logs.with("a voter was expected")) > 0 })
			c.killMember(m)
		}
	})
}

// impostor listens with the key of observer 1000.
type impostor struct {
	address     string
	received    atomic.Int64 // bytes after a handshake
	connections atomic.Int64 // connections that have ended
}

func listenAs(c *cluster, k *issuer) *impostor {
	t := c.t
	t.Helper()
	own, err := tls.X509KeyPair(k.signed(k.member(1000)))
	if err != nil {
		t.Fatal(err)
	}
	l := tls.NewListener(c.mustListen("127.0.0.1:0"), &tls.Config{Certificates: []tls.Certificate{own}, MinVersion: tls.VersionTLS13, ClientAuth: tls.RequestClientCert})
	i, ended := &impostor{address: l.Addr().String()}, make(chan struct{})
	go func() {
		defer close(ended)
		for {
			conn, err := l.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil {
				continue
			}
			_ = conn.SetDeadline(time.Now().Add(time.Second))
			n, _ := io.Copy(io.Discard, conn)
			i.received.Add(n)
			i.connections.Add(1)
			_ = conn.Close()
		}
	}()
	t.Cleanup(func() { _ = l.Close(); <-ended })
	return i
}
