package transport

import (
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// holdRequests connects to a Server that responds to nothing by itself. next sends a request and
// returns it as the Server has received it.
func holdRequests(t *testing.T) (c net.Conn, next func() *Inbound) {
	requests := make(chan *Inbound, 1)
	s := &Server{Limits: Limits{InFlight: 4}, Handle: func(in *Inbound) error { requests <- in; return nil }}
	c = dial(t, serve(t, s))
	return c, func() *Inbound {
		_, _ = c.Write(frame("request"))
		return <-requests
	}
}

// Only a real socket has the fast path for small responses.
func TestASmallResponseWaitsForTheOneThatIsBeingSent(t *testing.T) {
	c, next := holdRequests(t)
	large := strings.Repeat("x", 4*smallMessage)
	var paused atomic.Bool
	sending := make(chan struct{})
	resume := make(chan struct{})
	next().ReplyPaced([][]byte{frame(large)}, nil, Pacing{Done: func() {}, Yield: func() float64 {
		if !paused.Swap(true) {
			close(sending)
			<-resume
		}
		return 0
	}})

	<-sending
	next().Reply([][]byte{frame("small")})
	close(resume)

	for i, want := range []string{large, "small"} {
		if got := readFrame(t, c); got != want {
			t.Fatalf("response %d is %d bytes of %q, want %d bytes", i, len(got), strings.Trim(got, "x"), len(want))
		}
	}
}

func TestALargeResponseOfManyPiecesWaitsForItsReader(t *testing.T) {
	c, next := holdRequests(t)
	in := next()
	_ = in.Conn.net.(*net.TCPConn).SetWriteBuffer(smallMessage)
	want := strings.Repeat("x", 2<<20)
	whole := frame(want)

	in.Reply([][]byte{whole[:1<<20], whole[1<<20:]})
	if got := readFrame(t, c); got != want {
		t.Errorf("got %d other bytes, want the response of %d", len(got), len(want))
	}
}

func TestATurnEndsWithItsOwnResponse(t *testing.T) {
	c, next := holdRequests(t)
	first := next()
	_ = first.Conn.net.(*net.TCPConn).SetWriteBuffer(smallMessage)
	next().Reply([][]byte{make([]byte, 8<<20)}) // the client never reads it

	var done atomic.Bool
	first.ReplyPaced([][]byte{frame("paced")}, nil, Pacing{Done: func() { done.Store(true) }})
	readFrame(t, c)
	await(t, "the end of the turn", done.Load)
}

func TestADrainEndsWithTheRequestThatIsBeingHandled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Server{Limits: DefaultLimits(), Handle: func(in *Inbound) error {
			time.Sleep(2 * time.Second)
			return echo(in)
		}}
		c := dial(t, serve(t, s))
		_, _ = c.Write(frame("slow"))
		time.Sleep(time.Second)

		began := time.Now()
		s.Drain(t.Context())
		if took := time.Since(began); took > 2*time.Second {
			t.Fatalf("the drain took %v, want the second that the request still needed", took)
		}
		readFrame(t, c)
	})
}

func TestAFrameWithoutAPositiveLengthGetsNoResponse(t *testing.T) {
	for _, prefix := range [][]byte{{0, 0, 0, 0}, {0xff, 0xff, 0xff, 0xff}} {
		c := dial(t, serve(t, &Server{Limits: DefaultLimits(), Handle: echo}))
		_, _ = c.Write(prefix)
		if n, err := c.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("after the length %x, a read returns %d bytes and %v, want EOF", prefix, n, err)
		}
	}
}
