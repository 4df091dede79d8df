package client

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// A load and a Sync need the end of the log, which only the leader knows. A Table asks the member where it reads, which relays the
// request, so that a fleet needs no connections to the leader (ADR 50). Whenever that fails, the Table asks the leader itself.

// endForSync returns the end of the log.
func (t *Table) endForSync(ctx context.Context) (logOffset, error) {
	t.requester.monitor.addPending(1) // one idle timeout covers both attempts
	defer t.requester.monitor.addPending(-1)
	t.reader.lastSync.Store(new(time.Now()))
	if end, ok := t.endAtOwnMember(ctx); ok {
		return end, nil
	}

	var end logOffset
	err := t.requester.onLeader(ctx, func(k *conn, _ topology) (err error) {
		t.requester.session.called(k.member)
		end, err = confirmedEnd(k)
		return err
	})
	return end, err
}

// endAtOwnMember uses a second connection to the table's member, because a Fetch waits on the first.
func (t *Table) endAtOwnMember(ctx context.Context) (end logOffset, ok bool) {
	q, state := t.requester, t.state.Load()
	address := q.session.relayFor(t.reader, state.position.logOffset)
	if address == "" || t.reader.prefersLeader() || t.untilSilent() <= 0 {
		return logOffset{}, false
	}
	// The member may wait long for a slow leader. The table's fetches show meanwhile whether the member itself is alive.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer cancel()
		for t.untilSilent() > 0 && sleep.For(ctx, t.untilSilent()) {
		}
	}()

	acquire := func() (*conn, error) { return q.acquireInTime(ctx, address) }
	err := q.withLiveConn(ctx, acquire, func(k *conn) error {
		q.session.called(k.member)
		end, ok = q.relayedEnd(ctx, k)
		return nil
	})
	return end, ok && err == nil
}

// untilSilent returns the time until the response to the table's Fetch is overdue.
func (t *Table) untilSilent() time.Duration {
	return time.Until(t.state.Load().lastContact.Add(2 * fetchWait))
}

// seekStart moves a Table's reader to the start of the log, and returns the end. If possible, the reader loads at the member that has
// told it.
func (r *reader) seekStart(ctx context.Context) (logOffset, error) {
	if err := r.finishFetch(ctx); err != nil {
		return logOffset{}, err
	}

	r.seek(0)
	if r.conn == nil && !r.served {
		if err := r.settleAtFirstMember(ctx); err != nil {
			return logOffset{}, err
		}
	}
	session := r.requester.session
	if r.state.hasMember() && r.conn.first.relays && !r.isAtLeader() && !r.prefersLeader() {
		if end, ok := r.requester.relayedEnd(ctx, r.conn); ok {
			r.position.cluster = end.cluster
			r.confirmEpoch()
			r.named = session.topologyIn(end)
			return end, nil
		}
		r.release()
	}
	return r.requester.end(ctx)
}

// settleAtFirstMember gives a new reader the connection on which the session has found the leader, or one to the member where
// another Table reads. It does nothing if that member leads, does not relay, or cannot be reached or identified.
func (r *reader) settleAtFirstMember(ctx context.Context) error {
	q := r.requester
	err := q.retry(ctx, func() error {
		_, err := q.leader(ctx)
		return err
	})
	address := q.session.firstMember()
	if err != nil || address == "" {
		return err
	}
	if k, err := q.acquireInTime(ctx, address); err == nil {
		if !k.first.relays || q.session.ledLast(k.member) {
			q.session.release(k)
			return nil
		}
		r.use(k)
		r.enter(atFirstMember)
	}
	return nil
}

// acquireInTime returns a connection to a member that the caller can do without. The handshake goes on if it takes too long.
func (q *requester) acquireInTime(ctx context.Context, address string) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, q.session.client.timeout())
	defer cancel()
	return q.acquire(ctx, address, forMove)
}

// relayedEnd asks a member for the leader's end of the log, and reports whether it has got it.
func (q *requester) relayedEnd(ctx context.Context, k *conn) (logOffset, bool) {
	const firstWithTags = 6
	known := q.session.topology()
	req, resp := latestOffsetRequest(k.topic), kmsg.NewPtrListOffsetsResponse()
	wire.MarkRelayed(req)
	k.monitored.assign(q.monitor, false)
	err := k.during(ctx, func() error { return k.requestBetween(req, firstWithTags, req.MaxVersion(), wire.MaxRelayWait, resp) })
	if err != nil || k.broken || k.cluster != known.cluster || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return logOffset{}, false
	}
	got := resp.Topics[0].Partitions[0]
	if raft.ErrorCode(got.ErrorCode) == raft.NotLeaderOrFollower {
		q.session.forget(known) // the member has lost the leader, so a lookup is faster than a dial that may get no response
	}
	return logOffset{cluster: k.cluster, epoch: got.LeaderEpoch, offset: got.Offset}, got.ErrorCode == 0
}

// relayFor returns the address at which a Table reads, or "" if the Table had better ask the leader.
func (s *session) relayFor(r *reader, position logOffset) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	address := s.readers[r]
	missedElection := position.cluster != s.known.cluster || position.epoch < s.known.epoch
	keepsLeaderConnection := time.Now().Before(s.writes.steadyUntil)
	if !s.mayRelay(address) || missedElection || keepsLeaderConnection {
		return ""
	}
	return address
}

// firstMember returns the address at which a new Table should begin, or "" if that is the leader's.
func (s *session) firstMember() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	address := s.informant
	for _, address = range s.readers {
		break
	}
	if !s.mayRelay(address) {
		return ""
	}
	return address
}

// mayRelay reports whether an address is worth a connection for a relayed request. The caller holds mu.
func (s *session) mayRelay(address string) bool {
	m := s.members[address]
	return m != nil && m.relays && address != s.lastLeader
}

// topologyIn returns the topology in the epoch of an end of the log. Its leader is the last known one, which may be outdated.
func (s *session) topologyIn(end logOffset) topology {
	s.mu.Lock()
	defer s.mu.Unlock()
	return topology{cluster: end.cluster, epoch: end.epoch, leader: s.lastLeader}
}
