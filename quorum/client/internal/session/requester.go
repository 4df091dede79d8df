package session

import (
	"context"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/dial"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/progress"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
)

// Requester sends the requests of one Log or Table to CLIENT listeners, and retries them.
type Requester struct {
	Monitor *progress.Monitor // all its requests report to it

	session *session
	slots   chan struct{}   // limits the requests in flight to the leader; each uses its own connection
	life    context.Context //nolint:containedctx // it is no caller's context, but ends with Close
	close   func()
}

// MaxInFlight is the number of a Requester's slots.
const MaxInFlight = 16

// NewRequester joins the session of the Requesters with an equal key, which must be comparable. With a
// nil key, it gets a session of its own. It does not connect yet. Call Close when done.
func NewRequester(settings dial.Settings, bootstrap []string, key any) *Requester {
	life, end := context.WithCancel(context.Background())
	q := &Requester{
		Monitor: &progress.Monitor{}, session: join(settings, bootstrap, key),
		slots: make(chan struct{}, MaxInFlight), life: life,
	}
	q.close = sync.OnceFunc(func() {
		end()
		q.session.leave(q)
	})
	return q
}

// Close interrupts the calls in progress, and leaves the session. It may be called more than once.
func (q *Requester) Close() { q.close() }

// Settings returns those of the session.
func (q *Requester) Settings() *dial.Settings { return &q.session.settings }

// Known returns the topology that the session knows, without a request. It may have no leader.
func (q *Requester) Known() Topology { return q.session.topology() }

// LearnLeader tells the session of the leader that a response other than Metadata names. The result
// has no leader if that node's address is unknown.
func (q *Requester) LearnLeader(node, epoch int32) Topology {
	return q.session.learnLeader(node, epoch)
}

// UntilClosed returns a context that also ends when the requester is closed, with the cause ErrClosed. Each call of a Table or
// Log that waits for a member begins with it.
func (q *Requester) UntilClosed(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	stop := context.AfterFunc(q.life, func() { cancel(failure.ErrClosed) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// acquire returns a connection whose requests report to the monitor. Close it, or release it to the session.
func (q *Requester) acquire(ctx context.Context, address string, p purpose) (*Conn, error) {
	k, err := q.session.acquire(ctx, address, p)
	if err != nil {
		return nil, err
	}
	k.monitored.assign(q.Monitor, p == forLeader)
	return k, nil
}

// TakeSlot waits until another request to the leader may be in flight. Call release afterwards.
func (q *Requester) TakeSlot(ctx context.Context) (release func(), err error) {
	q.Monitor.AddPending(1)
	select {
	case q.slots <- struct{}{}:
		return q.releaseSlot, nil
	case <-ctx.Done():
		defer q.Monitor.AddPending(-1)
		return nil, q.Interrupted(ctx, nil)
	}
}

func (q *Requester) releaseSlot() {
	<-q.slots
	q.Monitor.AddPending(-1)
}

// OnLeader calls f with a connection to the leader, and retries until it succeeds or fails
// permanently. The caller has a slot.
func (q *Requester) OnLeader(ctx context.Context, f func(*Conn, Topology) error) error {
	return q.Retry(ctx, func() error {
		t, err := q.session.leader(ctx)
		if err != nil {
			return err
		}
		acquire := func() (*Conn, error) { return q.acquire(ctx, t.Leader, forLeader) }
		err = q.withLiveConn(ctx, acquire, func(k *Conn) error {
			return k.during(ctx, func() error { return f(k, t) })
		})
		if err != nil && !failure.Permanent(err) {
			q.session.forget(t)
		}
		return err
	})
}

// Retry calls attempt until it succeeds or fails permanently, or the context ends.
func (q *Requester) Retry(ctx context.Context, attempt func() error) error {
	var last error
	for began := time.Now(); ; {
		if q.life.Err() != nil {
			return failure.ErrClosed
		}
		epoch := q.session.topology().Epoch
		err := attempt()
		if err == nil {
			q.session.succeeded()
			return nil
		}
		if failure.Permanent(err) {
			return err
		}
		if !failure.Expired(ctx) {
			last = err
		}
		if known := q.session.topology(); known.Leader != "" && known.Epoch > epoch {
			began = time.Now() // the wait for the old leader says nothing about the new one
		}
		if !sleep.For(ctx, sleep.Backoff(time.Since(began))) {
			return q.Interrupted(ctx, last)
		}
	}
}
