package session

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/fakemember"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// While a leader is overloaded, all its clients probe the other voters.
func TestProbesSlowDownAfterTheTimeOfAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, silent := time.Now(), fakemember.StartSilent(t)
		leader := fakemember.Node(t, 1, silent)
		var early, late atomic.Int32
		s := ForTest(t, fakemember.StartLeader(t, func(m *wire.MetadataResponse) any {
			switch since := time.Since(began); {
			case since < 3*time.Second:
				early.Add(1)
			case since >= 30*time.Second:
				late.Add(1)
			}
			m.Brokers, m.Leader = append(m.Brokers, leader), leader.ID
			return m
		}, nil)).session
		overdue := &stallWatch{session: s, address: silent}
		overdue.expect(time.Nanosecond, false)
		time.Sleep(time.Minute)
		if early, late := early.Load(), late.Load(); early < 25 || late < 25 || late > 60 {
			t.Errorf("%d probes in the first 3 s, and %d in the last 30 s; want ten a second, and then one or two", early, late)
		}
	})
}
