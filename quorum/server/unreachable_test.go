package server

import (
	"context"
	"fmt"
	"io"
	"math/bits"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// PR-25: the leader hangs without closing its connections, and a new process takes its name at another
// address. One of the other voters is down, so the remaining one must give up on the old address and
// resolve the name again. The quorum is back within six seconds.
func TestReplacedLeaderAtAnotherAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var moved atomic.Bool
		var asked atomic.Int32 // lookups of the name after the move
		c := &cluster{t: t}
		old := &hungHost{cluster: c}
		c.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			switch {
			case address != c.members[0].Listeners[config.Controller]:
			case moved.Load():
				asked.Add(1)
			default:
				return old.dial(ctx, network, address)
			}
			return c.connect(ctx, network, address)
		}
		t.Cleanup(old.close)
		c.form(3, 0)
		leader := c.members[0]
		leader.dial = old.dial
		c.killMember(leader) // restarted so that its outgoing connections hang too
		c.start(leader)
		c.lead(leader)
		c.killMember(c.members[2])
		client := c.client()
		c.append(client, keyed("k", "before"))
		before := c.status(leader)

		began := time.Now()
		old.hangs.Store(true)
		c.killMember(leader)
		leader.dial = nil
		moved.Store(true)
		c.start(leader)
		after := c.status(c.leader())
		c.append(client, keyed("k", "after"))
		took := time.Since(began)
		t.Logf("whole again after %v, epoch %d to %d, the name was looked up %d times", took, before.Epoch, after.Epoch, asked.Load())
		if asked.Load() == 0 {
			t.Error("no member resolved the name again")
		}
		c.await("the Fetch of the other voter to be given up", func() bool { return old.left.Load() > 0 })
		if took >= 6*time.Second {
			t.Errorf("the quorum was back after %v, want less than 6 s", took)
		}
	})
}

// hungHost is a proxy that can hang. From then on it forwards neither data nor the end of a
// connection.
type hungHost struct {
	cluster *cluster
	hangs   atomic.Bool
	left    atomic.Int32 // connections that were closed by a peer since it hangs
	mu      sync.Mutex
	conns   []net.Conn
	copies  sync.WaitGroup
}

func (h *hungHost) dial(ctx context.Context, network, address string) (net.Conn, error) {
	l, err := h.cluster.net.Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	defer l.Close()
	outside, err := h.cluster.connect(ctx, network, l.Addr().String())
	if err != nil {
		return nil, err
	}
	inside, err := l.Accept()
	if err == nil && !h.hangs.Load() {
		var host net.Conn
		if host, err = h.cluster.connect(ctx, network, address); err == nil {
			h.keep(host)
			h.copies.Go(func() { h.pass(inside, host) })
			h.copies.Go(func() { h.pass(host, inside) })
		}
	}
	if err != nil {
		outside.Close()
		return nil, err
	}
	h.keep(inside)
	return outside, nil
}

func (h *hungHost) keep(c net.Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.conns = append(h.conns, c)
}

// pass copies until the host hangs. After that it discards what it reads, to detect the end of the
// connection.
func (h *hungHost) pass(to, from net.Conn) {
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		hangs := h.hangs.Load()
		switch {
		case err == nil && !hangs:
			_, _ = to.Write(buf[:n]) // the other direction's Read reports errors
		case err != nil && !hangs:
			to.Close()
			return
		case err != nil:
			h.left.Add(1)
			return
		}
	}
}

func (h *hungHost) close() {
	h.mu.Lock()
	for _, c := range h.conns {
		c.Close()
	}
	h.mu.Unlock()
	h.copies.Wait()
}

