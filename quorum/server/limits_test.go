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
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// stuckDisk is a disk whose log files do not finish an fsync while held.
type stuckDisk struct {
	vfs.FS
	held    atomic.Bool
	release chan struct{}
}

func (s *stuckDisk) Create(name string) (vfs.File, error) { return s.wrap(name)(s.FS.Create(name)) }
func (s *stuckDisk) OpenReadWrite(name string) (vfs.File, error) {
	return s.wrap(name)(s.FS.OpenReadWrite(name))
}

func (s *stuckDisk) wrap(name string) func(vfs.File, error) (vfs.File, error) {
	return func(f vfs.File, err error) (vfs.File, error) {
		if err != nil || !strings.HasSuffix(name, ".log") {
			return f, err
		}
		return stuckFile{f, s}, nil
	}
}

type stuckFile struct {
	vfs.File
	disk *stuckDisk
}

func (f stuckFile) Sync() error {
	if f.disk.held.Load() {
		<-f.disk.release
	}
	return f.File.Sync()
}

// A producer with acks=0 is throttled like any other when the disk falls behind: its requests count
// against queued.max.request.bytes until their result is known.
func TestAppendsWithoutAcksAreBounded(t *testing.T) {
	c := newSocketCluster(t, 1, 0, "message.max.bytes=1048576", "socket.request.max.bytes=1114112", "queued.max.request.bytes=2228224")
	m := c.members[0]
	c.leader()
	disk := &stuckDisk{FS: vfs.OS, release: make(chan struct{})}
	m.Disk = disk
	c.killMember(m)
	c.start(m)
	c.leader()
	disk.held.Store(true)
	t.Cleanup(func() { disk.held.Store(false); close(disk.release) })

	raw, err := record.NewBuilder(0, record.None).Append(0, []byte("k"), make([]byte, 1<<20-200)).Build(0, 0)
	if err != nil {
		t.Fatal(err)
	}
	request := kmsg.NewPtrProduceRequest()
	request.Acks, request.TimeoutMillis = 0, 60_000
	request.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}}}}
	request.SetVersion(9)
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID("flood")).AppendRequest(nil, request, 1)

	conn, err := c.connect(t.Context(), "tcp", m.Listeners[config.Client])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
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
			conn, err := c.connect(t.Context(), "tcp", c.members[0].Listeners[name])
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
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
