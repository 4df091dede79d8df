//go:build interop

package interop

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// TestExamplesReadEveryKeyThroughACompaction pauses each program in docs/examples after its first Fetch. Meanwhile a key
// that it has not read yet is overwritten far beyond the end offset that it knows, and a snapshot drops the old record.
func TestExamplesReadEveryKeyThroughACompaction(t *testing.T) {
	inTurn(t, asking)
	lib, python := os.Getenv("KAFKA_LIB"), os.Getenv("CLIENTS_PYTHON")
	for _, test := range []struct {
		file, needs string // needs is empty if the client is missing
		run         program
		findsEnd    kmsg.Key // the request from which the program learns where to stop
	}{
		{"Flags.java", lib, java(), kmsg.ListOffsets},
		{"flags.py", python, program{python}, kmsg.ListOffsets},
		{"flags.js", os.Getenv("NODE_PATH"), program{"node"}, kmsg.ListOffsets},
	} {
		t.Run(test.file, func(t *testing.T) {
			if test.needs == "" {
				need.Missing(t, "the client is not here: make interop says why")
			}
			proxy := newPausingProxy(t, test.findsEnd)
			server := voter(t, "advertised.listeners=CLIENT://"+proxy.Addr().String(),
				"metadata.log.max.snapshot.interval.ms=200", "min.compaction.lag.ms=0")
			go proxy.forwardTo(server)
			cli := program{"env", "QUORUM_BOOTSTRAP_SERVER=" + server, quorumBinary}
			fill := func(prefix string) { // more than two responses hold
				for i := range 5 {
					cli.output(t, "put", fmt.Sprint(prefix, i), "--value-file", writeFile(t, "value", strings.Repeat("x", 600<<10)))
				}
			}
			fill("before/")
			cli.output(t, "put", "moved", "old")

			var running sync.WaitGroup
			defer running.Wait()
			defer close(proxy.resume)
			running.Go(func() {
				example := append(program{"env", "BOOTSTRAP=" + server}, test.run...)
				out, stderr, err := example.run(t, "../../docs/examples/"+test.file, "0")
				if err != nil || !strings.Contains(out, "\nmoved=new\n") {
					t.Errorf("%v: it prints no moved=new in %d lines\n%s", err, strings.Count(out, "\n"), stderr)
				}
			})
			select {
			case <-proxy.paused:
			case <-time.After(time.Minute):
				t.Fatal("the program has not fetched twice")
			}
			fill("after/")
			cli.output(t, "put", "moved", "new")
			eventually(t, time.Minute, func() string {
				if strings.Contains(cli.output(t, "read"), "moved\told") {
					return "a snapshot"
				}
				return ""
			})
		})
	}
}

// pausingProxy forwards Kafka requests, but holds every Fetch after the first until resume is closed. It never holds
// requests of the quorum command.
type pausingProxy struct {
	net.Listener
	findsEnd kmsg.Key
	paused   chan struct{} // closed once a Fetch is held and a request of the kind findsEnd was forwarded
	resume   chan struct{}

	mu       sync.Mutex
	fetches  int
	foundEnd bool
	pause    sync.Once
}

func newPausingProxy(t *testing.T, findsEnd kmsg.Key) *pausingProxy {
	t.Helper()
	listener, err := net.Listen("tcp", newAddress()+":0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return &pausingProxy{Listener: listener, findsEnd: findsEnd, paused: make(chan struct{}), resume: make(chan struct{})}
}

func (p *pausingProxy) forwardTo(address string) {
	for {
		client, err := p.Accept()
		if err != nil {
			return
		}
		go p.forward(client, address)
	}
}

func (p *pausingProxy) forward(client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer server.Close()
	go func() {
		_, _ = io.Copy(client, server) // an error means that a side has closed
		client.Close()
	}()
	for {
		size := make([]byte, 4)
		if _, err := io.ReadFull(client, size); err != nil {
			return
		}
		request := make([]byte, binary.BigEndian.Uint32(size))
		if _, err := io.ReadFull(client, request); err != nil {
			return
		}
		const clientIDAt = 10
		if !strings.HasPrefix(string(request[clientIDAt:]), "quorum") && p.holds(kmsg.Key(binary.BigEndian.Uint16(request))) {
			<-p.resume
		}
		if _, err := server.Write(append(size, request...)); err != nil {
			return
		}
	}
}

func (p *pausingProxy) holds(key kmsg.Key) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.foundEnd = p.foundEnd || key == p.findsEnd
	if key == kmsg.Fetch {
		p.fetches++
	}
	if p.foundEnd && p.fetches > 1 {
		p.pause.Do(func() { close(p.paused) })
	}
	return key == kmsg.Fetch && p.fetches > 1
}
