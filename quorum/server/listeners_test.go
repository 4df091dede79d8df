package server

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
)

// PR-35: a member sends no request before it listens, or it could win an election and then be
// unreachable. Here its listener is three seconds late. The others continue, and it joins them
// afterwards.
func TestMemberListensBeforeItDials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0)
		m := c.leader()
		c.killMember(m) // the one with the longest log
		held := make(chan struct{})
		var listening, early atomic.Int32
		m.beforeListening = func(address string) {
			if address == m.Listeners[config.Controller] {
				<-held
			}
			listening.Add(1)
		}
		m.beforeDialing = func(string) {
			if int(listening.Load()) < len(m.Listeners) {
				early.Add(1)
			}
		}
		c.start(m)
		client := c.client()
		for until := time.Now().Add(3 * time.Second); time.Now().Before(until); time.Sleep(50 * time.Millisecond) {
			c.append(client, keyed("k", "v"))
			if early.Load() > 0 || c.status(m) != nil {
				t.Fatalf("%d connections were made, status is served %v, before its listener was there", early.Load(), c.status(m) != nil)
			}
		}
		before := c.status(c.members[(int(m.ID)+1)%3])
		close(held)
		if after := c.status(c.leader()); early.Load() > 0 || after.Epoch != before.Epoch {
			t.Errorf("%d connections were made before its listeners were there; epoch %d, %d before", early.Load(), after.Epoch, before.Epoch)
		}
		c.append(client, keyed("k", "v"))
	})
}
