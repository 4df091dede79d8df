package client_test

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

// spreadSidecars returns sidecars that the members have had time to place, and that have their standbys.
func spreadSidecars(t *testing.T, q *memquorum.Quorum, n int) (fleet []*sidecar, at map[*memquorum.Member]int) {
	t.Helper()
	for range n {
		fleet = append(fleet, startSidecar(t, q, ""))
	}
	time.Sleep(30 * time.Second)
	at = map[*memquorum.Member]int{}
	for _, s := range fleet {
		at[s.readsAt()]++
	}
	return fleet, at
}

func TestTablesUseAllVoters(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 3}, func(t *testing.T, q *memquorum.Quorum) {
		_, at := spreadSidecars(t, q, 12)
		for _, m := range q.Members {
			if at[m] < 3 {
				t.Errorf("%s serves %d of 12 tables", m.Host, at[m])
			}
		}
	})
}

// The voters that hold the election have most of the tables, and little CPU time.
func TestIdleTablesDoNotDelayAFailover(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 3}, func(t *testing.T, q *memquorum.Quorum) {
		spreadSidecars(t, q, 60)
		writer := openTable(t, q, q.Net.Dial, "other")
		for range 3 { // a steady writer has connections to the followers
			write(t, writer, "other=1")
			time.Sleep(time.Second)
		}
		for _, m := range q.Members {
			q.Net.SetCPU(m.IP, memnet.CPU{Message: 5 * time.Millisecond})
		}
		q.Leader().Kill()
		var longest time.Duration
		for range 20 {
			began := time.Now()
			write(t, writer, "other=2")
			longest = max(longest, time.Since(began))
		}
		if longest > 450*time.Millisecond {
			t.Errorf("the writes paused for %s", longest)
		}
	})
}
