package memnet

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const (
	testRate = 10 * MiBPerSecond
	payload  = 10 << 20 // one second at testRate
)

// star is a sender with testRate, and one connection from each of several receiving hosts.
type star struct {
	*Network
	sender    netip.Addr
	receivers []netip.Addr
	out, in   []net.Conn
}

func newStar(t *testing.T, receivers int) *star {
	t.Helper()
	s := &star{Network: New(latency)}
	s.sender = s.AddHost("sender")
	s.SetRate(s.sender, testRate)
	l, err := s.Listen(t.Context(), "tcp", "sender:1")
	if err != nil {
		t.Fatal(err)
	}
	for i := range receivers {
		ip := s.AddHost(fmt.Sprint("receiver-", i))
		in, err := s.DialFrom(ip)(t.Context(), "tcp", "sender:1")
		if err != nil {
			t.Fatal(err)
		}
		out, _ := l.Accept()
		s.receivers, s.in, s.out = append(s.receivers, ip), append(s.in, in), append(s.out, out)
		t.Cleanup(func() { _ = errors.Join(in.Close(), out.Close()) })
	}
	return s
}

func (s *star) send(i, bytes int) {
	go func() {
		_, _ = s.out[i].Write(make([]byte, bytes))
		_ = s.out[i].Close()
	}()
}

// expect reads a connection to its end, which must come after the given time.
func (s *star) expect(t *testing.T, i int, bytes int64, want time.Duration) {
	t.Helper()
	began := time.Now()
	n, err := io.Copy(io.Discard, s.in[i])
	if took := time.Since(began); n != bytes || err != nil || (took-want).Abs() > queueTime+5*time.Millisecond {
		t.Errorf("receiver %d read %d bytes in %v, %v; want %d in %v", i, n, took, err, bytes, want)
	}
}

func TestConnectionsShareTheRateEqually(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStar(t, 3)
		s.send(0, payload)
		s.send(1, payload/2)
		s.send(2, 100)
		var wg sync.WaitGroup
		wg.Go(func() { s.expect(t, 0, payload, 1500*time.Millisecond) })
		wg.Go(func() { s.expect(t, 1, payload/2, time.Second) })
		wg.Go(func() { s.expect(t, 2, 100, 0) })
		wg.Wait()
		if all, one := s.Sent(s.sender), s.SentTo(s.sender, s.receivers[1]); all != payload*3/2+100 || one != payload/2 {
			t.Errorf("counted %d bytes, and %d to the second receiver", all, one)
		}
	})
}

func TestFrozenOrCutReceiverTakesNoBandwidth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStar(t, 3)
		s.Cut(s.sender, s.receivers[2], false)
		for i := range 3 {
			s.send(i, payload)
		}
		s.expect(t, 0, payload, time.Second+testRate.Time(receiveBytes))
		s.expect(t, 1, payload, time.Second-testRate.Time(receiveBytes))
		s.Heal(s.sender, s.receivers[2])
		s.expect(t, 2, payload, time.Second)
	})
}

func TestWriteBlocksUntilTheLinkHasTakenAllButTheSendBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStar(t, 1)
		go func() { _, _ = io.Copy(io.Discard, s.in[0]) }()
		out := s.out[0].(*conn)
		_ = out.SetWriteBuffer(64 << 10)
		_ = out.SetWriteDeadline(time.Now().Add(time.Second / 2))
		n, err := out.Write(make([]byte, payload))
		if n < payload/2 || n > payload/2+100<<10 || out.Unsent() > 64<<10 || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("wrote %d bytes in half a second, of which %d are unsent, %v", n, out.Unsent(), err)
		}
	})
}

func TestDelayBelongsToAPairOfHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStar(t, 2)
		s.SetDelay(s.receivers[0], s.sender, 100*time.Millisecond)
		s.send(0, payload)
		s.expect(t, 0, payload, 1100*time.Millisecond)
		s.send(1, payload)
		s.expect(t, 1, payload, time.Second)
	})
}

func TestConnectionStartsSlowly(t *testing.T) {
	for _, queue := range []Queue{PerConnection, Shared} {
		synctest.Test(t, func(t *testing.T) {
			const oneWay, threeFlights = 100 * time.Millisecond, 6 * initialWindow
			s := newStar(t, 1)
			s.SetQueue(s.sender, queue)
			s.SetDelay(s.sender, s.receivers[0], oneWay)
			s.send(0, threeFlights)
			s.expect(t, 0, threeFlights, 5*oneWay)
		})
	}
}

func TestSharedQueueDropsPackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const receivers = 40 // their first flights do not fit into the queue
		s := newStar(t, receivers)
		s.SetQueue(s.sender, Shared)
		for i := range receivers {
			s.send(i, initialWindow)
		}
		began := time.Now()
		for _, in := range s.in {
			_, _ = io.Copy(io.Discard, in)
		}
		if took := time.Since(began); took < minRetransmit || took > 4*minRetransmit {
			t.Errorf("the last receiver had its bytes after %v, want a retransmission timeout or two", took)
		}
	})
}

func TestReceiveRateLimitsAFastSender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStar(t, 1)
		s.SetReceiveRate(s.receivers[0], testRate/10)
		s.send(0, payload/10)
		s.expect(t, 0, payload/10, time.Second)
	})
}
