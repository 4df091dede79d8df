//go:build linux

package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// flood is many connections to a member of the test that never say who they are. They come from a loopback address of their own.
type flood struct {
	name  string
	host  byte   // of 127.0.0.x
	first []byte // what a connection sends at once
	then  []byte // what it sends by TLS, unless it was closed at once

	open, answered atomic.Int64
	all            sync.WaitGroup
}

const floodRate = 2000 // connections a second

const refusals = "quorum_refused_connections_total"

var floodedListeners = []string{config.Controller, config.Client, config.Admin}

func floods(t testing.TB) []*flood {
	hello := helloOf(t, insecure(new(tls.Config)))
	// A record of 15 KiB, which begins a message of 60 KiB.
	half := slices.Concat([]byte{0x16, 3, 1, 0x3c, 0, 1, 0, 0xf0, 0}, make([]byte, 0x3c00-4))
	large := slices.Concat([]byte{0, 0x80, 0, 0}, make([]byte, transport.Uncounted)) // the beginning of 8 MiB
	return []*flood{
		{name: "handshakes", host: 2, first: hello},
		{name: "half-handshakes", host: 3, first: half},
		{name: "silence", host: 4},
		{name: "large-frames", host: 5, then: large},
	}
}

// helloOf is the first message of a handshake. To answer it is most of a member's work.
func helloOf(t testing.TB, c *tls.Config) []byte {
	here, there := net.Pipe()
	var client sync.WaitGroup
	client.Go(func() { _ = tls.Client(there, c).Handshake() })
	defer client.Wait()
	defer here.Close()
	hello := make([]byte, 16<<10)
	n, err := here.Read(hello)
	if err != nil {
		t.Fatal(err)
	}
	return hello[:n]
}

// run makes so many connections. Each stays until the member closes it, or ctx ends. The flood shares its processors with the members,
// and package net would take half of one. So a connection is a bare socket until it has lasted for 50 ms, which few do.
func (f *flood) run(ctx context.Context, t testing.TB, address string, connections, rate int) {
	var young []int
	began, to := time.Now(), netip.MustParseAddrPort(address)
	for i := 0; i < connections && ctx.Err() == nil; i++ {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / time.Duration(rate))))
		socket, err := f.connect(to)
		if err != nil {
			t.Errorf("connection %d: %v", i, err)
			break
		}
		if young = append(young, socket); len(young) > rate/20 {
			f.keep(ctx, t, young[0])
			young = young[1:]
		}
	}
	for _, socket := range young {
		f.keep(ctx, t, socket)
	}
}

func (f *flood) connect(to netip.AddrPort) (int, error) {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	_ = unix.SetsockoptLinger(socket, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}) // its port is free again at once
	err = unix.Bind(socket, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, f.host}})
	if err == nil {
		err = unix.Connect(socket, &unix.SockaddrInet4{Addr: to.Addr().As4(), Port: int(to.Port())})
	}
	if err != nil && !errors.Is(err, unix.ECONNRESET) { // the member may have closed it already
		return 0, errors.Join(err, unix.Close(socket))
	}
	_ = unix.Send(socket, f.first, unix.MSG_NOSIGNAL)
	return socket, nil
}

// keep reads from a connection until it ends.
func (f *flood) keep(ctx context.Context, t testing.TB, socket int) {
	if n, _, err := unix.Recvfrom(socket, make([]byte, 1), unix.MSG_PEEK|unix.MSG_DONTWAIT); n <= 0 && !errors.Is(err, unix.EAGAIN) {
		_ = unix.Close(socket)
		return
	}
	file := os.NewFile(uintptr(socket), "")
	defer file.Close()
	conn, err := net.FileConn(file)
	if err != nil {
		t.Error(err)
		return
	}
	f.open.Add(1)
	f.all.Go(func() {
		defer f.open.Add(-1)
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
		if f.then != nil {
			_, _ = tls.Client(conn, insecure(new(tls.Config))).Write(f.then)
		}
		some := make([]byte, 512)
		_, err := conn.Read(some)
		if err == nil {
			f.answered.Add(1)
		}
		for err == nil {
			_, err = conn.Read(some)
		}
	})
}

// heldBytes is what this process holds, the test's ends of the connections included.
func heldBytes() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc + m.StackInuse)
}

// floodSecondsMax bounds a flood that the test does not end. It is longer than all waits beside the flood together.
const floodSecondsMax = 90

// lastingRate is that of a flood after two seconds. It keeps the bounds used up, and spares the processors of a busy machine.
const lastingRate = 4 * authFailureRate

