package session

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
)

// search is the state of the goroutine that asks the members who leads. It runs in rounds, for two reasons: a lookup, because no
// leader is known, or probes, because a member does not respond (failover.go). A round prefers open connections, and ends with
// the first member that names a leader. So it usually opens no connection, or one.
type search struct {
	running bool
	wake    chan struct{} // has room for one signal, so that a sender never blocks
	lookup  *lookup       // nil unless a call waits for the leader

	failingSince time.Time // when the first lookup since the last successful request began; zero: there was none
	roundEnded   time.Time
	roundTrip    time.Duration // of the last response
}

// lookup is shared by all calls that wait for the leader.
type lookup struct {
	callers   int
	immediate bool          // its first round does not wait for a backoff
	done      chan struct{} // closed when found and err are set
	found     Topology
	err       error
}

// question is the last request for the topology that a search has sent to a member.
type question struct {
	asked   time.Time
	pending bool
	sent    bool  // it no longer waits for a connection
	err     error // nil: the member has named a leader
}

var errKnowsNoLeader = errors.New("knows no leader")

// leader returns the known topology, or else the result of a lookup. While members are silent, it waits for them.
func (s *session) leader(ctx context.Context) (Topology, error) {
	s.mu.Lock()
	if t := s.known; t.Leader != "" {
		s.mu.Unlock()
		return t, nil
	}
	l := s.joinLookup()
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		l.callers--
		if l.callers == 0 && s.search.lookup == l {
			s.search.lookup = nil
		}
	}()
	select {
	case <-l.done:
		return l.found, l.err
	case <-ctx.Done():
		return Topology{}, ctx.Err()
	}
}

// joinLookup returns the running lookup, or starts one. Lookups back off for as long as no request succeeds. The caller holds mu.
func (s *session) joinLookup() *lookup {
	if s.search.lookup == nil {
		s.search.lookup = &lookup{immediate: s.search.failingSince.IsZero(), done: make(chan struct{})}
		if s.search.failingSince.IsZero() {
			s.search.failingSince = time.Now()
		}
		s.startSearch()
	}
	s.search.lookup.callers++
	return s.search.lookup
}

func (x *search) finishLookup(found Topology, err error) {
	if l := x.lookup; l != nil {
		l.found, l.err = found, err
		close(l.done)
		x.lookup = nil
	}
}

// succeeded records that the known cluster has served a request, and ends the backoff of lookups.
func (s *session) succeeded() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.doubtedSince = time.Time{}
	if s.search.lookup == nil {
		s.search.failingSince = time.Time{}
	}
}

// startSearch makes the search check whether it has something to do. The caller holds mu.
func (s *session) startSearch() {
	if !s.search.running {
		s.search.running = true
		go s.runSearch()
	}
	select {
	case s.search.wake <- struct{}{}:
	default:
	}
}

// runSearch holds mu except while it waits.
func (s *session) runSearch() {
	s.mu.Lock()
	defer s.mu.Unlock()
	began := time.Now()
	for s.life.Err() == nil && (s.search.lookup != nil || s.stall() != noStall) {
		if wait := time.Until(s.search.roundEnded.Add(s.pause(began))); wait > 0 {
			if timedOut := s.await(wait); !timedOut {
				continue
			}
		}
		s.round(began)
		s.search.roundEnded = time.Now()
	}
	s.search.running = false
}

// await releases mu until the search is woken, or the time is up.
func (s *session) await(limit time.Duration) (timedOut bool) {
	s.mu.Unlock()
	defer s.mu.Lock()
	select {
	case <-time.After(limit):
		return true
	case <-s.search.wake:
	case <-s.life.Done():
	}
	return false
}

// pause returns the time between two rounds. It grows with the members' response time, because a whole fleet may be asking.
func (s *session) pause(began time.Time) time.Duration {
	loaded := min(2*s.search.roundTrip, sleep.MaxBackoff)
	switch l := s.search.lookup; {
	case l != nil && l.immediate:
		return 0
	case l != nil:
		return max(sleep.Backoff(time.Since(s.search.failingSince)), loaded)
	case s.stall() == slowHandshake:
		return sleep.Jitter(sleep.MaxBackoff)
	default:
		return max(probeInterval, sleep.Backoff(time.Since(began.Add(probeEagerlyFor))), loaded)
	}
}

// round asks one member after the other, until one names a leader. It moves on from a slow member without giving it up.
func (s *session) round(began time.Time) {
	probing := s.search.lookup == nil
	if !probing {
		s.search.lookup.immediate = false
		began = s.search.failingSince
	}
	var asked []*member
	leaderless := 0
	for _, m := range s.candidates() {
		// When two members know no leader, there is probably an election. Asking them again costs less than new connections.
		mayDial := leaderless < 2+int(time.Since(began)/connectTimeout) && (!probing || s.probeMayDial())
		if (probing && s.isStalled(m)) || (len(m.idle) == 0 && !mayDial) {
			continue
		}
		asked = append(asked, m)
		if m.alias.wasJustClosed() {
			continue
		}

		s.ask(m, probing)
		for s.isWorthWaitingFor(m) && !s.isResolved(probing) {
			s.await(probeInterval)
		}
		// An observer that has outlived its voters must not keep the round from the other addresses.
		namedLeader := !m.question.pending && m.question.err == nil
		if s.isResolved(probing) || (namedLeader && !s.leaderSeemsGone()) {
			return
		}
		if errors.Is(m.question.err, errKnowsNoLeader) {
			leaderless++
		}
	}
	if err := s.lookupError(asked); err != nil && !probing {
		s.search.finishLookup(Topology{}, err)
	}
}

