package transport

import (
	"io"
	"net/netip"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// A client's standby connection (see wire.MarkStandby) uses only what no other connection needs. The gaps between the
// thresholds for admission and eviction keep new standbys from evicting older ones.
const (
	// Standbys are admitted while a limit of connections is less than this full, and evicted when it is reached.
	standbyConnectionShare = 0.75
	// They are admitted while Server.MemoryUse is below the first of these, and all evicted when it exceeds the second.
	standbyMemoryShare = 0.65
	evictMemoryShare   = 0.8

	checkMemoryEvery = time.Second
	noticeTimeout    = time.Second
)

// StandBy makes c a standby until its next request, and reports whether the server has room for that. A standby has no idle
// timeout. Only Handle may call it.
func (c *Conn) StandBy() bool {
	c.refund() // a plaintext connection has had no ClientHello to mark it
	s := c.of
	hasMemory := s.memoryUse() < standbyMemoryShare
	hasRoom := func(open, limit int) bool {
		return limit <= 0 || float64(open) <= standbyConnectionShare*float64(limit)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining {
		return true // the connection is about to close, and a refusal would keep the client away for minutes
	}
	if !hasMemory || !hasRoom(len(s.conns), s.Limits.Connections) || !hasRoom(s.perIP[c.ip], s.Limits.PerIP) {
		return false
	}
	c.standby, s.standbys[c] = true, struct{}{}
	_ = c.net.SetReadDeadline(time.Time{}) // if the connection is closed, the next read fails
	if s.memoryCheck == nil && s.MemoryUse != nil {
		s.memoryCheck = time.AfterFunc(checkMemoryEvery, s.checkMemory)
	}
	return true
}

// Standbys returns the number of standby connections.
func (s *Server) Standbys() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.standbys)
}

func (s *Server) memoryUse() float64 {
	if s.MemoryUse == nil {
		return 0
	}
	return s.MemoryUse()
}

// checkMemory runs for as long as there are standbys. It evicts all at once, because the effect of an eviction shows only after
// the next garbage collection.
func (s *Server) checkMemory() {
	short := s.memoryUse() > evictMemoryShare
	s.mu.Lock()
	defer s.mu.Unlock()
	for short && len(s.standbys) > 0 {
		s.evictStandby(netip.Addr{})
	}
	if len(s.standbys) == 0 {
		s.memoryCheck = nil
	} else {
		s.memoryCheck.Reset(checkMemoryEvery)
	}
}

// evictStandby ends one standby, and reports whether there was one. If the address is valid, only its standbys are considered.
// Call with mu held.
func (s *Server) evictStandby(of netip.Addr) bool {
	for c := range s.standbys {
		if !of.IsValid() || c.ip == of {
			delete(s.standbys, c)
			s.forget(c)
			_ = c.net.SetReadDeadline(time.Unix(1, 0)) // its reader goroutine then calls endStandby
			return true
		}
	}
	return false
}

// endStandby is called when the wait for a standby's next request has ended. If the standby was evicted, it tells the client, and
// returns errEvicted.
func (s *Server) endStandby(c *Conn) error {
	s.mu.Lock()
	_, kept := s.standbys[c]
	delete(s.standbys, c)
	s.mu.Unlock()
	c.standby = false
	if kept {
		return nil
	}
	_ = c.net.SetWriteDeadline(time.Now().Add(noticeTimeout))
	_, _ = io.WriteString(c.out, wire.EvictionNotice) // without it, the client only comes back sooner
	return errEvicted
}
