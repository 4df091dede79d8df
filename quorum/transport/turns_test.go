package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
)

const handshakeCost = 50 * time.Millisecond

// slowServer is a TLS listener on a host with little CPU. A client authenticates with the request "login".
type slowServer struct {
	*Server
	t       *testing.T
	net     *memnet.Network
	ip      netip.Addr
	client  *tls.Config
	refused atomic.Int32
	clients sync.WaitGroup
}

func startSlowServer(t *testing.T, maxUnauthenticated int) *slowServer {
	server, client := certificate(t)
	client.CurvePreferences = []tls.CurveID{tls.X25519} // cheaper in real time
	s := &slowServer{t: t, net: memnet.New(time.Millisecond), client: client}
	s.ip = s.net.AddHost("member")
	s.net.SetCPU(s.ip, memnet.CPU{Handshake: handshakeCost})
	s.Server = &Server{
		Limits:          Limits{InFlight: 1, AcceptRate: 200, FirstByte: 10 * time.Second},
		Secure:          func(bool) (*tls.Config, error) { return server, nil },
		Unauthenticated: &Unauthenticated{Max: maxUnauthenticated, FailureRate: 5, Refused: func(net.Addr, string) { s.refused.Add(1) }},
		Handle: func(in *Inbound) error {
			in.Conn.Authenticated = in.Conn.Authenticated || string(in.Frame) == "login"
			return echo(in)
		},
	}
	ln, err := s.net.Listen(t.Context(), "tcp", "member:1")
	if err != nil {
		t.Fatal(err)
	}
	serveOn(t, ln, s.Server)
	return s
}

func (s *slowServer) newHost() netip.Addr { return s.net.AddHost("client") }

func (s *slowServer) dial(from netip.Addr) net.Conn {
	conn, err := s.net.DialFrom(from)(s.t.Context(), "tcp", "member:1")
	if err != nil {
		panic(err)
	}
	s.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// logIn connects and logs in, or hangs up after the timeout.
func (s *slowServer) logIn(from netip.Addr, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
	defer cancel()
	raw := s.dial(from)
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	conn, _, err := Connect(ctx, raw, s.client)
	if err != nil {
		return nil, err
	}
	return conn, errors.Join(exchange(conn, "hello"), exchange(conn, "login"))
}

func exchange(conn net.Conn, request string) error {
	if _, err := conn.Write(frame(request)); err != nil {
		return err
	}
	_, err := io.ReadFull(conn, frame(request))
	return err
}

// mustLogIn starts a client that must log in with its first connection.
func (s *slowServer) mustLogIn(from netip.Addr, timeout time.Duration) {
	s.clients.Go(func() {
		if _, err := s.logIn(from, timeout); err != nil {
			s.t.Errorf("a client has not logged in within %v: %v", timeout, err)
		}
	})
}

// hello returns the first message of a handshake.
func (s *slowServer) hello() []byte {
	here, there := net.Pipe()
	defer here.Close()
	go func() { _ = tls.Client(there, s.client).Handshake() }()
	hello := make([]byte, handshakeBytes)
	n, _ := here.Read(hello)
	return hello[:n]
}

func TestOpenConnectionsAreServedWhileAFleetConnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fleet = 150 // more than the listener holds, and for longer than FirstByte
		s := startSlowServer(t, 120)
		open, err := s.logIn(s.newHost(), time.Second)
		if err != nil {
			t.Fatal(err)
		}
		before := s.net.Usage(s.ip)
		for range fleet {
			s.mustLogIn(s.newHost(), time.Minute)
		}
		const watched = fleet * handshakeCost
		for start := time.Now(); time.Since(start) < watched; time.Sleep(handshakeCost / 3) {
			began := time.Now()
			if err := exchange(open, "ping"); err != nil || time.Since(began) > 2*handshakeCost {
				t.Errorf("a request took %v, want at most two handshakes of %v; error: %v", time.Since(began), handshakeCost, err)
				break
			}
		}
		if busy := s.net.Usage(s.ip).Busy - before.Busy; busy > watched/2+2*handshakeCost {
			t.Errorf("handshakes took %v of %v, want at most half", busy, watched)
		}
		s.clients.Wait()
		if n := s.refused.Load(); n > 0 {
			t.Errorf("%d connections were refused, want all to wait", n)
		}
	})
}

