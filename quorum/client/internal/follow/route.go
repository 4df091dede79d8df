package follow

import (
	"context"
	"errors"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/history"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/session"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// A reader starts at the leader, or a Table's reader at the member that it has reached first (end.go), and follows redirects
// (move.go). It settles at any member but the leader, and a Table's reader also there. A settled reader stays at its member
// through elections. When that member fails or lags, it goes to the member of the session's standby connection, or else to the leader.
// state.go has the table of these states.

// stayFor is how long a reader accepts no redirect after a write or a failure. It stays for at least half of that time. The rest
// is random, so that a fleet does not move all at once.
const stayFor = 30 * time.Second

// route is where a reader fetches.
type route struct {
	state    routeState
	election election         // set while the state awaits one
	named    session.Topology // has a leader if the reader's member has named one in a response, which saves a Metadata request

	stayUntil  time.Time // a redirect might lead to a member that has just failed
	served     bool      // some member has served a Fetch
	fellBack   bool      // the reader has left a failed member, and has not fetched since
	redirects  int       // consecutive redirects
	rejections int       // consecutive responses NOT_LEADER_OR_FOLLOWER
}

// PreferLeader makes the reader fetch from the leader for a while. Any goroutine may call it.
func (r *Reader) PreferLeader() { r.leaderUntil.Store(new(time.Now().Add(sleep.Jitter(stayFor)))) }

// BeginWrite tells the reader of a write that will wait for it. Call EndWrite afterwards. Any goroutine may call both.
//
// The reader of a Table that writes often moves to the leader, because another member's lag would delay
// every write, and cause conflicts. For a rare write, the move and the way back would cost two handshakes
// and gain nothing.
func (r *Reader) BeginWrite() {
	previous := r.lastWrite.Swap(new(time.Now()))
	if previous != nil && time.Since(*previous) < stayFor/2 {
		r.PreferLeader()
	}
	r.writes.Add(1)
}

// EndWrite follows BeginWrite.
func (r *Reader) EndWrite() { r.writes.Add(-1) }

func (r *Reader) prefersLeader() bool {
	until := r.leaderUntil.Load()
	return until != nil && time.Now().Before(*until)
}

// stays reports whether the reader asks its member not to redirect it.
func (r *Reader) stays() bool { return r.stream.Moving() || time.Now().Before(r.stayUntil) }

// attempt fetches once, and follows redirects.
func (r *Reader) attempt(ctx context.Context) (Fetched, error) {
	needsLeader := r.prefersLeader() || r.Position.Cluster != r.requester.Known().Cluster
	if needsLeader && !r.stream.InParts() {
		r.stream.CancelMove()
		r.enter(atLeader)
	}
	r.continueMove(ctx)
	fetch := r.fetchAtLeader
	if r.state.hasMember() {
		fetch = r.fetchAtMember
	}
	epoch := r.Position.Epoch
	p, err := fetch(ctx)
	if err != nil {
		return Fetched{LogStart: p.LogStartOffset}, err
	}
	r.rejections, r.fellBack = 0, false
	if p.PreferredReadReplica >= 0 {
		justVerified := epoch != r.Position.Epoch && !r.isBehind()
		if err := r.redirect(ctx, p.PreferredReadReplica); err != nil || justVerified {
			return Fetched{From: r.Position.Offset, End: p.HighWatermark}, err
		}
		return r.attempt(ctx)
	}
	r.redirects, r.served = 0, true
	if r.state == atFirstMember {
		r.enter(settled)
	}
	f, err := r.parse(p)
	// A member that has more records than it sent is busy with other scans, and does not lag.
	lags := r.Position.Offset == f.From && f.End <= f.From && r.isBehind()
	if err == nil && lags && !r.isAtLeader() {
		r.PreferLeader()
	}
	r.stream.Served(r.isBehind())
	return f, err
}

// isAtLeader reports whether the reader's connection is to the member that has led last, as far as the session knows.
func (r *Reader) isAtLeader() bool {
	return !r.state.hasMember() || r.stream.LedLast()
}

// fetchAtLeader fetches from the leader. After an election it first verifies the position.
func (r *Reader) fetchAtLeader(ctx context.Context) (p fetchResponse, err error) {
	wasMoving := r.stream.Moving() // AtLeader cancels a move to the leader
	rejected := false
	err = r.stream.AtLeader(ctx, func(k *session.Conn, t session.Topology) (err error) {
		version := int16(fetchVersion)
		if r.prefersLeader() || r.stays() || wasMoving {
			version = fetchVersionNoRedirect
		}
		p, err = r.verifyAndFetch(k, t, version)
		rejected = failure.HasCode(err, raft.NotLeaderOrFollower)
		return err
	})
	if err == nil && r.ofTable && !r.prefersLeader() {
		r.enter(settled)
	}

	// One such error only asks a reader that is back from a redirect to refresh its metadata. If it is repeated, the leader may be
	// at its limit of readers, so let it name another member.
	if rejected {
		r.rejections++
		if r.rejections > 1 {
			r.leaderUntil.Store(nil)
			r.stayUntil = time.Time{}
		}
	}
	return p, err
}

// fetchAtMember fetches where the reader has settled. It needs no leader.
func (r *Reader) fetchAtMember(ctx context.Context) (p fetchResponse, err error) {
	known, led := r.requester.Known(), r.isAtLeader()
	t := session.Topology{Cluster: r.Position.Cluster, Epoch: r.Position.Epoch}
	err = r.stream.Do(ctx, led, func(k *session.Conn) (err error) {
		switch {
		case r.stream.InParts():
			p, err = r.fetch(k, fetchVersion, session.FetchWait)
			return err
		case r.named.Leader != "":
			t = r.named
		case r.state.awaitsElection() || known.Epoch > t.Epoch:
			if t, err = r.newEpochOfMember(k); err != nil {
				return err
			}
		}
		p, err = r.verifyAndFetch(k, t, fetchVersion)
		return err
	})

	// The reader may come from a failed leader that had committed more than the others know yet.
	leaderChanged := t.Leader != "" || known.Leader == ""
	byElection := errors.Is(err, errEpochUnconfirmed) || failure.HasCode(err, raft.FencedLeaderEpoch) ||
		(failure.HasCode(err, raft.OffsetNotAvailable) && leaderChanged)
	switch {
	case err == nil && !r.ofTable && t.Leader == r.stream.Member():
		r.enter(atLeader)
	case err == nil:
		r.confirmEpoch()
	case errors.Is(context.Cause(ctx), context.Canceled):
		r.Disconnect()
	case failure.Permanent(err):
		r.enter(atLeader)
	case byElection:
		r.noteElection(p, err, led)
		r.awaitElection(ctx, err)
	case failure.HasCode(err, raft.NotLeaderOrFollower) && t.Leader != "":
		r.enter(atLeader) // the member leaves the verification to the leader, and has not failed
	default:
		r.leaveFailedMember(known, err)
	}
	return p, err
}

var errEpochUnconfirmed = errors.New("does not know the new leader yet")

// newEpochOfMember returns the member's topology, if that has a leader in a later epoch than the reader's position.
func (r *Reader) newEpochOfMember(k *session.Conn) (session.Topology, error) {
	t, err := k.Metadata()
	if err == nil && (t.Leader == "" || t.Epoch <= r.Position.Epoch) {
		return t, errEpochUnconfirmed
	}
	return t, err
}

// noteElection records what a failed request tells about an election.
func (r *Reader) noteElection(p fetchResponse, err error, led bool) {
	if !r.state.awaitsElection() {
		r.beginElection(election{noticed: time.Now(), deposed: led})
	}
	if failure.HasCode(err, raft.FencedLeaderEpoch) {
		r.named = session.Topology{}
	}
	if hint := p.CurrentLeader; hint.LeaderEpoch > r.Position.Epoch {
		r.named = r.requester.LearnLeader(hint.LeaderID, hint.LeaderEpoch)
	}
}

// awaitElection keeps the reader at a member that has no committed record of the new epoch yet, unless that takes too long.
func (r *Reader) awaitElection(ctx context.Context, err error) {
	e := &r.election
	waited, knowsNoLeader := time.Since(e.noticed), errors.Is(err, errEpochUnconfirmed)
	switch {
	case r.isBehind() && waited > session.FetchWait: // a caller is waiting for records that the member lacks
		r.PreferLeader()
		r.enter(atLeader)
	case waited > r.settings.Timeout, e.decided && knowsNoLeader:
		r.fallBack()
	case e.deposed && knowsNoLeader && waited > session.StallAfter:
		e.decided = r.stream.FindsLaterLeader(ctx, r.Position.Epoch) // the member may have resigned because it is cut off
	case !failure.HasCode(err, raft.FencedLeaderEpoch):
		// All its readers are asking, and a busy member needs its CPU time to catch up.
		sleep.For(ctx, min(2*r.stream.RoundTrip(), sleep.MaxBackoff))
	}
}

// leaveFailedMember handles an error that is not part of an election.
func (r *Reader) leaveFailedMember(known session.Topology, err error) {
	leads := r.stream.Failed(known)
	onlyLags := failure.HasCode(err, raft.UnknownLeaderEpoch) || failure.HasCode(err, raft.OffsetNotAvailable)
	if hasNext := r.fallBack(); !hasNext && !leads && !onlyLags {
		r.stayUntil = time.Now().Add(sleep.Jitter(stayFor)) // otherwise the leader would redirect to the failed member again
	}
}

// verifyAndFetch fetches on the reader's connection, in the epoch of a topology.
func (r *Reader) verifyAndFetch(k *session.Conn, t session.Topology, version int16) (fetchResponse, error) {
	wait := session.FetchWait
	if r.Position.Cluster != t.Cluster || r.Position.Epoch != t.Epoch {
		if err := history.Verify(k, r.Position, t.Epoch); err != nil {
			return fetchResponse{}, err
		}
		r.Position.Cluster, r.Position.Epoch = t.Cluster, t.Epoch
		if !r.isBehind() {
			wait = 0 // a caller may be waiting only for the position to be verified, not for records
		}
	} else if err := r.stream.ReviewStandby(-r.impatience()); err != nil {
		return fetchResponse{}, err
	}
	return r.fetch(k, version, wait)
}

// impatience is how much sooner than usual a request of the reader times out, because another member can serve the read. A silent
// leader causes an election that ends the wait, but another silent member does not.
func (r *Reader) impatience() time.Duration {
	if r.isAtLeader() {
		return 0
	}
	return r.settings.Timeout / 2
}
