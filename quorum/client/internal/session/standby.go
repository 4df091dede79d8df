package session

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// A session whose Tables follow the log keeps one idle connection to the member where they would read next. See ADR 47.
//
// It needs no goroutine while nothing changes. The Tables report each fetch, and now and then one of them asks its own member for
// the topology and reviews the standby. So a session dials only members that are up.
//
// Each of these times is shortened by up to half at random, so that a fleet does not act all at once.
const (
	standbyAfter = 6 * time.Second // from the first load on; a command such as get has exited by then
	// The time between two reviews grows with the time since the last change.
	reviewSoonest     = 3 * time.Second
	reviewLatest      = time.Minute
	standbyBackoffMax = 24 * time.Second // between two attempts at a busy member
	standbyPause      = 10 * time.Minute // after a member had no room, or could not be used
)

// restartTime is how long a standby waits for its member before it goes to another one.
const restartTime = time.Minute

// reconnectTime is how long an open standby stays at a member that is not listed. A member is missing
// for a moment whenever it reconnects to the leader, as after the renewal of its certificate.
const reconnectTime = 10 * time.Second

// standbyFailures describes the failed attempts at a member since it last admitted a standby, or was down.
type standbyFailures struct {
	since      time.Time     // of the first
	backoff    time.Duration // doubles with each connection that the member accepts and does not serve
	avoidUntil time.Time
}

// add counts a failure, and reports whether they have lasted too long for a restart to explain.
func (f *standbyFailures) add(accepted bool) bool {
	if f.since.IsZero() {
		f.since = time.Now()
	}
	if accepted {
		f.backoff = min(2*max(f.backoff, reviewSoonest), standbyBackoffMax)
	}
	return time.Since(f.since) > restartTime
}

// standby is the state of a session's standby connection. The session's mutex guards it.
type standby struct {
	address string        // the member that has the standby, or is expected to get it
	idle    *idleConn     // the standby, unless a caller has taken it since the last fetch; nil: there is none
	setup   *standbySetup // nil unless a goroutine is setting one up
	// unreachable is set if the last attempt, at address, got neither a TCP connection nor a refusal, as when a DNS cache is outdated.
	unreachable bool

	changed     time.Time // when the standby was last lost or used
	due         time.Time // of the next review; zero before the first load
	pausedUntil time.Time
	// unlistedSince is when a review first missed the member of the open standby, or zero.
	unlistedSince time.Time
}

// standbySetup is a standby connection on its way.
type standbySetup struct {
	opening
	member *member
}

var errNoRoom = errors.New("has no room for a standby connection")

// readsAt records that a Table has fetched on a connection.
func (s *session) readsAt(r *Requester, k *Conn, loading bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.life.Err() != nil {
		return // the Table has left the session
	}

	b := &s.standby
	if previous := s.readers[r]; previous != "" && previous != k.member {
		if b.address == k.member {
			// The old member will be back. The Table may have taken another idle connection than the standby.
			b.address, b.idle = previous, nil
		}
		b.noteChange()
	}
	s.readers[r] = k.member
	if failures := &s.member(k.member).standbyFailures; !failures.since.IsZero() && b.address != k.member {
		*failures = standbyFailures{} // the attempts there have ended, so a later one gets a whole minute
	}
	if b.idle != nil && !slices.Contains(s.member(b.idle.member).idle, b.idle) {
		b.idle = nil
		b.noteChange()
	}
	if b.due.IsZero() && !loading {
		b.changed, b.due = time.Now(), later(time.Now(), s.deferredUntil).Add(sleep.Jitter(standbyAfter))
	}
}

// noteChange schedules a review soon.
func (b *standby) noteChange() {
	if !b.due.IsZero() {
		b.changed, b.due = time.Now(), time.Now().Add(sleep.Jitter(reviewSoonest))
	}
}

// standbyClosed is called when a member has closed an idle connection, or has sent data on it. On the standby, that data is
// wire.EvictionNotice. On another connection it may be the response to Conn.hurry. The caller holds mu.
func (s *session) standbyClosed(k *Conn, gotData bool) {
	b := &s.standby
	if b.idle == nil || b.idle.Conn != k {
		return
	}

	if gotData {
		b.pausedUntil = time.Now().Add(sleep.Jitter(standbyPause))
	}
	b.idle = nil
	b.noteChange()
}

// hasStandby also counts a connection that a lookup has borrowed and returned. The caller holds mu.
func (s *session) hasStandby() bool {
	b := &s.standby
	return b.idle != nil || (b.address != "" && len(s.member(b.address).idle) > 0)
}

func (s *session) hasStandbyAt(address string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.standby.address == address && s.hasStandby()
}