// PR-24: a voter that accepts connections and reads nothing does not slow down the others.
func TestSilentPeerDoesNotBlockTheQuorum(t *testing.T) {
	need.Long(t)
	synctest.Test(t, func(t *testing.T) {
		memory := memnet.For(t).(*memnet.Network)
		hole, err := memory.Listen(t.Context(), "tcp", "127.0.0.1:0") // its connections stay in its backlog
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { hole.Close() })
		var swallowed atomic.Int32
		var silent atomic.Pointer[string] // address
		c := &cluster{t: t, dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			if s := silent.Load(); s != nil && *s == address {
				address = hole.Addr().String()
				swallowed.Add(1)
			}
			return memory.Dial(ctx, network, address)
		}}
		// A member that waited for the silent voter would stall for this long.
		const timeout = 4 * time.Second
		c.form(3, 0, fmt.Sprintf("controller.quorum.request.timeout.ms=%d", timeout.Milliseconds()),
			fmt.Sprintf("controller.quorum.fetch.timeout.ms=%d", timeout.Milliseconds()))
		leader := c.leader()
		before := c.status(leader)
		m := c.others(leader)[0]
		silent.Store(new(m.Listeners[config.Controller]))
		c.killMember(m)
		l := c.load(2)
		c.awaitProgress()
		for until := time.Now().Add(2 * timeout); time.Now().Before(until); { // longer than any timeout, check-quorum's too
			c.awaitProgress()
		}
		gap := l.end()
		if s := c.status(leader); s.Role != "Leader" || s.Epoch != before.Epoch {
			t.Errorf("%s of epoch %d, was Leader of %d", s.Role, s.Epoch, before.Epoch)
		}
		if swallowed.Load() == 0 {
			t.Error("no member dialed the silent voter, so the test is void")
		}
		if gap > timeout/2 {
			t.Errorf("longest gap without an acknowledged append is %v: a member waited for the silent voter", gap)
		}
	})
}

// DNS comes up late, as when a whole cluster boots: first the names do not exist, then the server
// fails. No member exits or reports ready, and the quorum forms once the names resolve.
func TestQuorumFormsWhenDNSComesLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const absent, ill, there = 0, 1, 2
		var names, asked atomic.Int32
		c := &cluster{t: t}
		c.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			asked.Add(1)
			switch names.Load() {
			case absent:
				return nil, &net.OpError{Op: "dial", Net: network, Err: &net.DNSError{Err: "no such host", Name: address, IsNotFound: true}}
			case ill:
				return nil, &net.OpError{Op: "dial", Net: network, Err: &net.DNSError{Err: "server misbehaving", Name: address, IsTemporary: true}}
			}
			return c.connect(ctx, network, address)
		}
		c.form(3, 1)
		for _, state := range []int32{absent, ill} {
			names.Store(state)
			already := asked.Load()
			c.await("members to go on asking", func() bool { return asked.Load() > already+40 })
			for _, m := range c.members {
				if code, why := m.Get("/readyz"); code != http.StatusServiceUnavailable {
					t.Errorf("member %d: /readyz answers %d %q without names, want 503", m.ID, code, why)
				}
				select {
				case <-m.Exited:
					t.Fatalf("member %d ended: %v", m.ID, m.Err)
				default:
				}
			}
		}

		names.Store(there)
		began := time.Now()
		c.leader()
		c.await("every member to be ready", func() bool {
			for _, m := range c.members {
				if code, _ := m.Get("/readyz"); code != http.StatusOK {
					return false
				}
			}
			return true
		})
		t.Logf("ready %s after the names came", time.Since(began))
	})
}

const (
	cannotReach  = "Could not reach a peer"
	reachedAgain = "Reached a peer again"
)

