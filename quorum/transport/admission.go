package transport

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"
)

// exhausted reports whether the process or the machine is out of files or memory, which passes.
func exhausted(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM) || errors.Is(err, syscall.ENOBUFS)
}

// EvictIdleConn closes the connection that has been silent for longest, as something has run out that it takes.
func (s *Server) EvictIdleConn(why error) {
	s.start()
	s.mu.Lock()
	silent := s.evictionCandidate(netip.Addr{})
	if silent != nil {
		s.forget(silent)
	}
	s.mu.Unlock()
	if silent == nil {
		return
	}
	silent.close(errEvicted)
	if s.Refused != nil {
		s.Refused(silent.Remote, fmt.Sprintf("%v; it was silent for longest", why))
	}
}

// admit serves a new connection. At a bound it costs one that has been silent for long: whoever has many, and uses few,
// keeps nobody out. Only if all that could make room (see payer) are in use is the new one turned away.
func (s *Server) admit(conn net.Conn) {
	ip := addressOf(conn.RemoteAddr())
	s.mu.Lock()
	if s.draining {
		s.mu.Unlock()
		_ = conn.Close()
		return
	}
	why, room := "", true
	var silent *Conn
	switch {
	case s.Limits.PerIP > 0 && ip.IsValid() && s.perIP[ip] >= s.Limits.PerIP:
		why = fmt.Sprintf("max.connections.per.ip: %d are open from %s", s.perIP[ip], ip)
		silent = s.longest(ip, (*Conn).idleSince)
		room = silent != nil
	case s.Limits.Connections > 0 && len(s.conns) >= s.Limits.Connections:
		why = fmt.Sprintf("max.connections: %d are open", len(s.conns))
		silent = s.evictionCandidate(ip)
		room = silent != nil
	}
	if silent != nil {
		s.forget(silent)
	}
	if room {
		s.add(conn, ip)
	}
	s.mu.Unlock()
	if silent != nil {
		silent.close(errEvicted)
	}
	if !room {
		_ = conn.Close()
		s.Unauthenticated.Ended(conn)
	}
	if why != "" && s.Refused != nil {
		if silent != nil {
			s.Refused(silent.Remote, why+"; it was silent for longest")
		} else {
			s.Refused(conn.RemoteAddr(), why+", and all that could make room are in use")
		}
	}
}

// errEvicted ends a connection that made room for a new one, or for a file that the log has to open.
var errEvicted = errors.New("it was silent for longest, and something else needed its room")

// inUse is how long a connection counts as in use after an answer: its client may be about to ask again.
const inUse = 100 * time.Millisecond

// idleSince is since when no request has been open, in Unix nanoseconds; 0: one is.
func (c *Conn) idleSince() int64 {
	if c.open.Load() > 0 {
		return 0
	}
	return c.quiet.Load()
}

// halfSentSince is since when the rest of a request has not come, in Unix nanoseconds; 0: none is half sent.
func (c *Conn) halfSentSince() int64 { return c.awaited.Load() }

// longest is the connection of that address, or of any, that has been in a state for longest. Call with mu held.
func (s *Server) longest(of netip.Addr, since func(*Conn) int64) *Conn {
	var found *Conn
	before := time.Now().Add(-inUse).UnixNano()
	for c := range s.conns {
		if at := since(c); at > 0 && at <= before && (!of.IsValid() || c.ip == of) {
			found, before = c, at
		}
	}
	return found
}

// evictionCandidate is the connection that makes room for a new one: an idle one of the address that has the most. If that address uses
// all of its own, it is another's, but not for one more of the same address, which could so drive out everybody else.
//
// If nobody's is idle, the address that has the most gives up a half-sent request, as long as it keeps as many connections as
// the newcomer gets. Or it could keep out all others with requests that it never sends to their end.
func (s *Server) evictionCandidate(newcomer netip.Addr) *Conn {
	busiest := s.busiest()
	c := s.longest(busiest, (*Conn).idleSince)
	if c == nil && newcomer != busiest {
		c = s.longest(netip.Addr{}, (*Conn).idleSince)
	}
	if c == nil && s.perIP[busiest] > s.perIP[newcomer]+1 {
		c = s.longest(busiest, (*Conn).halfSentSince)
	}
	return c
}

// busiest is the address that has the most connections. Call with mu held.
func (s *Server) busiest() (found netip.Addr) {
	most := 0
	for ip, n := range s.perIP {
		if n > most || n == most && ip.Less(found) {
			found, most = ip, n
		}
	}
	return found
}
