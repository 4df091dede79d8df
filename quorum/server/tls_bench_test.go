//go:build unix

package server

import (
	"bufio"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// compared is one of two quorums that are compared.
type compared struct {
	*cluster
	keeper   *issuer          // nil: plain
	security *client.Security // nil: plain
}

// BenchmarkTLS alternates the same operation between a plaintext quorum and a TLS quorum. Each case
// prepares a quorum and returns a function that takes one measurement.
func BenchmarkTLS(b *testing.B) {
	for _, test := range []struct {
		name    string
		prepare func(compared) func() time.Duration
	}{
		{"append-1KiB", func(s compared) func() time.Duration { return s.appends(1) }},
		{"append-4MiB", func(s compared) func() time.Duration { return s.appends(4 << 10) }},
		{"fetch-1MiB", compared.fetches},
		{"handoff-gap", compared.handoffs},
		{"connect-cpu", compared.connections},
	} {
		b.Run(test.name, func(b *testing.B) {
			const unpaced = "max.connection.creation.rate=1000000"
			c, k := newSecureSocketCluster(b, 3, 0, unpaced)
			secure := test.prepare(compared{c, k, &client.Security{TLS: k.tls(identity.Name{Kind: identity.Operator})}})
			plain := test.prepare(compared{cluster: newSocketCluster(b, 3, 0, unpaced)})
			took := latencies{}
			for b.Loop() {
				took["plain"] = append(took["plain"], plain())
				took["tls"] = append(took["tls"], secure())
			}
			took.report(b)
			b.ReportMetric(took.percentile("tls", 50)/took.percentile("plain", 50), "x-plain")
		})
	}
}

// appends measures the time until count records of 1 KiB are acknowledged.
func (s compared) appends(count int) func() time.Duration {
	s.leader()
	producer, value := s.appender(s.keeper), make([]byte, 1<<10)
	s.append(producer, keyed("warm", "up"))
	return func() time.Duration {
		records := make([]*kgo.Record, count)
		for i := range records {
			records[i] = &kgo.Record{Key: []byte("k"), Value: value}
		}
		return timed(func() { s.append(producer, records...) })
	}
}

func (s compared) fetches() func() time.Duration {
	w := newWire(s.t, s.leader())
	w.conn = s.secure(w.conn)
	request := fetchOf(0, 1<<20)
	w.ask(request) // the first frame must be small
	fill(w, batchOf(s.t, 1000, 17), 2<<20)
	if got := w.ask(request); got < 900<<10 {
		s.t.Fatalf("an answer of %d bytes to a Fetch of 1 MiB", got)
	}
	return func() time.Duration { return timed(func() { w.ask(request) }) }
}

// handoffs measures the write gap, as the old leader reports it.
func (s compared) handoffs() func() time.Duration {
	admin := &client.Client{Security: s.security}
	return func() time.Duration {
		leader := s.leader()
		var accepted *status.HandoffAccepted
		s.await("a handoff to begin", func() bool {
			var err error
			accepted, err = admin.Handoff(s.t.Context(), leader.Listeners[config.Admin], status.HandoffRequest{}, true)
			return err == nil
		})
		done, err := admin.AwaitHandoff(s.t.Context(), accepted, []string{leader.Listeners[config.Health]}, func(status.Handoff) {})
		if err != nil || done.Phase != status.Succeeded {
			s.t.Fatalf("handoff: %+v, %v", done, err)
		}
		return done.WriteGap.Std()
	}
}

// connections measures the CPU time, on both ends, of a new connection and its first request. With TLS
// both ends present a certificate.
func (s compared) connections() func() time.Duration {
	const each = 20 // the kernel counts in ticks
	address := s.leader().Listeners[config.Controller]
	used := func() time.Duration {
		var u syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	return func() time.Duration {
		before := used()
		for range each {
			conn, err := net.Dial("tcp", address)
			if err == nil {
				conn = s.secure(conn)
				_, err = transport.Handshake(conn, bufio.NewReader(conn), "test")
				_ = conn.Close()
			}
			if err != nil {
				s.t.Fatal(err)
			}
		}
		return (used() - before) / each
	}
}

func (s compared) secure(conn net.Conn) net.Conn {
	if s.security == nil {
		return conn
	}
	conn, _, err := transport.Connect(s.t.Context(), conn, s.security.TLS)
	if err != nil {
		s.t.Fatal(err)
	}
	return conn
}
