package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// requester sends requests to CLIENT listeners directly, without the Kafka client franz-go. It is for
// operations that must control what franz-go hides or decides by itself: the position of a reader, the
// boundaries of a batch, and which leader receives a retry.
type requester struct {
	client  Client
	monitor *monitor
	slots   chan struct{} // limits the requests in flight to the leader; each uses its own connection

	mu        sync.Mutex
	idle      []idleConn
	producers []producer // idle producers, for later writes to reuse
	closed    bool

	lookup       *lookup // the running search for the leader, or nil
	lookupEnded  time.Time
	failingSince time.Time // when the first lookup since the last successful request began; zero: there was none
}

// idleConn is a connection to the leader that is not in use. The timer closes it.
type idleConn struct {
	*conn
	timer *time.Timer
}

const (
	maxInFlight = 16
	// keepIdleFor is how long an idle connection to the leader stays open. It is short because most tables
	// only read, and a member accepts a limited number of connections.
	keepIdleFor = 10 * time.Second
)

func (c *Client) newRequester(bootstrap []string) *requester {
	q := &requester{client: *c, monitor: &monitor{}, slots: make(chan struct{}, maxInFlight)}
	q.monitor.failover.bootstrap, q.monitor.failover.probe = withPeersService(bootstrap), q.probe
	return q
}

// dialForKgo opens a connection for franz-go.
func (q *requester) dialForKgo(ctx context.Context, _, address string) (net.Conn, error) {
	c, err := q.monitor.dial(ctx, address, q.client.connect)
	if err != nil {
		return nil, err
	}
	return newKgoConn(c), nil
}

// dialMonitored opens a connection whose requests report to the monitor.
func (q *requester) dialMonitored(ctx context.Context, address string) (*conn, error) {
	c, err := q.monitor.dial(ctx, address, q.client.connect)
	if err != nil {
		return nil, err
	}
	k := newConn(c, address)
	k.monitored = c
	return k, nil
}

func (q *requester) dial(ctx context.Context, address string) (*conn, error) {
	c, err := q.client.connect(ctx, address)
	if err != nil {
		return nil, err
	}
	return newConn(c, address), nil
}

// connect opens an authenticated connection. It also fetches the topology, so that the connection's cluster id is known.
func (q *requester) connect(ctx context.Context, dial func(context.Context, string) (*conn, error), address string) (*conn, topology, error) {
	k, err := dial(ctx, address)
	if err != nil {
		return nil, topology{}, withAddress(address, err)
	}
	k.timeout = q.client.timeout()
	var t topology
	err = k.during(ctx, func() (err error) {
		if err = q.client.handshake(ctx, k); err != nil {
			return err
		}
		if _, ok := k.versions.Of(wire.Metadata); !ok {
			return errNotClientListener
		}
		if err = q.client.authenticate(ctx, k); err == nil {
			t, err = q.metadata(k)
		}
		return err
	})
	if err != nil {
		_ = k.Close()
		return nil, topology{}, err
	}
	k.cluster, k.epoch = t.cluster, t.epoch
	k.topic = t.topic
	return k, t, nil
}

var errNotClientListener = errors.New("is a CONTROLLER listener: use the CLIENT address of a member")

// metadata asks for all topics, because a quorum has only one.
func (q *requester) metadata(k *conn) (topology, error) {
	resp := kmsg.NewPtrMetadataResponse()
	if err := k.request(kmsg.NewPtrMetadataRequest(), 7, resp); err != nil {
		return topology{}, err
	}
	if len(resp.Topics) != 1 {
		return topology{}, errNoPartition
	}
	t := topologyOf(resp)
	if want := q.client.Topic; want != "" && want != t.topic {
		return topology{}, &Error{Code: raft.UnknownTopicOrPartition, Message: fmt.Sprintf("the quorum's topic is %s, not %s", t.topic, want)}
	}
	return t, checkFor(readingRoles, resp.Topics[0].ErrorCode, nil)
}

var errNoPartition = errors.New("the response is not for exactly one partition")

// acquire returns an idle connection to the address, or a new one.
func (q *requester) acquire(ctx context.Context, address string) (*conn, error) {
	q.mu.Lock()
	for i, idle := range slices.Backward(q.idle) {
		if idle.address == address && idle.timer.Stop() {
			q.idle = slices.Delete(q.idle, i, i+1)
			q.mu.Unlock()
			return idle.conn, nil
		}
	}
	q.mu.Unlock()
	k, _, err := q.connect(ctx, q.dialMonitored, address)
	return k, err
}

// release keeps a working connection to the leader for a while, and closes any other.
func (q *requester) release(k *conn) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed || k.broken || k.address != q.monitor.failover.topology().leader {
		_ = k.Close()
		return
	}
	q.idle = append(q.idle, idleConn{k, time.AfterFunc(keepIdleFor, func() { q.closeIdle(func(c *conn) bool { return c == k }) })})
}