func TestAMemberWithoutALeaderSaysWhyItCannotReachAPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var repaired atomic.Bool
		var dials atomic.Int32
		c := &cluster{t: t}
		c.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			if repaired.Load() {
				return c.connect(ctx, network, address)
			}
			return nil, fmt.Errorf("read udp 10.0.0.1:%d->10.96.0.10:53: i/o timeout", 30000+dials.Add(1))
		}
		const want = "read udp 10.96.0.10:53: i/o timeout"
		c.form(3, 1)
		time.Sleep(90 * time.Second)
		voter, observer := c.members[0], c.members[3]
		for _, peer := range c.members[1:3] {
			line := fmt.Sprintf("level=WARN msg=%q voter=%d peer=%s err=%q", cannotReach, peer.ID, peer.Listeners[config.Controller], want)
			if got := voter.logs.with(line); len(got) != 2 {
				t.Errorf("in 90 s the voter logged %q, want two lines with %s", voter.logs.with(cannotReach), line)
			}
		}
		address := c.members[1].Listeners[config.Controller]
		if _, why := voter.Get("/readyz"); !strings.Contains(why, "no leader is known; cannot reach voter 1 at "+address+": "+want) {
			t.Errorf("the voter's /readyz says %q, want voter 1 and the error", why)
		}
		if got := c.status(voter).Unreachable; got == nil || *got != (status.UnreachablePeer{NodeID: 1, Address: address, Message: want}) {
			t.Errorf("the voter's status has %+v, want voter 1 and the error", got)
		}
		if _, why := observer.Get("/readyz"); !strings.Contains(why, "cannot reach the bootstrap server") || !strings.Contains(why, want) {
			t.Errorf("the observer's /readyz says %q, want a bootstrap server and the error", why)
		}
		if got := observer.logs.with(cannotReach); len(got) == 0 || len(got) > 6 {
			t.Errorf("in 90 s the observer logged %q, want at most two lines for each bootstrap server", got)
		}

		repaired.Store(true)
		c.leader()
		time.Sleep(2 * time.Minute)
		if failed, reached := voter.logs.with(cannotReach), voter.logs.with(reachedAgain); len(failed) != 4 || len(reached) != 2 {
			t.Errorf("after the repair the voter has logged %q and %q, want no further failure and one line for each peer", failed, reached)
		}
		if s := c.status(voter); s.Unreachable != nil || s.Reason != "" {
			t.Errorf("with a leader the status has %+v and the reason %q, want neither", s.Unreachable, s.Reason)
		}
	})
}

func TestAnUnreachablePeerKeepsItsErrorWhileThatRecurs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dials atomic.Int32
		var changed atomic.Bool
		c := &cluster{t: t, dial: func(context.Context, string, string) (net.Conn, error) {
			if changed.Load() {
				return nil, io.EOF
			}
			return nil, fmt.Errorf("error %d", bits.OnesCount32(uint32(dials.Add(1)))%2) // has no period that a member could follow
		}}
		c.form(3, 0)
		time.Sleep(time.Second)
		first := c.status(c.members[0]).Unreachable.Message
		for range 30 {
			time.Sleep(time.Second)
			if got := c.status(c.members[0]).Unreachable.Message; got != first {
				t.Fatalf("the error changed from %q to %q", first, got)
			}
		}
		changed.Store(true)
		time.Sleep(12 * time.Second)
		if got := c.status(c.members[0]).Unreachable.Message; !strings.Contains(got, "closed the connection") {
			t.Errorf("the error is %q, want the new one", got)
		}
	})
}

func TestARollingUpdateLogsNoWarningAboutPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		leader := c.leader()
		for _, m := range append(c.others(leader), leader) {
			c.stop(m)
			time.Sleep(70 * time.Second) // its image is pulled
			c.start(m)
			c.leader()
			time.Sleep(time.Second)
		}
		for _, m := range c.members {
			if got := m.logs.with(fmt.Sprintf("level=WARN msg=%q", cannotReach)); len(got) > 0 {
				t.Errorf("member %d logged %q", m.ID, got)
			}
		}
		if failed, reached := leader.logs.with(cannotReach), leader.logs.with(reachedAgain); len(failed) != 4 || len(reached) != 2 {
			t.Errorf("the leader logged %q and %q, want two failures and one success for each follower", failed, reached)
		}
	})
}
