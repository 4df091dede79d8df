package transport

import (
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// pipes is an in-memory listener, so that a test can use a fake clock.
type pipes struct {
	accept chan net.Conn
	closed chan struct{}
}

func (p pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.accept:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p pipes) Close() error {
	select {
	case <-p.closed:
	default:
		close(p.closed)
	}
	return nil
}

func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }

// from is a connection with a given remote address.
type from struct {
	net.Conn
	ip string
}

func (f from) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(f.ip), Port: 1} }

// inBubble runs a Server on pipes in a bubble of fake time. dial returns the client's end.
func inBubble(t *testing.T, s *Server, test func(t *testing.T, dial func(ip string) net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		ln := pipes{make(chan net.Conn), make(chan struct{})}
		serveOn(t, ln, s)
		var ends []net.Conn
		test(t, func(ip string) net.Conn {
			here, there := net.Pipe()
			ln.accept <- from{there, ip}
			ends = append(ends, here)
			synctest.Wait()
			return here
		})
		for _, c := range ends {
			_ = c.Close()
		}
	})
}

// isOpen reports whether the other end has not closed the connection.
func isOpen(c net.Conn) bool {
	_ = c.SetReadDeadline(time.Now().Add(time.Millisecond))
	_, err := c.Read(make([]byte, 1))
	_ = c.SetReadDeadline(time.Time{})
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// At a limit, a new connection evicts the one that has been idle the longest.
func TestNewConnectionAtABound(t *testing.T) {
	type client struct {
		ip     string
		idle   time.Duration // time since its last response; 0: a request is in flight
		closed bool          // it is evicted
	}
	for _, test := range []struct {
		name    string
		limits  Limits
		clients []client
		comes   string
		refused string // the reason why the new connection is refused, if it is
	}{
		{"room is left", Limits{Connections: 3}, []client{{"10.0.0.1", time.Hour, false}, {"10.0.0.1", time.Minute, false}}, "10.0.0.1", ""},
		{"the longest idle goes", Limits{Connections: 3}, []client{
			{"10.0.0.1", time.Minute, false}, {"10.0.0.1", time.Hour, true}, {"10.0.0.1", 0, false},
		}, "10.0.0.1", ""},
		{"one that waits for its answer does not", Limits{Connections: 2}, []client{
			{"10.0.0.1", 0, false}, {"10.0.0.1", time.Second, true},
		}, "10.0.0.1", ""},
		{"the address with most connections loses one", Limits{Connections: 3}, []client{
			{"10.0.0.1", time.Hour, false}, {"10.0.0.2", time.Minute, true}, {"10.0.0.2", time.Second, false},
		}, "10.0.0.3", ""},
		{"all connections of the busiest address are active, so another's is evicted", Limits{Connections: 3}, []client{
			{"10.0.0.1", 0, false}, {"10.0.0.1", 0, false}, {"10.0.0.2", time.Minute, true},
		}, "10.0.0.3", ""},
		{"the busiest address evicts no other", Limits{Connections: 3}, []client{
			{"10.0.0.1", 0, false}, {"10.0.0.1", 0, false}, {"10.0.0.2", time.Minute, false},
		}, "10.0.0.1", "max.connections: 3 are open, and none can be evicted"},
		{"of one address: its own", Limits{Connections: 9, PerIP: 2}, []client{
			{"10.0.0.1", time.Hour, false}, {"10.0.0.2", time.Minute, true}, {"10.0.0.2", time.Second, false},
		}, "10.0.0.2", ""},
		{"all are in use", Limits{Connections: 2}, []client{
			{"10.0.0.1", 0, false}, {"10.0.0.1", inUse / 2, false},
		}, "10.0.0.1", "max.connections: 2 are open, and none can be evicted"},
		{"all of one address are in use", Limits{PerIP: 1}, []client{
			{"10.0.0.1", 0, false}, {"10.0.0.2", time.Hour, false},
		}, "10.0.0.1", "max.connections.per.ip: 1 are open from 10.0.0.1, and none can be evicted"},
	} {
		t.Run(test.name, func(t *testing.T) {
			var told []string
			var lock sync.Mutex // guards held, because each connection has its own goroutine
			var held []*Inbound
			s := &Server{Limits: test.limits, Refused: func(_ net.Addr, why string) { told = append(told, why) }}
			s.Handle = func(in *Inbound) error {
				if string(in.Frame) == "wait" {
					lock.Lock()
					defer lock.Unlock()
					held = append(held, in)
					return nil
				}
				return echo(in)
			}
			inBubble(t, s, func(t *testing.T, dial func(string) net.Conn) {
				conns := make([]net.Conn, len(test.clients))
				for i, c := range test.clients {
					conns[i] = dial(c.ip)
				}
				order := make([]int, len(conns))
				for i := range order {
					order[i] = i
				}
				slices.SortFunc(order, func(a, b int) int { return int(test.clients[b].idle - test.clients[a].idle) })
				now := test.clients[order[0]].idle
				for _, i := range order {
					if idle := test.clients[i].idle; idle > 0 {
						time.Sleep(now - idle)
						now = idle
						_, _ = conns[i].Write(frame("x"))
						readFrame(t, conns[i])
					} else {
						_, _ = conns[i].Write(frame("wait"))
					}
				}
				time.Sleep(now)
				came := dial(test.comes)
				if open := isOpen(came); open != (test.refused == "") {
					t.Errorf("the new connection is open: %t, want %t", open, !open)
				}
				if test.refused != "" && !slices.Equal(told, []string{test.refused}) {
					t.Errorf("told %q, want %q", told, test.refused)
				}
				for i, c := range test.clients {
					if open := isOpen(conns[i]); open != !c.closed {
						t.Errorf("connection %d is open: %t, want %t", i, open, !c.closed)
					}
				}
				lock.Lock()
				defer lock.Unlock()
				for _, in := range held {
					in.Close(io.EOF)
				}
			})
		})
	}
}

// An address that fills a listener with half-sent requests cannot lock out other addresses. They evict
// its connections only until they have as many.
func TestHalfSentRequestsAreEvicted(t *testing.T) {
	s := &Server{Limits: Limits{Connections: 4, Frame: time.Minute}, Handle: echo}
	inBubble(t, s, func(t *testing.T, dial func(ip string) net.Conn) {
		var conns []net.Conn
		for range 4 {
			c := dial("10.0.0.1")
			_, _ = c.Write(frame("request")[:6])
			time.Sleep(time.Second)
			conns = append(conns, c)
		}
		for _, ip := range []string{"10.0.0.1", "10.0.0.2", "10.0.0.2", "10.0.0.2"} {
			c := dial(ip)
			_, _ = c.Write(frame("request")[:6])
			time.Sleep(time.Second)
			conns = append(conns, c)
		}
		for i, want := range []bool{false, false, true, true, false, true, true, false} {
			if open := isOpen(conns[i]); open != want {
				t.Errorf("connection %d is open: %t, want %t", i, open, want)
			}
		}
		_, _ = conns[2].Write(frame("request")[6:])
		if got := readFrame(t, conns[2]); got != "request" {
			t.Errorf("the rest of a request came: got %q", got)
		}
	})
}

// outOfFiles is a listener that fails with too many open files until a connection is closed.
type outOfFiles struct {
	pipes
	left *atomic.Int32
}

func (o outOfFiles) Accept() (net.Conn, error) {
	c, err := o.pipes.Accept()
	if err == nil && o.left.Load() == 0 {
		return nil, &net.OpError{Op: "accept", Err: os.NewSyscallError("accept4", syscall.EMFILE)}
	}
	return c, err
}

func TestTooManyOpenFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ln := outOfFiles{pipes{make(chan net.Conn), make(chan struct{})}, new(atomic.Int32)}
		ln.left.Store(1)
		s := &Server{Handle: echo, Refused: func(_ net.Addr, why string) { t.Log(why) }}
		serveOn(t, ln, s)
		connect := func() net.Conn {
			here, there := net.Pipe()
			ln.accept <- from{there, "10.0.0.1"}
			time.Sleep(time.Second)
			return here
		}
		idle := connect()
		ln.left.Store(0)
		_ = connect().Close()
		if isOpen(idle) {
			t.Error("no file is left to open, and the idle connection keeps its own")
		}
		ln.left.Store(1)
		c := connect()
		_, _ = c.Write(frame("x"))
		if got := readFrame(t, c); got != "x" {
			t.Errorf("once there are files again: got %q", got)
		}
		_ = c.Close()
	})
}

