package server_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

const firstSegment = memquorum.Dir + "/" + storage.DefaultTopic + "-0/00000000000000000000.log"

// appendKeys appends n records with distinct keys, one batch each, and returns the offset of the last.
func appendKeys(t *testing.T, q *memquorum.Quorum, n int) (last int64) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(q.Addresses(config.Client)...), kgo.Dialer(q.Net.Dial),
		kgo.DefaultProduceTopic(storage.DefaultTopic), kgo.DisableIdempotentWrite())
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for i := range n {
		r, err := cl.ProduceSync(t.Context(), &kgo.Record{Key: fmt.Append(nil, i), Value: []byte("value")}).First()
		if err != nil {
			t.Fatal(err)
		}
		last = r.Offset
	}
	return last
}

// A follower and the leader hold the only copies of the last records. The follower's copy is corrupt, so it must not
// help the third voter to become the leader while the real one is down.
func TestAMemberUnderRepairElectsNoShorterLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 3})
		leader := q.Leader()
		corrupt, behind := q.Members[(leader.ID+1)%3], q.Members[(leader.ID+2)%3]
		behind.Kill()
		last := appendKeys(t, q, 20)
		corrupt.Kill()
		leader.Kill()
		if err := corrupt.Disk.(*vfs.Mem).Rot(firstSegment, 1000); err != nil {
			t.Fatal(err)
		}
		corrupt.Start()
		behind.Start()
		time.Sleep(time.Minute)
		if s := corrupt.Status(); s.Disk.Corruption == nil || s.Ready || s.LogEndOffset > 0 || behind.Status().Role == "Leader" {
			t.Fatalf("without the leader: %+v\n%+v", s, behind.Status())
		}
		leader.Start()
		q.Leader()
		for _, m := range q.Members {
			if s := m.Status(); s.HighWatermark <= last {
				t.Errorf("%s has committed up to %d, want more than %d", m.Host, s.HighWatermark, last)
			}
		}
	})
}

func TestScrubRewritesACorruptVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 1})
		m, started := q.Members[0], time.Now()
		if err := m.Disk.(*vfs.Mem).Rot(memquorum.Dir+"/"+storage.DefaultTopic+"-0/quorum-state", 12); err != nil {
			t.Fatal(err)
		}
		time.Sleep(6 * time.Minute)
		if d := m.Status().Disk; !d.ScrubbedAt.After(started) || d.Corruption == nil || !strings.Contains(d.Corruption.Message, "quorum-state") {
			t.Errorf("after one pass: %+v, %+v", d, d.Corruption)
		}
		m.Kill()
		m.Start()
		q.Leader()
	})
}

func TestAMemberWhoseDiskHangsIsNotReadyAndNamesNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.New(t, memquorum.Options{Voters: 1})
		m := q.Members[0]
		var hangs atomic.Bool
		m.Disk = vfs.WithFaults(m.Disk, func(c vfs.Call) error {
			if c.Op == vfs.OpWrite && c.Path == firstSegment && hangs.CompareAndSwap(true, false) {
				time.Sleep(8 * time.Second)
			}
			return nil
		})
		m.Start()
		q.Leader()
		hangs.Store(true)
		appended := make(chan int64)
		go func() { appended <- appendKeys(t, q, 1) }()
		time.Sleep(6 * time.Second)
		if s := m.Status(); s.Ready || s.Leader != nil || s.Role == "Leader" || !strings.Contains(s.Reason, "stuck") {
			t.Errorf("while the disk hangs: %+v", s)
		}
		<-appended
		q.Leader()
	})
}

func TestARepairIsNotReportedAsARollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 3})
		leader := q.Leader()
		corrupt := q.Members[(leader.ID+1)%3]
		last := appendKeys(t, q, 20)
		time.Sleep(time.Second)
		corrupt.Kill()
		if err := corrupt.Disk.(*vfs.Mem).Rot(firstSegment, 1000); err != nil {
			t.Fatal(err)
		}
		corrupt.Start()
		time.Sleep(10 * time.Second)
		if s := corrupt.Status(); s.Disk.Corruption == nil || s.HighWatermark <= last {
			t.Fatalf("the member has not repaired its log: %+v", s)
		}
		for _, e := range leader.Status().Recent {
			if e.Kind == status.DiskWentBack {
				t.Errorf("the leader reports %+v", e)
			}
		}
	})
}
