package transport

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
)

// A real socket takes a part at once, and one in memory through the writer goroutine.
func TestPartsPrecedeTheirResponseAndGiveBackTheirSlots(t *testing.T) {
	test := func(t *testing.T) {
		c, next := holdRequests(t)
		in := next()
		for i := range 10 {
			part := fmt.Sprint("part ", i)
			await(t, "room for a part", func() bool { return in.ReplyPart([][]byte{frame(part)}) })
			if got := readFrame(t, c); got != part {
				t.Fatalf("got %q, want %q", got, part)
			}
		}

		in.Reply([][]byte{frame("response")})
		if got := readFrame(t, c); got != "response" {
			t.Errorf("got %q after the parts", got)
		}
		await(t, "no request in flight", func() bool { return in.Conn.open.Load() == 0 })
	}
	t.Run("socket", test)
	t.Run("memory", func(t *testing.T) { synctest.Test(t, test) })
}

func TestNoPartIsSentBesideAnotherRequest(t *testing.T) {
	c, next := holdRequests(t)
	first, second := next(), next()
	if first.ReplyPart([][]byte{frame("part")}) || second.ReplyPart([][]byte{frame("part")}) {
		t.Error("a part was accepted")
	}

	second.Reply([][]byte{frame("second")})
	first.Reply([][]byte{frame("first")})
	if got := readFrame(t, c) + " " + readFrame(t, c); got != "first second" {
		t.Errorf("got %q", got)
	}
}

func TestAClientThatDoesNotReadGetsNoFurtherPart(t *testing.T) {
	c, next := holdRequests(t)
	in := next()
	_ = in.Conn.net.(*net.TCPConn).SetWriteBuffer(4 << 10)
	part, accepted := strings.Repeat("x", 8<<10), 0
	for in.ReplyPart([][]byte{frame(part)}) {
		accepted++
		if accepted > 2000 {
			t.Fatal("the server has accepted 16 MB of unread parts")
		}
	}

	in.Reply([][]byte{frame("response")})
	for i := range accepted {
		if got := readFrame(t, c); got != part {
			t.Fatalf("part %d of %d has %d bytes", i, accepted, len(got))
		}
	}
	if got := readFrame(t, c); got != "response" {
		t.Errorf("got %d bytes after the parts, want the response", len(got))
	}
}