// standbyNode returns the node id of the standby's member.
func (s *session) standbyNode() (id int32, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hasStandby() {
		for id, address := range s.known.members {
			if address == s.standby.address {
				return id, true
			}
		}
	}
	return 0, false
}

// alternativeFor returns where a Table goes when its member has failed: to the standby, or where another Table reads. It
// returns "" if there is no such member.
func (s *session) alternativeFor(r *Requester) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := &s.standby
	failed, isTable := s.readers[r]
	if !isTable {
		return ""
	}
	if b.address != failed && s.hasStandby() {
		return b.address
	}
	for _, address := range s.readers {
		if address != failed {
			return address
		}
	}
	return ""
}

// reviewStandby opens or moves the standby, if that is due. It asks for the topology on a Table's connection, and adds extra to the
// timeout of that request.
func (s *session) reviewStandby(k *Conn, extra time.Duration) error {
	if !s.takeReview() {
		return nil
	}
	if _, _, err := s.requestMetadata(k, kmsg.NewPtrMetadataRequest(), extra); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.members {
		if !s.known.lists(m.address) {
			m.standbyFailures = standbyFailures{} // it is down, and gets a new chance after its restart
		}
	}
	b := &s.standby
	b.unreachable = b.unreachable && s.known.lists(b.address)
	if s.awaitStandbyMember() {
		return nil
	}

	address := s.placeForStandby()
	m := s.member(address)
	if address == "" || b.setup != nil || (address == b.address && b.idle != nil) || len(m.openings) > 0 {
		return nil
	}
	s.startStandby(m, m.takeIdle())
	return nil
}

// awaitStandbyMember reports whether the member of the open standby may only be reconnecting, and
// then schedules another review soon. The caller holds mu.
func (s *session) awaitStandbyMember() bool {
	b := &s.standby
	if b.idle == nil || s.known.lists(b.address) {
		b.unlistedSince = time.Time{}
		return false
	}

	if b.unlistedSince.IsZero() {
		b.unlistedSince = time.Now()
	}
	if time.Since(b.unlistedSince) >= reconnectTime {
		return false
	}
	b.due = time.Now().Add(sleep.Jitter(reviewSoonest))
	return true
}

// takeReview reports whether a review is due, and schedules the next.
func (s *session) takeReview() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	b, now := &s.standby, time.Now()
	if b.due.IsZero() || b.setup != nil || now.Before(b.due) || now.Before(b.pausedUntil) {
		return false
	}
	b.due = now.Add(sleep.Jitter(min(max(now.Sub(b.changed)/16, reviewSoonest), reviewLatest)))
	return true
}

// placeForStandby returns the member that should have the standby, or "" if there is none for now. The caller holds mu.
func (s *session) placeForStandby() string {
	b := &s.standby
	if b.address != "" && !s.known.lists(b.address) && time.Since(b.changed) < restartTime {
		return ""
	}
	if b.unreachable && !s.hasStandby() && s.onlyLeaderIsLeft() {
		return s.lastLeader
	}
	best, bestRank := s.bestForStandby()
	if rank := s.standbyRank(b.address); rank != unsuitable && rank <= bestRank {
		return b.address
	}
	return best
}

// onlyLeaderIsLeft reports whether the leader is the one alternative to the standby's member. Sparing it would then only delay the
// handshakes until the Tables' member stops. The caller holds mu.
func (s *session) onlyLeaderIsLeft() bool {
	for _, address := range s.known.members {
		if address != s.standby.address && s.standbyRank(address) != unsuitable {
			return false
		}
	}
	return s.canStandBy(s.lastLeader)
}

// bestForStandby picks one of the members of the best rank at random. The caller holds mu.
func (s *session) bestForStandby() (address string, rank int) {
	var best []string
	rank = unsuitable
	for _, candidate := range s.known.members {
		switch r := s.standbyRank(candidate); {
		case r < rank:
			best, rank = []string{candidate}, r
		case r == rank:
			best = append(best, candidate)
		}
	}
	if rank == unsuitable {
		return "", rank
	}
	return best[rand.N(len(best))], rank
}

// canStandBy reports whether a member is up, is not avoided, and would be of use to some Table. The caller holds mu.
func (s *session) canStandBy(address string) bool {
	servesATable := false
	for _, readsAt := range s.readers {
		servesATable = servesATable || readsAt != address
	}
	m := s.members[address]
	avoided := m != nil && time.Now().Before(m.standbyFailures.avoidUntil)
	return s.known.lists(address) && servesATable && !avoided
}

const unsuitable = 100