func (q *requester) closeIdle(matches func(*conn) bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.idle = slices.DeleteFunc(q.idle, func(idle idleConn) bool {
		if !matches(idle.conn) {
			return false
		}
		idle.timer.Stop()
		_ = idle.Close()
		return true
	})
}

func (q *requester) close() {
	q.mu.Lock()
	q.closed = true
	if q.lookup != nil {
		q.lookup.cancel()
	}
	q.mu.Unlock()
	q.closeIdle(func(*conn) bool { return true })
}

// onLeader calls f with a connection to the leader, and retries until it succeeds or fails permanently.
func (q *requester) onLeader(ctx context.Context, f func(*conn, topology) error) error {
	q.monitor.addPending(1)
	defer q.monitor.addPending(-1)
	select {
	case q.slots <- struct{}{}:
		defer func() { <-q.slots }()
	case <-ctx.Done():
		return q.interrupted(ctx, nil)
	}
	return q.retry(ctx, func() error {
		t, err := q.leader(ctx)
		if err != nil {
			return err
		}
		k, err := q.acquire(ctx, t.leader)
		if err == nil {
			err = k.during(ctx, func() error { return f(k, t) })
			if k.broken { // the other connections to that member are probably broken too
				q.closeIdle(func(c *conn) bool { return c.address == k.address })
			}
			q.release(k) // from here on, another goroutine may use k
		}
		if err != nil && !permanent(err) {
			q.monitor.failover.forget(t)
		}
		return err
	})
}

// retry calls attempt until it succeeds or fails permanently, or the context ends.
func (q *requester) retry(ctx context.Context, attempt func() error) error {
	var last error
	for began := time.Now(); ; {
		q.mu.Lock()
		closed := q.closed
		q.mu.Unlock()
		if closed {
			return ErrClosed
		}
		err := attempt()
		if err == nil {
			q.resetLookups()
			return nil
		}
		if permanent(err) {
			return err
		}
		if !expired(ctx) {
			last = err
		}
		if !sleep.For(ctx, backoff(began)) {
			return q.interrupted(ctx, last)
		}
	}
}

// backoff returns the pause before the next attempt, given the time of the first. The pause starts
// short, so that the client resumes quickly after an election. It grows during an outage, when all
// clients are retrying.
func backoff(began time.Time) time.Duration {
	d := min(max(time.Since(began)/8, 10*time.Millisecond), time.Second)
	return d/2 + rand.N(d/2)
}

// ErrNoLeader is part of the error of a call that timed out because the members know no leader, or name one that cannot be
// reached. Reads are still possible with TableOptions.AllowStale or ReadOptions.AllowStale.
var ErrNoLeader = errors.New("the quorum has no leader that can be reached")

// interrupted is the error for a context that has ended, with the best explanation available.
func (q *requester) interrupted(ctx context.Context, last error) error {
	err := ctx.Err()
	if silence, ok := errors.AsType[*SilenceError](context.Cause(ctx)); ok {
		err = silence
	} else if errors.Is(err, context.Canceled) {
		return err
	}
	why := cmp.Or(q.monitor.lastError(), last)
	if q.monitor.lacksLeader() {
		err = fmt.Errorf("%w: %w", err, ErrNoLeader)
	} else if _, rejected := errors.AsType[*Error](why); rejected {
		return fmt.Errorf("%w; gave up: %w", why, err) // the member's reason matters more than the timeout
	}
	if why != nil {
		return fmt.Errorf("%w: %w", err, why)
	}
	return err
}

// permanent reports whether a retry cannot help.
func permanent(err error) bool {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code == raft.UnknownTopicOrPartition || !kerr.IsRetriable(kerr.ErrorForCode(int16(e.Code)))
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return true
	}
	return slices.ContainsFunc([]error{errWantsTLS, errNotClientListener, ErrNoConditions, ErrLogChanged, errUnreadable, errNotKeyed},
		func(target error) bool { return errors.Is(err, target) })
}

// logOffset is an offset, together with the cluster id and leader epoch in which it is known to be part of
// the log. The offset alone is ambiguous: after a recovery or restore, it may name another record.
type logOffset struct {
	cluster string
	epoch   int32
	offset  int64
}

// end returns the offset after the last committed record. The leader proves that it still leads before it responds.
func (q *requester) end(ctx context.Context) (logOffset, error) {
	var end logOffset
	err := q.onLeader(ctx, func(k *conn, _ topology) error {
		resp := kmsg.NewPtrListOffsetsResponse()
		if err := k.request(latestOffsetRequest(k.topic), 4, resp); err != nil {
			return err
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return errNoPartition
		}
		got := resp.Topics[0].Partitions[0]
		end = logOffset{k.cluster, got.LeaderEpoch, got.Offset}
		return checkFor(readingRoles, got.ErrorCode, nil)
	})
	return end, err
}

func latestOffsetRequest(topic string) *kmsg.ListOffsetsRequest {
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp = wire.TimestampLatest
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	return req
}
