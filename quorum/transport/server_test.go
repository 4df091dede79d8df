package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// serve runs a Server on loopback until the test ends.
func serve(t *testing.T, s *Server) (address string) {
	t.Helper()
	ln, err := memnet.For(t).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	serveOn(t, ln, s)
	return ln.Addr().String()
}

func serveOn(t *testing.T, ln net.Listener, s *Server) {
	served := make(chan error, 1)
	go func() { served <- s.Serve(ln) }()
	t.Cleanup(func() {
		s.Close()
		if err := <-served; err != nil {
			t.Errorf("Serve returned %v", err)
		}
	})
}

func dial(t *testing.T, address string) net.Conn {
	t.Helper()
	c, err := memnet.For(t).Dial(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(10 * time.Second))
	return c
}

func frame(payload string) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(payload))), payload...)
}

func readFrame(t *testing.T, c net.Conn) string {
	t.Helper()
	size, err := frameSize(c, 8<<20)
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, size)
	if _, err := io.ReadFull(c, b); err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// echo answers each frame with itself.
func echo(in *Inbound) error {
	in.Reply([][]byte{frame(string(in.Frame))})
	return nil
}

func TestAnswersKeepTheOrderOfRequests(t *testing.T) {
	requests := make(chan *Inbound, 4)
	s := &Server{Limits: Limits{InFlight: 4}, Handle: func(in *Inbound) error { requests <- in; return nil }}
	c := dial(t, serve(t, s))
	var held []*Inbound
	for i := range 4 {
		_, _ = c.Write(frame(fmt.Sprint(i)))
		held = append(held, <-requests)
	}
	held[3].Reply([][]byte{frame("3")})
	held[2].Drop()
	held[1].Reply([][]byte{frame("1")})
	held[0].Reply([][]byte{frame("0")[:4], []byte("0")})
	for _, want := range []string{"0", "1", "3"} {
		if got := readFrame(t, c); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// A member can be stopped before the goroutine of a listener has run. The race detector checks this test.
func TestConnectionsAreCountedWhileTheServerStarts(t *testing.T) {
	s := &Server{}
	counted := make(chan int)
	go func() { counted <- s.Connections() + s.Standbys() }()
	s.start()
	if n := <-counted; n != 0 {
		t.Errorf("a new server has %d connections", n)
	}
}

func TestInFlightBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requests := make(chan *Inbound, 10)
		s := &Server{Limits: Limits{InFlight: 2}, Handle: func(in *Inbound) error { requests <- in; return nil }}
		c := dial(t, serve(t, s))
		for i := range 3 {
			_, _ = c.Write(frame(fmt.Sprint(i)))
		}
		first := <-requests
		<-requests
		select {
		case in := <-requests:
			t.Fatalf("request %q was taken although two were open", in.Frame)
		case <-time.After(50 * time.Millisecond):
		}
		first.Reply([][]byte{frame("0")})
		<-requests
	})
}

func TestFrameTooLargeClosesWithoutAllocating(t *testing.T) {
	why := make(chan error, 1)
	s := &Server{Limits: DefaultLimits(), Handle: echo, Closed: func(_ *Conn, err error) { why <- err }}
	c := dial(t, serve(t, s))
	_, _ = c.Write(frame("warm"))
	readFrame(t, c)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, _ = c.Write([]byte{0x7f, 0xff, 0xff, 0xff})
	err := <-why
	runtime.ReadMemStats(&after)
	if err == nil || errors.Is(err, io.EOF) {
		t.Errorf("closed for %v", err)
	}
	if grew := after.TotalAlloc - before.TotalAlloc; grew > 16<<10 {
		t.Errorf("%d bytes were allocated for a frame that never came", grew)
	}
	if _, err := c.Read(make([]byte, 1)); err == nil {
		t.Error("the connection is still open")
	}
}

func TestDeadlines(t *testing.T) {
	const short = 30 * time.Millisecond
	for name, test := range map[string]struct {
		limits Limits
		send   []byte
	}{
		"nothing is ever sent":    {Limits{FirstByte: short}, nil},
		"the length does not end": {Limits{Frame: short}, []byte{0, 0}},
		"the frame does not end":  {Limits{Frame: short, QueuedBytes: 1 << 30}, []byte{0, 7, 0, 0, 1, 2, 3}},
		"idle after a request":    {Limits{Idle: short}, frame("x")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				why := make(chan error, 1)
				s := &Server{Limits: test.limits, Handle: echo, Closed: func(_ *Conn, err error) { why <- err }}
				c := dial(t, serve(t, s))
				_, _ = c.Write(test.send)
				var timeout net.Error
				if err := <-why; !errors.As(err, &timeout) || !timeout.Timeout() {
					t.Errorf("closed for %v", err)
				}
			})
		})
	}
}

func TestQueuedBytesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requests := make(chan *Inbound, 10)
		s := &Server{Limits: Limits{InFlight: 4, QueuedBytes: 1000}, Handle: func(in *Inbound) error { requests <- in; return nil }}
		address := serve(t, s)
		a, b := dial(t, address), dial(t, address)
		_, _ = a.Write(frame(string(make([]byte, 600))))
		first := <-requests
		_, _ = b.Write(frame(string(make([]byte, 600))))
		select {
		case <-requests:
			t.Fatal("more was read than may be in memory")
		case <-time.After(50 * time.Millisecond):
		}
		first.Reply([][]byte{frame("done")})
		(<-requests).Reply([][]byte{frame("done")})
		readFrame(t, b)

		// The request of a closed connection stays in memory until its response, and releases its share of the budget then.
		_, _ = a.Write(frame(string(make([]byte, 900))))
		held := <-requests
		_ = a.Close()
		_, _ = b.Write(frame(string(make([]byte, 900))))
		time.Sleep(50 * time.Millisecond)
		if len(requests) > 0 {
			t.Error("closing a connection let more be read than may be in memory")
		}
		held.Reply(nil)
		(<-requests).Reply([][]byte{frame("done")})
	})
}

func TestAFailedRequestReleasesItsBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var handled atomic.Int32
		address := serve(t, &Server{Limits: Limits{QueuedBytes: 1000}, Handle: func(*Inbound) error { handled.Add(1); return io.ErrShortBuffer }})
		for range 3 {
			_, _ = dial(t, address).Write(frame(string(make([]byte, 900))))
		}
		time.Sleep(time.Second)
		if got := handled.Load(); got != 3 {
			t.Errorf("%d of 3 requests were read", got)
		}
	})
}

// Unread responses have the same memory limit as requests. At the limit, the server closes the
// connection that has not read for the longest time.
func TestUnreadAnswersAreBounded(t *testing.T) {
	const answer = 16 << 20 // more than the kernel takes in for a client that does not read
	refused := make(chan string, 1)
	address := serve(t, &Server{
		Limits: Limits{InFlight: 1, QueuedBytes: 5 * answer / 2},
		Handle: func(in *Inbound) error {
			in.Reply([][]byte{make([]byte, answer)})
			return nil
		},
		Refused: func(remote net.Addr, _ string) { refused <- remote.String() },
	})
	var clients []net.Conn
	for range 3 {
		c := dial(t, address)
		clients = append(clients, c)
		if _, err := c.Write(frame("ask")); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(c, make([]byte, 1)); err != nil { // its answer is on its way
			t.Fatal(err)
		}
	}
	if got, want := <-refused, clients[0].LocalAddr().String(); got != want {
		t.Errorf("%s had to end, want the first, %s", got, want)
	}
	for i, c := range clients {
		n, _ := io.CopyN(io.Discard, c, answer-1)
		if whole := n == answer-1; whole != (i > 0) {
			t.Errorf("client %d has read %d bytes of its answer", i, n)
		}
	}
}

func TestDrainAnswersWhatWasRead(t *testing.T) {
	requests := make(chan *Inbound, 1)
	s := &Server{Limits: DefaultLimits(), Handle: func(in *Inbound) error { requests <- in; return nil }}
	address := serve(t, s)
	busy, idle := dial(t, address), dial(t, address)
	_, _ = busy.Write(frame("x"))
	in := <-requests
	await(t, "both are accepted", func() bool { return s.Connections() == 2 })
	drained := make(chan struct{})
	go func() { s.Drain(t.Context()); close(drained) }()
	if _, err := idle.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the idle connection ended with %v", err)
	}
	select {
	case <-drained:
		t.Fatal("drained with an open request")
	default:
	}
	in.Reply([][]byte{frame("last")})
	if got := readFrame(t, busy); got != "last" {
		t.Errorf("got %q", got)
	}
	<-drained
	if _, err := net.Dial("tcp", address); err == nil {
		t.Error("the listener is still open")
	}
}

func TestDrainGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requests := make(chan *Inbound, 1)
		s := &Server{Limits: DefaultLimits(), Handle: func(in *Inbound) error { requests <- in; return nil }}
		c := dial(t, serve(t, s))
		_, _ = c.Write(frame("x"))
		<-requests
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		s.Drain(ctx)
	})
}

func TestHandlerErrorClosesTheConnection(t *testing.T) {
	why := make(chan error, 1)
	bad := errors.New("bad")
	s := &Server{Limits: DefaultLimits(), Handle: func(in *Inbound) error { return bad }, Closed: func(_ *Conn, err error) { why <- err }}
	c := dial(t, serve(t, s))
	_, _ = c.Write(frame("x"))
	if err := <-why; !errors.Is(err, bad) {
		t.Errorf("closed for %v", err)
	}
}

func TestPacer(t *testing.T) {
	p := pacer{perSecond: 10}
	now := time.Unix(1000, 0)
	for i := range 10 {
		if d := p.take(now); d > 0 {
			t.Errorf("event %d of a burst waits %v", i, d)
		}
	}
	if d := p.take(now); d != 100*time.Millisecond {
		t.Errorf("the eleventh waits %v, want 100ms", d)
	}
	if d := p.take(now.Add(5 * time.Second)); d > 0 {
		t.Errorf("after a quiet time one waits %v", d)
	}
}

func TestCloseAfterResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Server{Limits: DefaultLimits(), Handle: func(in *Inbound) error {
			time.AfterFunc(time.Second, func() { in.Reply([][]byte{frame("last")}) })
			return ErrCloseAfterResponses
		}}
		c := dial(t, serve(t, s))
		_, _ = c.Write(append(frame("first"), frame("ignored")...))
		if got, err := io.ReadAll(c); err != nil || string(got) != string(frame("last")) {
			t.Errorf("got %q, %v; want one response and the end", got, err)
		}
	})
}