// TestFloods: callers that never say who they are get few handshakes, connections, bytes and lines of the log. The flood goes on
// until a voter has come back, and a new client has logged in and appended. BenchmarkAppendBesideFloods has the times.
func TestFloods(t *testing.T) {
	const connections = 1000 // to each listener
	// With the race detector the flood ends after two seconds. Its own handshakes would leave the members no processor.
	// The clock ends it, not the count: a busy machine takes half a minute for the connections of two seconds.
	lasts, floodTime := !raceDetector, floodSecondsMax*time.Second
	if !lasts {
		floodTime = 2 * time.Second
	}
	c, k := newSecureSocketCluster(t, 3, 0)
	for _, f := range floods(t) {
		leader := c.leader()
		follower := c.members[(leader.id+1)%3]
		c.killMember(follower)
		ctx, cancel := context.WithCancel(t.Context())
		t.Cleanup(f.all.Wait)
		refusedBefore := c.metric(leader, refusals)
		before, began, logged := heldBytes(), time.Now(), len(leader.said.with(""))
		for _, name := range floodedListeners {
			f.run(ctx, t, leader.listeners[name], connections, floodRate)
		}
		for _, name := range floodedListeners { // who is answered has waited behind all of the flood
			conn, err := tls.Dial("tcp", leader.listeners[name], k.tls(identity.Name{Kind: identity.Operator}))
			if err != nil {
				t.Fatalf("%s: %s: %v", f.name, name, err)
			}
			_ = conn.Close()
		}
		mayStay := int64(len(floodedListeners)*maxUnauthenticated + transport.DefaultLimits().AcceptRate)
		c.await("the flood's connections to be closed", func() bool { return f.open.Load() <= mayStay })
		grown := heldBytes() - before
		if grown > 64<<20 && !raceDetector { // which makes stacks larger
			t.Errorf("%s: memory has grown by %d MiB, want at most 64", f.name, grown>>20)
		}
		answered, open := f.answered.Load(), f.open.Load()
		mayFail := int64(float64(len(floodedListeners)*authFailureRate) * (1 + time.Since(began).Seconds()))
		kept := int64(len(floodedListeners)*connections) - int64(c.metric(leader, refusals)-refusedBefore)
		if max(answered, kept) > mayStay+mayFail {
			t.Errorf("%s: %d were answered and %d not refused, want at most %d", f.name, answered, kept, mayStay+mayFail)
		}
		flooding, stop := context.WithTimeout(ctx, floodTime)
		refusedBefore = c.metric(leader, refusals)
		for _, name := range []string{config.Controller, config.Client} {
			f.all.Go(func() {
				f.run(flooding, t, leader.listeners[name], 2*floodRate, floodRate)
				if lasts {
					f.run(flooding, t, leader.listeners[name], floodSecondsMax*lastingRate, lastingRate)
					stop()
				}
			})
		}
		c.await("the flood to be refused again", func() bool { return !lasts || c.metric(leader, refusals) > refusedBefore+2*maxUnauthenticated })
		c.start(follower)
		c.leader()
		c.append(c.appender(k), keyed("k", f.name))
		if lasts && flooding.Err() != nil {
			t.Errorf("%s: the flood had ended before the voter was back and the client had appended", f.name)
		}
		stop()
		if lines := len(leader.said.with("")) - logged; lines > 100 {
			t.Errorf("%s: %d lines were logged", f.name, lines)
		}
		t.Logf("%s: %d were answered, %d are open, memory has grown by %d MiB", f.name, answered, open, grown>>20)
		cancel()
		f.all.Wait()
	}
}

const floodSeconds = 4 // of a turn

// BenchmarkAppendBesideFloods is the latency of one writer's appends to three voters, while a listener of the leader gets 2000
// connections a second, and while it does not. One iteration is a turn of each for each listener. The flood is another
// process, so that it does not share the scheduler and the garbage collector of the members.
// It runs only on a processor that is idle, since a real flood has its own. With nice it would keep one for a tick of the kernel.
// What it costs all the same shows in a third turn, "elsewhere", in which it floods a listener of its own.
func BenchmarkAppendBesideFloods(b *testing.B) {
	var kind, port int
	if _, err := fmt.Sscan(os.Getenv("QUORUM_TEST_FLOOD"), &kind, &port); err == nil {
		if port == 0 {
			port = closer(b)
		}
		floods(b)[kind].run(b.Context(), b, fmt.Sprint("127.0.0.1:", port), floodSeconds*floodRate, floodRate)
		return
	}
	if _, err := exec.LookPath("chrt"); err != nil {
		b.Skip(err)
	}
	c, k := newSecureSocketCluster(b, 3, 0)
	leader, client := c.leader(), c.appender(k)
	c.append(client, keyed("warm", "up"))
	for i, f := range floods(b) {
		b.Run(f.name, func(b *testing.B) {
			took, refused := latencies{}, 0.0
			turn := func(name string) {
				for began := time.Now(); time.Since(began) < floodSeconds*time.Second; {
					took.time(name, func() { c.append(client, keyed("k", "v")) })
				}
			}
			beside := func(name, address string) {
				_, port, _ := net.SplitHostPort(address)
				process := exec.CommandContext(b.Context(), "chrt", "--idle", "0", os.Args[0], "-test.run=^$", "-test.bench=AppendBesideFloods", "-test.benchtime=1x")
				process.Env = append(os.Environ(), fmt.Sprintf("QUORUM_TEST_FLOOD=%d %s", i, port))
				f.all.Go(func() {
					if out, err := process.CombinedOutput(); err != nil {
						b.Errorf("the flood: %v\n%s", err, out)
					}
				})
				refused -= c.metric(leader, refusals)
				turn(name)
				refused += c.metric(leader, refusals)
				f.all.Wait()
			}
			for b.Loop() {
				for _, name := range floodedListeners {
					turn("alone")
					beside("elsewhere", ":0")
					beside("beside", leader.listeners[name])
				}
			}
			took.report(b)
			b.ReportMetric(refused/float64(b.N*len(floodedListeners)*floodSeconds), "refused/s") // shows that the flood kept its rate
		})
	}
}

// closer returns the port of a listener that closes each connection at once.
func closer(b *testing.B) int {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_ = conn.Close()
		}
	}()
	return l.Addr().(*net.TCPAddr).Port
}
