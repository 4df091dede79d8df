package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// answerStandbys responds to the request "standby" with "true" or "false", and echoes all others.
func answerStandbys(in *Inbound) error {
	if string(in.Frame) != "standby" {
		return echo(in)
	}
	in.Reply([][]byte{frame(fmt.Sprint(in.Conn.StandBy()))})
	return nil
}

func standBy(t *testing.T, c net.Conn, want bool) net.Conn {
	t.Helper()
	if _, err := c.Write(frame("standby")); err != nil {
		t.Fatal(err)
	}
	if got := readFrame(t, c); got != fmt.Sprint(want) {
		t.Fatalf("admitted: %s, want %t", got, want)
	}
	return c
}

func wantEvicted(t *testing.T, c net.Conn) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(time.Minute))
	if got, err := io.ReadAll(c); err != nil || string(got) != wire.EvictionNotice {
		t.Errorf("got %q and %v, want the notice of an eviction", got, err)
	}
}

func TestStandbyGetsOnlySpareConnectionsAndIsEvictedFirst(t *testing.T) {
	for name, limits := range map[string]Limits{"of the listener": {Connections: 4}, "of an address": {PerIP: 4}} {
		t.Run(name, func(t *testing.T) {
			const ip = "10.0.0.1"
			s := &Server{Limits: limits, Handle: answerStandbys}
			s.Refused = func(_ net.Addr, why string) { t.Errorf("reported as a refusal: %s", why) }
			inBubble(t, s, func(t *testing.T, dial func(string) net.Conn) {
				oldest := dial(ip)
				time.Sleep(time.Minute)
				used, standby := standBy(t, dial(ip), true), standBy(t, dial(ip), true)
				refused := standBy(t, dial(ip), false)
				if err := exchange(used, "fetch"); err != nil {
					t.Fatal(err)
				}
				newcomer := dial(ip)
				wantEvicted(t, standby)
				for i, c := range []net.Conn{oldest, used, refused, newcomer} {
					if !isOpen(c) {
						t.Errorf("connection %d was closed", i)
					}
				}
			})
		})
	}
}

func TestStandbyGetsOnlySpareMemory(t *testing.T) {
	var percent atomic.Int64
	s := &Server{Limits: Limits{Idle: time.Second}, Handle: answerStandbys, MemoryUse: func() float64 { return float64(percent.Load()) / 100 }}
	inBubble(t, s, func(t *testing.T, dial func(string) net.Conn) {
		standby := standBy(t, dial("10.0.0.1"), true)
		percent.Store(70)
		standBy(t, dial("10.0.0.1"), false)
		time.Sleep(time.Minute)
		if !isOpen(standby) || s.Standbys() != 1 {
			t.Fatalf("%d standbys are left after the idle timeout, want 1", s.Standbys())
		}
		percent.Store(85)
		wantEvicted(t, standby)
	})
}

func TestHandshakesOfStandbysComeLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const standbys, others = 40, 4
		s := startSlowServer(t, standbys) // so the others also need places
		config := s.client.Clone()
		config.NextProtos = []string{wire.StandbyProtocol}
		var connected atomic.Int32
		for i := range 2 * standbys { // they keep coming, and the queue otherwise prefers the newest connection
			if i == standbys {
				for range others {
					s.mustLogIn(s.newHost(), standbys*handshakeCost/2) // each step may wait for the one that has begun
				}
			}
			raw := s.dial(s.newHost())
			s.clients.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
				defer cancel()
				if conn, _, err := Connect(ctx, raw, config); err == nil && exchange(conn, "login") == nil {
					connected.Add(1)
				}
			})
			time.Sleep(2 * time.Millisecond)
		}
		s.clients.Wait()
		if n := connected.Load(); n < standbys-2*others || s.refused.Load() > 0 {
			t.Errorf("%d standbys have connected, with %d refusals; want about %d, and none", n, s.refused.Load(), standbys)
		}
	})
}

func TestOnlyTheALPNExtensionMarksAStandby(t *testing.T) {
	for _, row := range []struct {
		host      string
		protocols []string
		want      bool
	}{
		{"orders", []string{wire.StandbyProtocol}, true},
		{"", []string{"h2", wire.StandbyProtocol}, true},
		{"orders", []string{wire.StandbyProtocol + "-2"}, false},
		{wire.StandbyProtocol, nil, false},
		{wire.StandbyProtocol + "-bootstrap.shop.svc", []string{"h2"}, false},
	} {
		client, server := net.Pipe()
		go tls.Client(client, &tls.Config{ServerName: row.host, NextProtos: row.protocols, InsecureSkipVerify: true}).Handshake() //nolint:errcheck // it gets no response
		hello := make([]byte, handshakeBytes)
		n, err := server.Read(hello)
		server.Close()
		if err != nil {
			t.Fatal(err)
		}
		markEnd := bytes.LastIndex(hello, []byte(wire.StandbyProtocol)) + len(wire.StandbyProtocol)
		for size := range n + 1 { // the read buffer may hold only a part of the record
			if got, want := offersProtocol(hello[:size], wire.StandbyProtocol), row.want && size >= markEnd; got != want {
				t.Fatalf("%d of %d bytes of a ClientHello for %q with the protocols %q: got %t, want %t", size, n, row.host, row.protocols, got, want)
			}
		}
	}
}

func TestStandbysDoNotUseUpTheRateOfNewConnections(t *testing.T) {
	const rate = 10
	t.Run("plaintext", func(t *testing.T) {
		s := &Server{Limits: Limits{AcceptRate: rate}, Handle: answerStandbys}
		inBubble(t, s, func(t *testing.T, dial func(string) net.Conn) {
			began := time.Now()
			for range 10 * rate {
				standBy(t, dial("10.0.0.1"), true)
			}
			if err := exchange(dial("10.0.0.2"), "write"); err != nil || time.Since(began) > time.Second {
				t.Errorf("a writer got its response after %v, with the error %v", time.Since(began), err)
			}
		})
	})
	t.Run("TLS", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := startSlowServer(t, 1000)
			plain := s.client
			s.client = plain.Clone()
			s.client.NextProtos = []string{wire.StandbyProtocol}
			hello := s.hello()
			s.client = plain
			for range 4 * s.Limits.AcceptRate { // at that rate, the last would be accepted after three seconds
				_, _ = s.dial(s.newHost()).Write(hello)
			}
			s.mustLogIn(s.newHost(), 2*time.Second)
			s.clients.Wait()
		})
	})
}

// The race detector checks that Enter does not read the mark without the mutex.
func TestClientHelloThatArrivesDuringAnEvictionChangesNothing(t *testing.T) {
	refusals := 0
	s := &Unauthenticated{Max: 1, FailureRate: 100, Refused: func(net.Addr, string) { refusals++ }}
	defer s.Close()
	first, second := net.Pipe()
	evicted, _ := s.Enter(first)
	marked := make(chan struct{})
	go func() {
		defer close(marked)
		<-evicted.ended
		evicted.markStandby()
	}()
	_, entered := s.Enter(second)
	<-marked
	if !entered || refusals != 1 {
		t.Errorf("entered: %t, with %d refusals; want true, and one", entered, refusals)
	}
}
