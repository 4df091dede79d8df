package transport

import (
	"context"
	"errors"
	"time"
)

// LeaderPool lends a fixed number of kept connections to the leader, each to one caller at a time.
// Callers get them in the order of their arrival.
type LeaderPool struct{ free chan *LeaderConn }

// NewLeaderPool returns a pool of that size. Each connection is opened at its first use.
func NewLeaderPool(peers *Peers, size int) *LeaderPool {
	p := &LeaderPool{free: make(chan *LeaderConn, size)}
	for range size {
		p.free <- &LeaderConn{Peers: peers}
	}
	return p
}

var errPoolBusy = errors.New("all connections to the leader are busy")

// Use waits for a connection, and then calls f with it. Each of the two steps gets the whole
// timeout, because a request that times out costs its connection.
func (p *LeaderPool) Use(ctx context.Context, timeout time.Duration, f func(context.Context, *LeaderConn) error) error {
	select {
	case conn := <-p.free:
		defer func() { p.free <- conn }()
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return f(ctx, conn)
	case <-time.After(timeout):
		return errPoolBusy
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close closes the connections. No call of Use may be running.
func (p *LeaderPool) Close() {
	for range cap(p.free) {
		(<-p.free).Close()
	}
}
