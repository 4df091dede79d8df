package transport

import (
	"crypto/tls"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// caller is a connection that only has an address.
type caller struct {
	net.Conn
	host   byte
	closed bool
}

func (c *caller) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, c.host)} }
func (c *caller) Close() error         { c.closed = true; return nil }

func fewStrangers() *Unauthenticated {
	return &Unauthenticated{Max: 3, FailureRate: 10, Refused: func(net.Addr, string) {}}
}

func TestAddressWithMostUnauthenticatedConnectionsIsEvicted(t *testing.T) {
	s := fewStrangers()
	callers := []*caller{{host: 1}, {host: 2}, {host: 2}, {host: 3}}
	for _, c := range callers {
		s.Enter(c)
	}
	for i, c := range callers {
		if want := i == 1; c.closed != want {
			t.Errorf("connection %d is closed: %t, want %t", i, c.closed, want)
		}
	}
}

func TestOnlyFailuresCountAgainstAnAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := fewStrangers()
		for _, step := range []struct {
			what  string
			after time.Duration
			host  byte
			known bool
			want  int // of 100
		}{
			{"callers that log in", 0, 1, true, 100},
			{"callers that do not", 0, 1, false, 10},
			{"another address", 0, 2, false, 10},
			{"half a second later", time.Second / 2, 1, false, 5},
			{"an hour later", time.Hour, 1, false, 10},
		} {
			time.Sleep(step.after)
			got := 0
			for range 100 {
				c := &caller{host: step.host}
				if s.Enter(c) {
					got++
				}
				if step.known {
					s.Authenticated(c)
				}
				s.Ended(c)
			}
			if got != step.want {
				t.Errorf("%s: %d were let in, want %d", step.what, got, step.want)
			}
		}
		if len(s.failures) != 1 || len(s.open) != 0 {
			t.Errorf("%d addresses and %d connections are remembered, want 1 and 0", len(s.failures), len(s.open))
		}
	})
}

func TestHandshakesOfOneAddressWaitUnlessItsCallersGetIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Unauthenticated{Max: 100, FailureRate: 100}
		waited := func(c *caller) time.Duration {
			s.Enter(c)
			began := time.Now()
			_, _ = s.Paced(func(bool) (*tls.Config, error) { return new(tls.Config), nil }, c, nil)(true)
			return time.Since(began)
		}
		var last *caller
		for i := 1; i <= handshakesAtOnce+3; i++ {
			last = &caller{host: 1}
			if got, want := waited(last), time.Duration(max(i-handshakesAtOnce, 0))*handshakeStep; got != want {
				t.Errorf("caller %d waited %v, want %v", i, got, want)
			}
		}
		if got := waited(&caller{host: 2}); got != 0 {
			t.Errorf("another address waited %v", got)
		}
		time.AfterFunc(time.Millisecond, func() { s.Authenticated(last) })
		if got := waited(&caller{host: 1}); got != time.Millisecond {
			t.Errorf("waited %v, although a caller got in after 1ms", got)
		}
		for range s.FailureRate * 3 / 4 {
			failing := &caller{host: 1}
			s.Enter(failing)
			s.Ended(failing)
		}
		if got := waited(&caller{host: 1}); got != 750*time.Millisecond {
			t.Errorf("waited %v after many failures, want 750ms, when they are forgotten", got)
		}
	})
}

func TestEvictedConnectionGetsNoHandshake(t *testing.T) {
	s := &Unauthenticated{Max: 1, FailureRate: 100, Refused: func(net.Addr, string) {}}
	first := &caller{host: 1}
	s.Enter(first)
	s.Enter(&caller{host: 1})
	if _, err := s.Paced(func(bool) (*tls.Config, error) { return new(tls.Config), nil }, first, nil)(true); err == nil {
		t.Error("the handshake begins")
	}
}
