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
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// flood opens many connections to a test member that never authenticate. Each flood has its own
// loopback address.
type flood struct {
	name  string
	host  byte   // of 127.0.0.x
	first []byte // what a connection sends at once
	then  []byte // what it sends over TLS, unless it is closed at once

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

// helloOf returns a ClientHello. Responding to it is most of the server's work in a handshake.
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

// run opens connections at the given rate. Each stays open until the member closes it or ctx ends. The
// flood shares the CPUs with the members, and package net would use half of one, so a connection stays
// a bare socket until it has survived 50 ms. Few do.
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

const floodSeconds = 4 // length of one phase

// BenchmarkAppendBesideFloods measures one writer's append latency on three voters, with and without
// 2000 connections per second to a listener of the leader. One iteration runs every phase for every
// listener.
//
// The flood is a separate process, so it shares neither scheduler nor garbage collector with the
// members. It has idle priority, since a real flood brings its own CPUs; with nice it would still hold
// a CPU for a kernel tick. Its remaining cost shows in the phase "elsewhere", where it floods a
// listener of its own.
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
					beside("beside", leader.Listeners[name])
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