func (s *session) isResolved(probing bool) bool {
	return s.life.Err() != nil || (s.search.lookup == nil && (!probing || s.stall() == noStall))
}

// candidates lists the members that may know the leader: those with an idle connection, those with one on the way, the voters, and
// the bootstrap servers. The voters are in random order, so that a fleet spreads over them.
func (s *session) candidates() []*member {
	voters := slices.Clone(s.known.voters)
	rand.Shuffle(len(voters), func(i, j int) { voters[i], voters[j] = voters[j], voters[i] })
	var all []*member
	for _, address := range slices.Concat(voters, s.bootstrap) {
		if m := s.member(address); !slices.Contains(all, m) {
			all = append(all, m)
		}
	}
	for _, m := range s.members {
		if len(m.idle) > 0 && !slices.Contains(all, m) {
			all = append(all, m)
		}
	}
	rank := func(m *member) int {
		switch {
		case len(m.idle) > 0:
			return 0
		case m.address == s.lastLeader:
			return 3
		case len(m.openings) > 0:
			return 1
		case s.isVoter(m.address):
			return 2
		}
		return 4
	}
	// One member may keep naming a leader that is gone. So those with a connection take turns, and all do if that does not help.
	stuck := s.search.lookup != nil && time.Since(s.search.failingSince) > connectTimeout
	slices.SortStableFunc(all, func(a, b *member) int {
		byRank, byTurn := cmp.Compare(rank(a), rank(b)), a.question.asked.Compare(b.question.asked)
		if stuck || (len(a.idle) > 0 && len(b.idle) > 0) {
			return cmp.Or(byTurn, byRank)
		}
		return byRank
	})
	return all
}

// addresses returns those of the candidates.
func (s *session) addresses() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []string
	for _, m := range s.candidates() {
		all = append(all, m.address)
	}
	return all
}

// ask requests the topology from a member, unless an earlier request is still pending. The caller holds mu.
func (s *session) ask(m *member, probing bool) {
	if m.question.pending {
		s.retryService(m)
		return
	}
	asked := time.Now()
	m.question = question{asked: asked, pending: true}
	p := forLookup
	if probing {
		p = forProbe
	}
	go func() {
		t, err := s.askMember(m, p, asked)
		if err == nil && t.Leader == "" {
			err = failure.WithAddress(m.address, errKnowsNoLeader)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		m.question.pending, m.question.err = false, err
		if s.search.running {
			s.startSearch()
		}
	}()
}

func (s *session) askMember(m *member, p purpose, asked time.Time) (t Topology, err error) {
	got := s.awaitResult(s.life, s.request(m.address, p))
	k := got.conn
	if k == nil {
		return got.told, got.err
	}
	defer s.release(k)
	if k.opened.After(asked) {
		return k.first, nil
	}
	s.mu.Lock()
	m.question.sent = true
	s.mu.Unlock()
	err = k.during(s.life, func() (err error) {
		t, err = k.Metadata()
		return err
	})
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.search.roundTrip = k.roundTrip
	}
	return t, err
}

// retryService opens another connection to the only bootstrap address if it has long been silent, because a Service may have chosen a
// frozen member. The first member that names a leader cancels the others (see adopt).
func (s *session) retryService(m *member) {
	n := len(m.openings)
	mayHelp := s.lastLeader == "" && len(s.bootstrap) == 1 && n > 0
	if !mayHelp || slices.ContainsFunc(m.openings, func(o *opening) bool { return o.answered || !o.accepted }) {
		return
	}
	if time.Since(m.openings[n-1].began) > s.settings.Timeout<<(n-1) {
		s.open(m)
	}
}

// awaitHandshakeFor is how long a round waits for a handshake in which the member takes part, before it asks the next member.
const awaitHandshakeFor = 10 * time.Second

// isWorthWaitingFor reports whether a member will probably respond sooner than another one would.
func (s *session) isWorthWaitingFor(m *member) bool {
	waited := time.Since(m.question.asked)
	switch {
	case !m.question.pending:
		return false
	case m.question.sent:
		return waited < StallAfter
	case len(m.openings) == 0: // the goroutine that asks has not run yet
		return true
	}
	// A handshake that the member takes part in is slow because one side lacks CPU time. Another one would be slower.
	return slices.ContainsFunc(m.openings, func(o *opening) bool { return !o.overdue || (o.answered && waited < awaitHandshakeFor) })
}

// lookupError explains why the members have named no leader. It returns nil if one of them may only be slow.
// The caller holds mu.
func (s *session) lookupError(asked []*member) error {
	var failures []error
	slow := false
	for _, m := range asked {
		switch err := m.question.err; {
		case errors.Is(err, errKnowsNoLeader):
			return err
		case err == nil || errors.Is(err, failure.ErrSilent):
			slow = true
		default:
			failures = append(failures, s.blameSettings(err))
		}
	}
	if slow {
		return nil
	}
	// Prefer an error that can be retried, so that one misconfigured member does not make the whole lookup
	// fail permanently.
	if i := slices.IndexFunc(failures, func(err error) bool { return !failure.Permanent(err) }); i >= 0 {
		return failures[i]
	}
	return cmp.Or(append(failures, failure.ErrNoBootstrap)...)
}

// mayFindLeader reports whether a lookup has failed although a member responded to it, so that waiting may help.
func (s *session) mayFindLeader(err error) bool {
	_, rejected := errors.AsType[*failure.Error](err)
	misdirected := errors.Is(err, errOtherCluster) || errors.Is(err, errWrongMember) || failure.IsWrongServer(err)
	return s.currentTrouble().served && (rejected || misdirected || errors.Is(err, errKnowsNoLeader))
}
