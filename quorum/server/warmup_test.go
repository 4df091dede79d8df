package server_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

// Neither the leader nor the other observer sends consumers there. An election neither ends nor
// extends that minute.
func TestRestartedMemberGetsNoConsumersForAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := memquorum.Start(t, memquorum.Options{Voters: 3, Observers: 2})
		leader, observer, a := q.Leader(), q.Members[4], newAudience(t, q)
		a.write()
		// A consumer whose metadata lacks the other observer would stay through the stop, and then
		// reconnect without any redirect.
		time.Sleep(10 * time.Second)
		a.addReaders(4)
		a.expect(15*time.Second, spread{1000: 2, 1001: 2}) // new members take consumers at once

		observer.Stop()
		restarted := time.Now()
		observer.Start()
		staysEmptyUntil := func(uptime time.Duration) {
			t.Helper()
			for ; time.Since(restarted) < uptime; time.Sleep(time.Second) {
				if s := observer.Status(); s != nil && *s.Readers > 0 {
					t.Fatalf("the observer has %d readers %s after its restart", *s.Readers, time.Since(restarted))
				}
			}
		}

		staysEmptyUntil(10 * time.Second)
		a.addReaders(2)
		staysEmptyUntil(30 * time.Second)
		leader.Stop()
		staysEmptyUntil(50 * time.Second)
		a.expect(5*time.Second, spread{1000: 6})
		staysEmptyUntil(time.Minute)
		a.expect(15*time.Second, spread{1000: 3, 1001: 3})
	})
}