// The limits are idle timeouts, so a request or response may take as long as it needs on a slow link.
func TestSlowLink(t *testing.T) {
	s := &Server{Limits: Limits{Frame: time.Second, Write: time.Second}, Handle: echo}
	inBubble(t, s, func(t *testing.T, dial func(string) net.Conn) {
		c := dial("10.0.0.1")
		sent := frame(strings.Repeat("x", 10*step))
		for part := range slices.Chunk(sent, step) {
			time.Sleep(900 * time.Millisecond)
			if _, err := c.Write(part); err != nil {
				t.Fatalf("a frame that came slowly, but came, was cut off: %v", err)
			}
		}
		got := make([]byte, len(sent))
		for part := range slices.Chunk(got, step) {
			time.Sleep(900 * time.Millisecond)
			if _, err := io.ReadFull(c, part); err != nil {
				t.Fatalf("an answer that was read slowly was cut off: %v", err)
			}
		}
		if string(got) != string(sent) {
			t.Error("the answer is not what was sent")
		}
		_, _ = c.Write(sent[:2*step])
		time.Sleep(1100 * time.Millisecond)
		if isOpen(c) {
			t.Error("a frame that stopped coming still holds its connection")
		}
	})
}

// An oversized Produce is read to its end so that it can get a response, but is not kept in memory.
func TestBeginningOfALargeProduce(t *testing.T) {
	var got []*Inbound
	s := &Server{
		Limits: Limits{FrameBytes: 10 << 20, KeptBytes: 1 << 20, QueuedBytes: 2 << 20},
		Handle: func(in *Inbound) error { got = append(got, in); in.Reply([][]byte{frame("ok")}); return nil },
	}
	inBubble(t, s, func(t *testing.T, dial func(string) net.Conn) {
		c := dial("10.0.0.1")
		request := kmsg.NewPtrProduceRequest()
		request.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, 9<<20)}}}}
		large := kmsg.NewRequestFormatter().AppendRequest(nil, request, 1)
		for range 2 {
			if _, err := c.Write(large); err != nil {
				t.Fatal(err)
			}
			readFrame(t, c)
		}
		for _, in := range got {
			if in.Size != len(large)-4 || len(in.Frame) != Uncounted || string(in.Frame) != string(large[4:4+Uncounted]) {
				t.Errorf("got %d bytes of a frame of %d, want the first %d of %d", len(in.Frame), in.Size, Uncounted, len(large)-4)
			}
		}
		fetch := kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrFetchRequest(), 1)
		fetch[1] = 0x20 // 2 MiB are announced
		if _, err := c.Write(append(fetch, make([]byte, Uncounted)...)); err != nil && !errors.Is(err, io.ErrClosedPipe) {
			t.Fatal(err)
		}
		if isOpen(c) {
			t.Error("a Fetch of 2 MiB was announced, and the connection is still open")
		}
	})
}

func TestEvictionTakesExpendableConnectionsFirstAndProtectedOnesLast(t *testing.T) {
	s := &Server{Limits: Limits{Connections: 3}, Handle: func(in *Inbound) error {
		switch string(in.Frame) {
		case "write":
			in.Conn.Protect()
			in.Drop()
		case "refused": // and still waiting, so not idle
			in.Conn.SetExpendable(true)
		}
		return nil
	}}
	inBubble(t, s, func(t *testing.T, dial func(string) net.Conn) {
		open := func(request string) net.Conn {
			c := dial("10.0.0.1")
			if request != "" {
				_, _ = c.Write(append([]byte{0, 0, 0, byte(len(request))}, request...))
			}
			time.Sleep(time.Second)
			return c
		}
		writer, idle, refused := open("write"), open(""), open("refused")
		order := []net.Conn{refused, idle, writer}
		for evicted := range order {
			open("busy")
			for i, c := range order {
				if isOpen(c) != (i > evicted) {
					t.Errorf("after %d new connections, number %d of refused, idle and writer is open: %v", evicted+1, i, isOpen(c))
				}
			}
		}
	})
}
