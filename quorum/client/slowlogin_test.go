package client_test

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

// openAtFollower opens a table whose first login takes a while, and counts its later dials.
func openAtFollower(t *testing.T, q *memquorum.Quorum, login time.Duration) (*client.Table, *dialCounter) {
	t.Helper()
	time.Sleep(6 * time.Second) // until all members have the pool
	link := &dialCounter{q: q}
	link.queueTime.Store(int64(login))

	c := &client.Client{Dial: link.dial, Bootstrap: []string{followersOf(q)[0].Address(config.Client)}}
	table, err := c.OpenTable(t.Context(), nil, client.TableOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(table.Close)

	link.queueTime.Store(0)
	link.take()
	return table, link
}

func TestOnlyASlowLoginDefersTheMoveAndTheStandby(t *testing.T) {
	for _, c := range []struct{ login, quiet, settled time.Duration }{
		{login: 100 * time.Millisecond, settled: 8 * time.Second},
		{login: 2 * time.Second, quiet: 29 * time.Second, settled: 75 * time.Second},
	} {
		withQuorum(t, memquorum.Options{Voters: 3, Observers: 2}, func(t *testing.T, q *memquorum.Quorum) {
			_, link := openAtFollower(t, q, c.login)
			time.Sleep(c.quiet)
			if n, to := link.take(); n > 0 {
				t.Errorf("within %v after a login of %v, the table has dialed %v", c.quiet, c.login, to)
			}

			time.Sleep(c.settled - c.quiet)
			if _, to := link.take(); to["q-1000:9092"] == 0 || to["q-1001:9092"] == 0 {
				t.Errorf("%v after a login of %v, the table has dialed %v, want both observers", c.settled, c.login, to)
			}
		})
	}
}

func TestTableLeavesAStoppingMemberAtOnceAfterASlowLogin(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 3, Observers: 1}, func(t *testing.T, q *memquorum.Quorum) {
		writer := openTable(t, q, q.Net.Dial, "")
		table, _ := openAtFollower(t, q, 2*time.Second)
		time.Sleep(3 * time.Second)

		began := time.Now()
		followersOf(q)[0].Stop()
		write(t, writer, "k=1")
		awaitValue(q, table, "k", "1")
		if took := time.Since(began); took > 4*time.Second {
			t.Errorf("the stop and the move took %v", took)
		}
	})
}
