package transport

import (
	"bytes"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"time"
)

// The event loop writes responses, so no client may block it. A client sends requests and reads
// nothing, until the kernel's buffer is full. When it then reads, it must get every byte in order.
func TestAnswersToAClientThatDoesNotReadNeitherWaitNorGetLost(t *testing.T) {
	if !writesAtOnce {
		t.Skip("every answer is left to the writer here")
	}
	const size = smallMessage - 100
	kept := make(chan bool, 1)
	c := dial(t, serve(t, &Server{Limits: DefaultLimits(), Handle: func(in *Inbound) error {
		in.Reply([][]byte{frame(string(bytes.Repeat(in.Frame, size)))})
		kept <- !in.Conn.socket.drained()
		return nil
	}}))
	var asked []string
	for full := 0; full < 3; { // two more responses queue behind the buffered one
		asked = append(asked, string(rune('a'+len(asked)%26)))
		if _, err := c.Write(frame(asked[len(asked)-1])); err != nil {
			t.Fatal(err)
		}
		select {
		case is := <-kept:
			if is || full > 0 {
				full++
			}
		case <-time.After(10 * time.Second):
			t.Fatalf("answer %d waits for its client", len(asked))
		}
	}
	for i, letter := range asked {
		if got := readFrame(t, c); got != strings.Repeat(letter, size) {
			t.Fatalf("answer %d has %d bytes, %d of them %q: want %d", i, len(got), strings.Count(got, letter), letter, size)
		}
	}
}

// beforeWrite calls a function before each blocking write.
type beforeWrite struct {
	net.Conn
	call func()
}

func (c beforeWrite) Write(p []byte) (int, error) {
	c.call()
	return c.Conn.Write(p)
}

// TLS writes messages of its own at any time, also when the kernel has just got room again.
func TestAWriteDoesNotOvertakeBufferedBytes(t *testing.T) {
	c := dial(t, serve(t, &Server{Handle: echo}))
	socket := &nonblockingConn{Conn: c, pending: frame("buffered")}
	socket.setNonblocking()

	_, _ = socket.Write(frame("before the drain"))
	socket.Conn = beforeWrite{Conn: c, call: sync.OnceFunc(func() { _, _ = socket.Write(frame("during the drain")) })}
	if err := socket.drain(); err != nil {
		t.Fatal(err)
	}

	for _, want := range []string{"buffered", "before the drain", "during the drain"} {
		if got := readFrame(t, c); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}

func TestTheBufferForAPeerThatDoesNotReadIsBounded(t *testing.T) {
	socket := &nonblockingConn{Conn: dial(t, serve(t, &Server{Handle: echo})), pending: frame("buffered")}
	socket.setNonblocking()

	var err error
	for range 4 {
		_, err = socket.Write(make([]byte, smallMessage))
	}
	if !errors.Is(err, errPeerNotReading) {
		t.Errorf("the last write returns %v, want %v", err, errPeerNotReading)
	}
}
