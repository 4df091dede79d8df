package transport

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// LeaderConn keeps a connection to the leader for requests that do not come from the Raft core. They cannot share the core's
// connection, where a Fetch waits for records and must be the only request in flight. It is safe for concurrent use.
type LeaderConn struct {
	Peers *Peers // provides the settings

	idle atomic.Pointer[epochConn]
}

// epochConn is a connection to the leader of one epoch. A leader that restarts, maybe with another release, gets a new epoch.
type epochConn struct {
	*checkedConn
	epoch raft.Epoch
}

// RoundTrip sends the frame that request returns, and returns the response frame without its length prefix. It connects first if
// necessary. It waits for a slow leader until the context ends, but fails early if the leader's machine does not respond.
func (c *LeaderConn) RoundTrip(
	ctx context.Context, to raft.Destination, epoch raft.Epoch, request func(wire.Versions) ([]byte, error),
) ([]byte, error) {
	ctx, stop := c.whileMachineResponds(ctx, to)
	defer stop()
	kept := c.idle.Swap(nil)
	if kept != nil && (kept.to != to || kept.epoch != epoch || kept.generation != c.Peers.renewed.Load()) {
		kept.abandon()
		kept = nil
	}
	if kept != nil {
		frame, err := request(kept.versions)
		if err != nil {
			c.keep(kept)
			return nil, err
		}
		if response, err := c.exchange(ctx, kept, frame); err == nil || ctx.Err() != nil {
			return response, err
		}
		// The leader may have closed the connection because it was idle, so try a new one.
	}
	dialed, err := c.Peers.open(ctx, to)
	if err != nil {
		return nil, err
	}
	fresh := &epochConn{checkedConn: dialed, epoch: epoch}
	frame, err := request(fresh.versions)
	if err != nil {
		c.keep(fresh) // so that the next request fails without a handshake
		return nil, err
	}
	return c.exchange(ctx, fresh, frame)
}

// Close closes the connection. No RoundTrip may be running.
func (c *LeaderConn) Close() { c.keep(nil) }

// machineCheckAfter is the wait for a response before one TCP handshake checks the leader's machine, and also the time for that
// handshake. Together they end before the voters have replaced a dead machine, of which an observer learns only much later. A
// wrong result costs no election, so one handshake is enough.
const machineCheckAfter = 400 * time.Millisecond

// whileMachineResponds returns a context that also ends if the check of the machine fails. Call stop when the response has arrived.
func (c *LeaderConn) whileMachineResponds(ctx context.Context, to raft.Destination) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var check sync.WaitGroup
	check.Add(1)
	timer := time.AfterFunc(machineCheckAfter, func() {
		defer check.Done()
		limited, done := context.WithTimeout(context.WithValue(ctx, handshakeOnlyKey{}, true), machineCheckAfter)
		defer done()
		if !c.Peers.machineResponds(limited, hostPort(to)) {
			cancel()
		}
	})
	return ctx, func() {
		cancel()
		if !timer.Stop() {
			check.Wait()
		}
	}
}

// exchange keeps the connection after a response, and otherwise closes it.
func (c *LeaderConn) exchange(ctx context.Context, k *epochConn, frame []byte) (response []byte, err error) {
	stop := context.AfterFunc(ctx, k.abandon)
	if _, err = k.net.Write(frame); err == nil {
		response, err = ReadFrame(k.in)
	}
	if isOpen := stop(); err != nil || !isOpen {
		k.abandon()
		return response, err
	}
	c.keep(k)
	return response, nil
}

func (c *LeaderConn) keep(k *epochConn) {
	if other := c.idle.Swap(k); other != nil {
		other.abandon()
	}
}
