package server

import (
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// tightDisk is a disk whose free space a test sets.
type tightDisk struct {
	vfs.FS
	free atomic.Int64
}

func (f *tightDisk) FreeSpace(string) (int64, error) { return f.free.Load(), nil }

func newTightDisk(disk vfs.FS) *tightDisk {
	f := &tightDisk{FS: disk}
	f.free.Store(1 << 40)
	return f
}

// Below the reserve a sole voter refuses appends with a retriable error. It accepts them again when
// there is space.
func TestAppendsAreRefusedBelowTheReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0)
		m := c.leader()
		c.stop(m)
		disk := newTightDisk(c.disk)
		m.Disk = disk
		c.start(m)
		c.leader()
		if p, _ := c.produceRaw(m, build(t, -1, -1, -1, 1), -1); p.ErrorCode != 0 {
			t.Fatalf("append with space: %v", code(p.ErrorCode))
		}
		disk.free.Store(1 << 10)
		c.await("the reserve to be noticed", func() bool {
			p, _ := c.produceRaw(m, build(t, -1, -1, -1, 1), -1)
			return code(p.ErrorCode) == kerr.KafkaStorageError
		})
		c.await("status to show it", func() bool { return c.status(m).Disk.BelowReserve })
		c.await("the metric to show it", func() bool { return c.metric(m, "quorum_disk_below_reserve") == 1 })
		disk.free.Store(1 << 40)
		c.await("service to be back", func() bool {
			p, _ := c.produceRaw(m, build(t, -1, -1, -1, 1), -1)
			return p.ErrorCode == 0
		})
	})
}

// ST-01, with a quota that statfs does not show: the append that hits the quota is still stored. The
// leader hands off to a voter that has space, and continues as a follower that stores nothing. When
// the quota is raised it resumes without a restart, and no acknowledged record is lost.
func TestLeaderThatHitsAQuotaHandsOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0)
		leader := c.leader()
		c.stop(leader)
		var quota, refused atomic.Int64 // quota: 1 while it is exhausted
		ballast := filepath.Join(leader.Dir, topic+"-0", "ballast")
		leader.Disk = vfs.WithFaults(c.disk, func(call vfs.Call) error {
			if quota.Load() == 0 {
				return nil
			}
			switch call.Op {
			case vfs.OpAllocate:
				return syscall.EDQUOT
			case vfs.OpWrite, vfs.OpCreate:
				if held, _ := vfs.Exists(c.disk, ballast); held && strings.HasSuffix(call.Path, ".log") {
					refused.Add(1)
					return &vfs.ShortWrite{N: call.Size / 2, Err: syscall.EDQUOT}
				}
			default:
			}
			return nil
		})
		c.start(leader)
		c.lead(leader)
		l := c.load(2)
		c.awaitProgress()
		quota.Store(1)
		c.await("another leader", func() bool {
			s := c.status(leader)
			return s != nil && s.Role == "Follower" && s.Leader != nil && s.Disk.BelowReserve && s.Disk.Full
		})
		if n := refused.Load(); n != 1 {
			t.Errorf("%d writes met the quota, want one, which was then stored", n)
		}
		if code, why := leader.Get("/readyz"); code != http.StatusServiceUnavailable || !strings.Contains(why, "disk") {
			t.Errorf("without free space /readyz answers %d %q, want 503 and the disk", code, why)
		}
		c.awaitProgress()
		end := c.status(leader).LogEndOffset
		c.awaitProgress()
		if got := c.status(leader).LogEndOffset; got != end {
			t.Errorf("without free space the member has stored up to %d, after %d", got, end)
		}
		quota.Store(0)
		c.await("it to store again", func() bool { s := c.status(leader); return s != nil && s.LogEndOffset > end && s.Ready })
		if held, err := vfs.Exists(c.disk, ballast); !held || err != nil {
			t.Errorf("with free space again the ballast is there: %v, %v", held, err)
		}
		c.leader()
		l.end()
	})
}

// ST-01: a leader with a full disk hands off within 3 s. It is not ready until it can store again,
// because it falls behind and cannot help to commit.
func TestLeaderWithAFullDiskHandsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0)
		leader := c.leader()
		c.stop(leader)
		disk := newTightDisk(c.disk)
		leader.Disk = disk
		c.start(leader)
		c.lead(leader)
		l := c.load(2)
		c.awaitProgress()
		within := func(most time.Duration, what string, ok func() bool) {
			t.Helper()
			began := time.Now()
			c.await(what, ok)
			if took := time.Since(began); took > most {
				t.Errorf("%s took %v, want %v at most", what, took, most)
			}
		}
		disk.free.Store(0)
		within(3*time.Second, "another leader", func() bool { s := c.status(leader); return s != nil && s.Role == "Follower" && s.Disk.Full })
		notReady := func() {
			t.Helper()
			if code, why := leader.Get("/readyz"); code != http.StatusServiceUnavailable || !strings.Contains(why, "disk") {
				t.Errorf("with %d bytes free /readyz answers %d %q, want 503 and the disk", disk.free.Load(), code, why)
			}
		}
		notReady()
		if code, why := leader.Get("/livez"); code != http.StatusOK {
			t.Errorf("with a full disk /livez answers %d %q: a restart makes no space", code, why)
		}
		if c.metric(leader, "quorum_disk_full") != 1 {
			t.Error("the metric does not show the full disk")
		}
		c.awaitProgress()
		disk.free.Store(1 << 20) // some space, but less than the reserve
		c.await("it to have space", func() bool { s := c.status(leader); return s != nil && !s.Disk.Full })
		notReady()
		end := c.status(leader).LogEndOffset
		disk.free.Store(1 << 40)
		within(10*time.Second, "it to append again", func() bool { s := c.status(leader); return s != nil && s.LogEndOffset > end && s.Ready })
		c.leader()
		l.end()
	})
}
