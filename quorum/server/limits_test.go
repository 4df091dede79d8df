package server

import (
	"encoding/binary"
	"errors"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// A producer with acks=0 is throttled like any other when the disk falls behind: its requests count
// against queued.max.request.bytes until their result is known.
func TestAppendsWithoutAcksAreBounded(t *testing.T) {
	c := newSocketCluster(t, 1, 0, "message.max.bytes=1048576", "socket.request.max.bytes=1114112", "queued.max.request.bytes=2228224")
	m := c.members[0]
	c.leader()
	var held atomic.Bool
	release := make(chan struct{})
	m.Disk = vfs.WithFaults(vfs.OS, func(call vfs.Call) error {
		if held.Load() && call.Op == vfs.OpSync && strings.HasSuffix(call.Path, ".log") {
			<-release
		}
		return nil
	})
	c.killMember(m)
	c.start(m)
	c.leader()
	held.Store(true)
	t.Cleanup(func() { close(release) })

	raw := batchOf(t, 1, 1<<20-200)
	request := kmsg.NewPtrProduceRequest()
	request.Acks, request.TimeoutMillis = 0, 60_000
	request.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}}}}
	request.SetVersion(9)
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID("flood")).AppendRequest(nil, request, 1)

	conn := c.mustConnect(m.Listeners[config.Client])
	const enough = 64 // far more than the sockets' buffers take
	for i := range enough {
		_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
		if _, err := conn.Write(frame); errors.Is(err, os.ErrDeadlineExceeded) {
			return
		} else if err != nil {
			t.Fatalf("append %d: %v", i, err)
		}
	}
	t.Errorf("%d appends of 1 MiB were taken while the disk stood still", enough)
}

// No valid request on CONTROLLER is large. A large frame must not use up the memory budget that the
// voters need.
func TestLargeFramesAreRefusedOnController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0)
		c.leader()
		for name, want := range map[string]error{config.Controller: io.EOF, config.Client: os.ErrDeadlineExceeded} {
			conn := c.mustConnect(c.members[0].Listeners[name])
			if _, err := conn.Write(binary.BigEndian.AppendUint32(nil, transport.Uncounted+1)); err != nil {
				t.Fatal(err)
			}
			wait := 10 * time.Second
			if want != io.EOF {
				wait = 100 * time.Millisecond
			}
			_ = conn.SetReadDeadline(time.Now().Add(wait))
			if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, want) {
				t.Errorf("%s: a frame of %d bytes was announced: %v, want %v", name, transport.Uncounted+1, err, want)
			}
		}
	})
}
