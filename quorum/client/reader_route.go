package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// A reader starts at the leader, and follows its redirect to a replica: an observer, or a voter in its rack. It stays there through
// elections, and returns to the leader when the replica fails or lags.
//
// A reader stays for at least half of these durations. The rest is random, so that a fleet does not move all at once.
const (
	stayOnReplica = 5 * time.Minute // then the leader may choose a better replica
	stayOnLeader  = 30 * time.Second
)

const maxRedirects = 3

// route is where a reader fetches.
type route struct {
	replica      string // address of the member that the reader was redirected to; empty: the leader
	replicaUntil time.Time
	moving       bool      // the reader fetches from the leader until it has a connection to the replica
	redirects    int       // consecutive redirects
	rejections   int       // consecutive responses NOT_LEADER_OR_FOLLOWER
	electedAt    time.Time // when the reader noticed an election that the replica has not confirmed yet; zero: there is none
}

// preferLeader makes the reader fetch from the leader for a while.
func (r *reader) preferLeader() { r.leaderUntil.Store(new(time.Now().Add(jitter(stayOnLeader)))) }

func (r *reader) prefersLeader() bool {
	until := r.leaderUntil.Load()
	return until != nil && time.Now().Before(*until)
}

// attempt fetches once, and follows redirects.
func (r *reader) attempt(ctx context.Context) (fetched, error) {
	// Return to the leader only once the wanted offset is reached, because a table may have to restart its
	// load if the member changes.
	mayMove := time.Now().After(r.replicaUntil) && !r.isBehind()
	if r.prefersLeader() || mayMove || r.position.cluster != r.requester.session.topology().cluster {
		r.leaveReplica()
	}
	fetch := r.atLeader
	if r.replica != "" {
		fetch = r.atReplica
	}
	epoch := r.position.epoch
	p, err := fetch(ctx)
	if err != nil {
		return fetched{logStart: p.LogStartOffset}, err
	}
	r.rejections = 0
	if p.PreferredReadReplica >= 0 {
		justVerified := epoch != r.position.epoch && !r.isBehind()
		if err := r.redirect(ctx, p.PreferredReadReplica); err != nil || justVerified {
			return fetched{from: r.position.offset, end: p.HighWatermark}, err
		}
		return r.attempt(ctx)
	}
	r.redirects = 0
	f, err := r.parse(p)
	// A replica that has more records than it sent is busy with other scans, and does not lag.
	lags := r.position.offset == f.from && f.end <= f.from && r.isBehind()
	if err == nil && f.member == r.replica && lags {
		r.preferLeader()
	}
	return f, err
}

// atLeader fetches from the leader. After an election it first verifies the position.
func (r *reader) atLeader(ctx context.Context) (p fetchResponse, err error) {
	t, err := r.requester.leader(ctx)
	if err != nil {
		return p, err
	}
	version := int16(fetchVersion)
	if r.prefersLeader() || r.replica != "" {
		version = fetchVersionNoRedirect
	}
	if err = r.connect(ctx, t.leader, forLeader, t.cluster); err == nil {
		p, err = r.verifyAndFetch(ctx, t, version)
	}
	if err == nil {
		return p, nil
	}
	if errors.Is(context.Cause(ctx), context.Canceled) {
		r.close() // the leader has not failed, so the session's other users keep it and their connections
		return p, err
	}
	// One such error only asks a reader that is back from a redirect to refresh its metadata. If it is repeated, the leader may be
	// at its limit of readers, so let it name another member.
	if hasCode(err, raft.NotLeaderOrFollower) {
		r.rejections++
		if r.rejections > 1 {
			r.leaderUntil.Store(nil)
		}
	}
	r.release() // the lookup asks this member first
	r.requester.session.forget(t)
	return p, err
}

// atReplica fetches from the replica. It needs no leader.
func (r *reader) atReplica(ctx context.Context) (p fetchResponse, err error) {
	known := r.requester.session.topology()
	err = r.connectToReplica(ctx)
	if errors.Is(err, errSlow) {
		r.moving = true
		return r.atLeader(ctx) // until the handshake is complete
	}
	r.moving = false
	t := topology{cluster: r.position.cluster, epoch: r.position.epoch}
	if err == nil && (!r.electedAt.IsZero() || known.epoch > t.epoch) {
		t, err = r.newEpochOfReplica(ctx)
	}
	if err == nil {
		p, err = r.verifyAndFetch(ctx, t, fetchVersion)
	}
	switch {
	case err == nil:
		r.electedAt = time.Time{}
		if t.leader == r.replica {
			r.leaveReplica()
		}
	case errors.Is(err, errEpochUnconfirmed), hasCode(err, raft.FencedLeaderEpoch), hasCode(err, raft.OffsetNotAvailable) && t.leader != "":
		r.awaitElection(ctx, err)
	default:
		// A replica before 0.6.0 leaves the verification to the leader, and has not failed.
		election := t.leader != "" || hasCode(err, raft.UnknownLeaderEpoch) || hasCode(err, raft.OffsetNotAvailable)
		if !election {
			r.preferLeader() // otherwise the leader would redirect to the failed member again
		}
		r.leaveReplica()
	}
	return p, err
}

