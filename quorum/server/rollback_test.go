package server

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The leader's disk is rolled back to before its election. Only that member can detect it.
func TestLeaderReportsItsOwnDiskRollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		for seed := uint64(2); w.quorums[0].Static; seed++ {
			w = newWorld(t, seed)
		}
		s := w.quorums[0]
		for _, m := range s.members {
			m.Start()
			defer m.end(true)
		}
		time.Sleep(10 * time.Second)
		backups, first := map[*worldMember]*worldMember{}, s.leading()
		for _, m := range s.members {
			backups[m] = m.copied()
		}
		first.end(false)
		time.Sleep(5 * time.Second)
		first.Start()
		time.Sleep(5 * time.Second)

		m := s.leading()
		m.end(true)
		time.Sleep(5 * time.Second)
		m.Disk = backups[m].Disk
		m.Start()
		time.Sleep(10 * time.Second)
		said := strings.Count(w.log.String(), "came back with less than it had written as the leader")
		if counted := m.process.metrics.Rollbacks.Load(); said != 1 || counted != 1 {
			t.Errorf("it was said %d times and counted %d times, want once:\n%s", said, counted, w.log.String())
		}
	})
}
