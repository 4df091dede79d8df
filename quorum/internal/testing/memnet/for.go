package memnet

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/testport"
)

// Net is either an in-memory Network or the machine's real network.
type Net interface {
	Listen(ctx context.Context, network, address string) (net.Listener, error)
	Dial(ctx context.Context, network, address string) (net.Conn, error)
}

var networks sync.Map // maps each testing.TB to its *Network

// For returns the network of a test: its own Network if it runs in a testing/synctest bubble, and
// otherwise real sockets. Test helpers that use it work in both kinds of test. The first call must
// come from the test's goroutine.
func For(t testing.TB) Net {
	if n, ok := networks.Load(t); ok {
		return n.(*Network)
	}
	if !InBubble() {
		return sockets{}
	}
	n := New(time.Millisecond)
	networks.Store(t, n)
	t.Cleanup(func() {
		// Let the remaining timers of closed clients fire. The bubble's clock stops when the test ends, and their
		// goroutines would then never exit.
		time.Sleep(time.Minute)
		networks.Delete(t)
	})
	return n
}

// InBubble reports whether the caller runs in a testing/synctest bubble.
func InBubble() (ok bool) {
	defer func() { ok = recover() == nil }()
	synctest.Wait()
	return true
}

type sockets struct{}

func (sockets) Listen(ctx context.Context, network, address string) (net.Listener, error) {
	return testport.Listen(ctx, network, address)
}

func (sockets) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, address)
}
