package server

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// proxy stands between the members like the proxies of a service mesh. It accepts every connection, and closes it if it cannot connect to
// the member.
type proxy struct {
	cluster *cluster

	mu       sync.Mutex
	conns    map[string][]net.Conn // by the address that was dialed
	rejected string                // the address whose connections are all closed
	closeLag time.Duration         // how long it takes to pass on that a dialer has closed its connection
}

func (p *proxy) dial(ctx context.Context, network, address string) (net.Conn, error) {
	l, err := p.cluster.net.Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	defer l.Close()
	outside, err := p.cluster.connect(ctx, network, l.Addr().String())
	if err != nil {
		return nil, err
	}
	inside, _ := l.Accept() // the connection is in its backlog
	member, err := p.cluster.connect(ctx, network, address)
	if err != nil {
		inside.Close()
		return outside, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns[address] = append(p.conns[address], inside)
	if address == p.rejected {
		inside.Close()
	}
	go forward(inside, member, 0)
	go forward(member, inside, p.closeLag)
	return outside, nil
}

func forward(to, from net.Conn, closeLag time.Duration) {
	_, _ = io.Copy(to, from) // it ends when either side closes
	time.Sleep(closeLag)
	to.Close()
}

// reject closes the open connections to an address, and all new ones until it is called with another address.
func (p *proxy) reject(address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rejected = address
	for _, c := range p.conns[address] {
		c.Close()
	}
}

func newProxiedCluster(t *testing.T, closeLag time.Duration) (*cluster, *proxy) {
	t.Helper()
	c := &cluster{t: t}
	p := &proxy{cluster: c, conns: map[string][]net.Conn{}, closeLag: closeLag}
	c.dial = p.dial
	c.form(3, 0)
	c.leader()
	time.Sleep(time.Second) // until the spare connections are open
	return c, p
}

// awaitSuccessor returns how long it takes until another member leads.
func (c *cluster) awaitSuccessor(old *testMember) time.Duration {
	c.t.Helper()
	began := time.Now()
	for ; time.Since(began) < 20*time.Second; time.Sleep(5 * time.Millisecond) {
		for _, m := range c.others(old) {
			if m.process.view.Load().Role == raft.Leader {
				return time.Since(began)
			}
		}
	}
	c.t.Fatalf("no member has succeeded member %d in 20 s", old.ID)
	return 0
}

func TestACrashBehindAProxyIsNoticedAtOnce(t *testing.T) {
	for _, closeLag := range []time.Duration{0, 50 * time.Millisecond} {
		t.Run(fmt.Sprint("the leader's own connections close after ", closeLag), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := newProxiedCluster(t, closeLag)
				leader := c.leader()
				c.killMember(leader)
				if took, want := c.awaitSuccessor(leader), closeLag+100*time.Millisecond; took > want {
					t.Errorf("the next leader was elected after %v, want at most %v", took, want)
				}
			})
		})
	}
}

// Both followers see what they would see at a connection limit, for a quarter of the fetch timeout.
func TestALivingLeaderThatClosesConnectionsStaysTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := newProxiedCluster(t, 0)
		leader := c.leader()
		epoch := c.status(leader).Epoch
		for range 5 {
			p.reject(leader.Listeners[config.Controller])
			time.Sleep(500 * time.Millisecond)
			p.reject("")
			time.Sleep(2070 * time.Millisecond)
		}
		if elections := c.status(c.leader()).Epoch - epoch; elections != 0 {
			t.Errorf("%d elections, want none", elections)
		}
	})
}