// connectToReplica returns errSlow if the reader should not wait for the handshake. It waits longer if it has no connection to
// the leader, so that the readers of a stopping observer do not all connect to the leader first.
func (r *reader) connectToReplica(ctx context.Context) error {
	if r.moving || (r.conn != nil && r.conn.address == r.replica && !r.conn.broken) {
		return r.connect(ctx, r.replica, forMove, r.position.cluster)
	}
	limited, cancel := context.WithTimeoutCause(ctx, r.requester.session.client.timeout(), errSlow)
	defer cancel()
	return r.connect(limited, r.replica, forRequest, r.position.cluster)
}

var errEpochUnconfirmed = errors.New("does not know the new leader yet")

// newEpochOfReplica returns the replica's topology, if that has a leader in a later epoch than the reader's position.
func (r *reader) newEpochOfReplica(ctx context.Context) (t topology, err error) {
	err = r.conn.during(ctx, func() (err error) {
		t, err = r.requester.session.metadata(r.conn)
		if err == nil && (t.leader == "" || t.epoch <= r.position.epoch) {
			return errEpochUnconfirmed
		}
		return err
	})
	return t, err
}

// awaitElection keeps the reader at a replica that has no committed record of the new epoch yet, unless that takes too long.
func (r *reader) awaitElection(ctx context.Context, err error) {
	switch {
	case r.electedAt.IsZero():
		r.electedAt = time.Now()
	case r.isBehind() && time.Since(r.electedAt) > fetchWait: // a caller is waiting for records that the replica lacks
		r.preferLeader()
		r.leaveReplica()
	case time.Since(r.electedAt) > r.requester.session.client.timeout():
		r.leaveReplica()
	case !hasCode(err, raft.FencedLeaderEpoch):
		// All its readers are asking, and a busy replica needs its CPU time to catch up.
		sleep.For(ctx, min(2*r.conn.roundTrip, maxBackoff))
	}
}

func (r *reader) leaveReplica() { r.replica, r.electedAt = "", time.Time{} }

// verifyAndFetch fetches on the reader's connection, in the epoch of a topology.
func (r *reader) verifyAndFetch(ctx context.Context, t topology, version int16) (p fetchResponse, err error) {
	err = r.conn.during(ctx, func() (err error) {
		wait := fetchWait
		if r.position.cluster != t.cluster || r.position.epoch != t.epoch {
			if err := verify(r.conn, r.position, t.epoch); err != nil {
				return err
			}
			r.position.cluster, r.position.epoch = t.cluster, t.epoch
			if !r.isBehind() {
				wait = 0 // a caller may be waiting only for the position to be verified, not for records
			}
		}
		p, err = r.fetch(r.conn, version, wait)
		return err
	})
	return p, err
}

// redirect moves to the member that a response names. Any member may name one, to shed load or because it is stopping.
func (r *reader) redirect(ctx context.Context, node int32) (err error) {
	r.redirects++
	if r.redirects > maxRedirects {
		r.preferLeader()
	}
	t := r.requester.session.topology()
	if t.members[node] == "" || time.Since(r.conn.opened) > fetchWait { // the node may have joined, or have a new address
		_ = r.conn.during(ctx, func() error {
			latest, err := r.requester.session.metadata(r.conn)
			if err == nil {
				t = latest
			}
			return err // a member that is stopping may not respond, and the known topology is then the best there is
		})
	}
	r.leaveReplica()
	if t.members[node] == "" {
		return fmt.Errorf("the address of node %d is not known", node)
	}
	if t.members[node] != t.leader {
		r.replica, r.replicaUntil = t.members[node], time.Now().Add(jitter(stayOnReplica))
		r.moving = r.conn.address == t.leader
	}
	return nil
}

// connect makes the reader's connection one to an address. It keeps the old connection until it has the new one.
func (r *reader) connect(ctx context.Context, address string, p purpose, cluster string) error {
	if r.conn != nil && r.conn.broken {
		r.release()
	}
	if r.conn == nil || r.conn.address != address {
		k, err := r.requester.acquire(ctx, address, p)
		if err != nil {
			return err
		}
		r.close() // do not release it: its member would take the next reader on it for this one coming back
		r.conn = k
	}
	r.conn.monitored.assign(r.requester.monitor, p == forLeader)
	if r.conn.cluster != cluster {
		r.close()
		return fmt.Errorf("%s is not a member of cluster %s", address, cluster)
	}
	return nil
}

// release gives the reader's connection back to the session.
func (r *reader) release() {
	if r.conn != nil {
		r.requester.session.release(r.conn)
		r.conn = nil
	}
}
