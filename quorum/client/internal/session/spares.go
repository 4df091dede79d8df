package session

import (
	"slices"
	"time"
)

// After an election, the old leader's Kafka consumers connect to the new one, which admits only so many connections per second.
// A writer would wait in that queue. So a session that writes steadily keeps spare connections to the other voters.
const (
	sparesPerVoter = 2 // for a write, and for the Table's reader
	// A session writes steadily if two writes are at least checkSparesEvery apart, and at most steadyFor. A command that writes
	// once and exits opens no spare connection.
	checkSparesEvery = time.Second
	steadyFor        = time.Minute
)

type writeActivity struct {
	checked     time.Time // the last write that was considered
	steadyUntil time.Time
}

// wrote records a successful write, and replaces the missing spare connections.
func (s *session) wrote() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.trouble.metadataErr, s.doubtedSince = nil, time.Time{}
	since := time.Since(s.writes.checked)
	if since < checkSparesEvery {
		return
	}
	s.writes.checked = time.Now()
	if since > steadyFor {
		return
	}
	s.writes.steadyUntil = time.Now().Add(steadyFor)
	var informant *member
	for _, address := range s.known.voters {
		m := s.member(address)
		if address == s.known.Leader {
			continue
		}
		for _, idle := range m.idle {
			s.watchIdle(m, idle.Conn)
		}
		s.openIdle(m, 0)
		if len(m.idle) > 0 {
			informant = m
		}
	}
	// The topology omits a voter while it restarts, so refresh it.
	if informant != nil && time.Since(s.confirmedAt) > checkSparesEvery {
		s.ask(informant, true)
	}
}

// needsSpares reports whether the member's idle connections should outlast keepIdleFor. The caller holds mu.
func (s *session) needsSpares(m *member) bool {
	return time.Now().Before(s.writes.steadyUntil) && s.isVoter(m.address)
}

// hasSpare reports whether a spare connection is ready. The caller holds mu.
func (s *session) hasSpare() bool {
	return slices.ContainsFunc(s.known.voters, func(address string) bool {
		m := s.member(address)
		return s.needsSpares(m) && len(m.idle) > 0
	})
}
