package client_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// slowDisk delays the next call of one kind on a member's disk.
type slowDisk struct {
	delay atomic.Int64
}

func startWithSlowDisks(t *testing.T, op vfs.Op) (*memquorum.Quorum, map[*memquorum.Member]*slowDisk) {
	t.Helper()
	q, disks := memquorum.New(t, memquorum.Options{Voters: 3}), map[*memquorum.Member]*slowDisk{}
	for _, m := range q.Members {
		d := &slowDisk{}
		disks[m] = d
		m.Disk = vfs.WithFaults(m.Disk, func(c vfs.Call) error {
			if c.Op == op {
				time.Sleep(time.Duration(d.delay.Swap(0)))
			}
			return nil
		})
		m.Start()
	}
	q.Leader()
	return q, disks
}

// block returns when the member has begun to wait for the disk. It writes, because an idle member may not use its disk.
func (d *slowDisk) block(t *testing.T, q *memquorum.Quorum, delay time.Duration) {
	t.Helper()
	d.delay.Store(int64(delay))
	log := openLog(t, q, "")
	go func() { _, _ = log.Append(t.Context(), []byte("other"), []byte("1")) }() // the outcome does not matter
	q.Await("the disk to block", func() bool { return d.delay.Load() == 0 })
}

// The loop itself asks for the free space, and holds no lock meanwhile, which would stop the virtual clock.
const blocksTheLoop = vfs.OpFreeSpace

func TestTableLeavesAMemberWhoseLoopIsStuck(t *testing.T) {
	for name, leads := range map[string]bool{"the leader": true, "a follower": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, disks := startWithSlowDisks(t, blocksTheLoop)
				s := settledSidecar(t, q, "")
				for (s.readsAt() == q.Leader()) != leads {
					handOff(t, q)
					time.Sleep(5 * time.Second)
				}
				stuck := s.readsAt()
				disks[stuck].block(t, q, 30*time.Second)
				time.Sleep(8 * time.Second)
				if age := time.Since(s.Status().LastContact); s.readsAt() == stuck || age > 2*time.Second {
					t.Errorf("after 8 s the table reads at %s, with the last contact %s ago; %s is stuck", s.readsAt().Host, age, stuck.Host)
				}
				time.Sleep(30 * time.Second)
			})
		})
	}
}

func TestTableShowsThatAllMembersAreStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, disks := startWithSlowDisks(t, blocksTheLoop)
		write(t, openTable(t, q, q.Net.Dial, ""), "k=1")
		s := settledSidecar(t, q, "")
		for _, d := range disks {
			d.delay.Store(int64(time.Minute))
		}
		disks[s.readsAt()].block(t, q, time.Minute)
		time.Sleep(30 * time.Second)
		wantContent(t, s.Table, "", "k=1")
		if age := time.Since(s.Status().LastContact); age < 22*time.Second {
			t.Errorf("after 30 s, the last contact was %s ago", age)
		}
		time.Sleep(time.Minute)
	})
}

func TestSlowFsyncMovesNoTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, disks := startWithSlowDisks(t, vfs.OpSync)
		s := settledSidecar(t, q, "")
		for s.readsAt() == q.Leader() {
			handOff(t, q)
			time.Sleep(5 * time.Second)
		}
		before := s.readsAt()
		disks[before].block(t, q, 2*time.Second)
		for range 100 {
			if time.Sleep(100 * time.Millisecond); s.readsAt() != before {
				t.Fatalf("the table has moved from %s to %s", before.Host, s.readsAt().Host)
			}
		}
	})
}
