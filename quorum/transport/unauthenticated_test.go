package transport

import (
	"io"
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
			why   error
			want  int // of 100
		}{
			{"callers that log in", 0, 1, true, ErrCloseAfterResponses, 100},
			{"callers that hang up", 0, 1, false, io.EOF, 100},
			{"callers that do not", 0, 1, false, ErrCloseAfterResponses, 10},
			{"another address", 0, 2, false, ErrCloseAfterResponses, 10},
			{"half a second later", time.Second / 2, 1, false, ErrCloseAfterResponses, 5},
			{"an hour later", time.Hour, 1, false, ErrCloseAfterResponses, 10},
		} {
			time.Sleep(step.after)
			got := 0
			for range 100 {
				c := &caller{host: step.host}
				p, ok := s.Enter(c)
				if ok {
					got++
				}
				if step.known {
					p.Authenticated()
				}
				p.End(step.why)
			}
			if got != step.want {
				t.Errorf("%s: %d were let in, want %d", step.what, got, step.want)
			}
		}
		if len(s.failures) != 1 || len(s.open)+len(s.sources) != 0 {
			t.Errorf("%d addresses and %d connections are remembered, want 1 and 0", len(s.failures), len(s.open)+len(s.sources))
		}
	})
}

func TestRefusalsDoNotWaitForAThrottledListener(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := fewStrangers()
		for range s.FailureRate {
			p, _ := s.Enter(&caller{host: 1})
			p.End(ErrCloseAfterResponses)
		}
		for range s.Max {
			p, _ := s.Enter(&caller{host: 2})
			p.enqueue()
		}
		s.duty.charge(time.Now(), pauseMax)
		began := time.Now()
		for host, what := range map[byte]string{1: "fails too often", 2: "fills the queue"} {
			if _, ok := s.Enter(&caller{host: host}); ok || time.Since(began) > 0 {
				t.Errorf("an address that %s: entered: %t, after %v; want a refusal at once", what, ok, time.Since(began))
			}
		}
		if _, ok := s.Enter(&caller{host: 3}); !ok || len(s.failures) != 1 {
			t.Errorf("another address entered: %t, and %d addresses have failed; want true and 1", ok, len(s.failures))
		}
	})
}
