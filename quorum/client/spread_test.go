package client_test

import (
	"slices"
	"testing"
	"time"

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

// The voters that hold an election have most of the tables, and may have little CPU time.
func TestElectionWakesNoTableAtAFollower(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 3}, func(t *testing.T, q *memquorum.Quorum) {
		fleet, _ := spreadSidecars(t, q, 6)
		writer, leader := openTable(t, q, q.Net.Dial, ""), q.Leader()
		write(t, writer, "k=1") // all tables begin a new wait
		time.Sleep(100 * time.Millisecond)
		fleet = slices.DeleteFunc(fleet, func(s *sidecar) bool { return s.readsAt() == leader })
		killed := time.Now()
		leader.Kill()
		write(t, writer, "other=1")
		time.Sleep(time.Until(killed.Add(600 * time.Millisecond)))
		for _, s := range fleet {
			if contact := s.Status().LastContact; contact.After(killed) {
				t.Errorf("the table at %s has fetched %s after the kill", s.readsAt().Host, contact.Sub(killed))
			}
		}
		if longest := staleness(t, q, writer, 2*time.Second, fleet...); len(fleet) == 0 || longest > 100*time.Millisecond {
			t.Errorf("%d tables at followers were %s behind after the election", len(fleet), longest)
		}
	})
}