// Clients that give up after a second keep the queue much longer than that. They all share one address.
func TestImpatientAndPatientClientsBothGetThrough(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fleet = 60
		const enough = 3 * fleet * 2 * handshakeCost
		s := startSlowServer(t, 1000)
		shared, began := s.newHost(), time.Now()
		for i := range fleet {
			time.Sleep(time.Second / fleet)
			if i%10 == 0 {
				s.mustLogIn(shared, enough/4)
			}
			s.clients.Go(func() {
				for time.Since(began) < enough {
					if _, err := s.logIn(shared, time.Second); err == nil {
						return
					}
				}
				t.Errorf("client %d has not logged in after %v", i, enough)
			})
		}
		s.clients.Wait()
		if n := s.refused.Load(); n > 0 {
			t.Errorf("%d connections were refused, although no login has failed", n)
		}
	})
}

func TestClientsThatHungUpCostNoHandshakeAndNoRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSlowServer(t, 100)
		from, hello := s.newHost(), s.hello()
		for range 3 * s.Limits.AcceptRate {
			conn := s.dial(from)
			_, _ = conn.Write(hello)
			_ = conn.Close()
		}
		s.mustLogIn(from, 3*handshakeCost)
		s.clients.Wait()
		if n := s.net.Usage(s.ip).Handshakes; n != 1 {
			t.Errorf("the server has computed %d handshakes, want 1", n)
		}
	})
}

func TestSilentClientsKeepNoOneOut(t *testing.T) {
	for _, part := range []string{"nothing", "half a hello", "a hello"} {
		synctest.Test(t, func(t *testing.T) {
			s := startSlowServer(t, 10)
			hello := s.hello()
			sent := map[string][]byte{"half a hello": hello[:len(hello)/2], "a hello": hello}[part]
			for range 20 {
				_, _ = s.dial(s.newHost()).Write(sent)
			}
			time.Sleep(20 * 2 * handshakeCost)
			s.mustLogIn(s.newHost(), 3*handshakeCost)
			s.clients.Wait()
		})
	}
}

func TestOneAddressDoesNotDelayTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSlowServer(t, 40)
		busy, hello := s.newHost(), s.hello()
		for i := range 150 {
			_, _ = s.dial(busy).Write(hello)
			if i == 50 {
				s.mustLogIn(s.newHost(), 20*handshakeCost) // the queue takes 80 times the cost
			}
		}
		s.clients.Wait()
		if n := s.net.Usage(s.ip).Handshakes; n > 10 {
			t.Errorf("the server has computed %d handshakes, want none for evicted connections", n)
		}
	})
}

func TestRequestsBeforeALoginAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSlowServer(t, 100)
		conn, _, err := Connect(t.Context(), s.dial(s.newHost()), s.client)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		const requests = 1000
		began := time.Now()
		for i := range requests {
			_, _ = conn.Write(frame(fmt.Sprint(i)))
		}
		for range requests {
			readFrame(t, conn)
		}
		if took, least := time.Since(began), requests*stepCost; took < least {
			t.Errorf("%d requests took %v, want at least %v", requests, took, least)
		}
	})
}

func TestDrainDoesNotWaitForTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSlowServer(t, 20)
		hello := s.hello()
		for range 30 {
			_, _ = s.dial(s.newHost()).Write(hello)
		}
		began := time.Now()
		s.Drain(t.Context())
		if took := time.Since(began); took > handshakeCost {
			t.Errorf("Drain took %v, want at most the running handshake of %v", took, handshakeCost)
		}
	})
}

func TestHangUpIsSeenBehindUnreadBytes(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs POLLRDHUP")
	}
	ln, err := memnet.For(t).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	client := dial(t, ln.Addr().String())
	conn, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, _ = client.Write([]byte("hello"))
	if _, err := conn.Read(make([]byte, 1)); err != nil || hasHungUp(conn) {
		t.Fatalf("an open connection counts as closed; error: %v", err)
	}
	_ = client.Close()
	await(t, "the hang-up is seen", func() bool { return hasHungUp(conn) })
}