// standbyRank orders the members as they themselves do for readers: observers before voters, and then the client's rack first. The
// caller holds mu.
func (s *session) standbyRank(address string) int {
	b, m := &s.standby, s.members[address]
	// Handshakes would take CPU time from the writers. So the leader gets only a connection that is open already.
	isOpen := m != nil && len(m.idle) > 0 && address == b.address
	sparesLeader := address == s.lastLeader && len(s.known.voters) > 1 && !isOpen
	if !s.canStandBy(address) || sparesLeader {
		return unsuitable
	}
	rank := 0
	if s.isVoter(address) {
		rank += 2
	}
	if s.known.racks[address] != s.settings.Rack && s.settings.Rack != "" {
		rank++
	}
	return rank
}

// keepAsStandby takes over the connection that a Table has just left for another member, if no member is better. It reports
// whether it has.
func (s *session) keepAsStandby(old *Conn, r *Requester, next string) bool {
	if old.broken {
		return false
	}
	old.monitored.assign(nil, false)
	s.mu.Lock()
	defer s.mu.Unlock()
	b := &s.standby
	if r.life.Err() != nil || b.due.IsZero() || b.setup != nil || time.Now().Before(b.pausedUntil) {
		return false
	}
	s.readers[r] = next
	b.noteChange()
	if b.address == next {
		b.address, b.idle = old.member, nil
	}
	rank := s.standbyRank(old.member)
	if _, best := s.bestForStandby(); rank == unsuitable || rank > best || (b.idle != nil && s.standbyRank(b.address) <= rank) {
		return false
	}
	s.startStandby(s.member(old.member), old)
	return true
}

// startStandby asks a member to keep a connection as the standby. If k is nil, it opens one. The
// caller holds mu.
func (s *session) startStandby(m *member, k *Conn) {
	ctx, cancel := context.WithCancel(s.life)
	setup := &standbySetup{member: m, opening: opening{cancel: cancel, standby: true, answered: k != nil}}
	s.standby.setup = setup
	go func() {
		defer cancel()
		s.setUpStandby(ctx, m, &setup.opening, k)
	}()
}

// cancelQueuedStandby gives up a standby that still waits at the member to which a Table moves. The
// Table's own connection overtakes it, so its handshake would be wasted.
func (s *session) cancelQueuedStandby(address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if setup := s.standby.setup; setup != nil && setup.member.address == address && setup.accepted && !setup.answered {
		setup.cancel()
	}
}

func (s *session) setUpStandby(ctx context.Context, m *member, o *opening, k *Conn) {
	var err error
	if k == nil {
		k, err = s.connect(ctx, m, o, s.settings.Timeout)
	}
	if err == nil && k.member != m.address {
		err = errWrongMember // the member has left the topology meanwhile
	}
	if err == nil {
		err = s.askToStandBy(ctx, k)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	b := &s.standby
	b.setup = nil
	b.unreachable = false
	switch {
	case err == nil:
		s.member(b.address).standbyFailures.since = time.Time{} // the attempts there have ended
		m.standbyFailures = standbyFailures{}
		b.address, b.idle = m.address, s.put(k)
		b.unlistedSince = time.Time{}
		if b.idle == nil {
			b.noteChange() // a caller was waiting for a connection
			return
		}
		s.watchIdle(m, k)
		if s.standbyRank(m.address) != unsuitable { // the Tables may have moved there meanwhile
			b.due = time.Now().Add(sleep.Jitter(reviewLatest))
		}
		return
	case ctx.Err() != nil: // the member has not failed
	case errors.Is(err, errNoRoom):
		b.pausedUntil = time.Now().Add(sleep.Jitter(standbyPause))
	case failure.Permanent(err), m.standbyFailures.add(o.accepted):
		m.standbyFailures = standbyFailures{avoidUntil: time.Now().Add(sleep.Jitter(standbyPause))}
	case b.idle == nil:
		b.address = m.address // it is probably restarting
		b.unreachable = k == nil && !o.accepted && !errors.Is(err, syscall.ECONNREFUSED)
	}
	if backoff := m.standbyFailures.backoff; o.accepted && backoff > 0 {
		b.due = time.Now().Add(sleep.Jitter(backoff)) // a large fleet overflows the member's queue after each restart
	}
	if k != nil {
		k.monitored.discard()
	}
}

func (s *session) askToStandBy(ctx context.Context, k *Conn) error {
	req := kmsg.NewPtrMetadataRequest()
	wire.MarkStandby(req)
	err := k.during(ctx, func() error {
		_, resp, err := s.requestMetadata(k, req, 0)
		if err == nil && !wire.AdmitsStandby(resp) {
			return errNoRoom
		}
		return err
	})
	return causeOr(ctx, err)
}
