package server

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

// A leader's disk moves to a new machine, like a Pod's volume. Its name still resolves to the old
// address, which drops packets, and a second voter is down. The disk is not taken for a clone, and its
// vote counts.
func TestADiskThatHasMovedIsNoCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWorld(t, 1).quorums[0]
		for _, m := range s.members {
			m.Start()
			defer m.end(true)
		}
		time.Sleep(10 * time.Second)
		moved := s.leading()
		moved.other().end(true)
		moved.end(true)
		old := s.newMember(moved.ID, moved.IP)
		moved.IP = netip.AddrFrom4([4]byte{10, 7, 0, 1})
		for _, m := range s.members {
			s.partition(old, m, false)
		}
		moved.Start()
		time.Sleep(8 * time.Second)
		if ready, why := moved.process.ready(); !ready {
			t.Errorf("%v is not ready on its new machine: %s\n%s", moved, why, s.log.String())
		}
	})
}
