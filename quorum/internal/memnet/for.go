package memnet

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testport"
)

// Net is either an in-memory Network or the machine's real network.
type Net interface {
	Listen(ctx context.Context, network, address string) (net.Listener, error)
	Dial(ctx context.Context, network, address string) (net.Conn, error)
}

var networks sync.Map // testing.TB to *Network

// For returns the network of a test: its own Network if it runs in a bubble, and otherwise real sockets. Test helpers that use it
// work in both kinds of test. The first call must come from the test's goroutine.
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
		time.Sleep(time.Minute) // the clock stops when the test ends, and closed clients may still wait for a timer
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
