package server

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// A member without a quorum is not ready, but it is alive: a restart would not help.
func TestLivenessDoesNotNeedAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0)
		c.leader()
		alone := c.members[0]
		for _, m := range c.members[1:] {
			c.killMember(m)
		}
		c.await("the member to notice", func() bool { code, _ := alone.Get("/readyz"); return code == http.StatusServiceUnavailable })
		if code, why := alone.Get("/readyz"); code != http.StatusServiceUnavailable || why == "" || why == "ok" {
			t.Errorf("/readyz answers %d %q, want 503 and a reason", code, why)
		}
		if code, why := alone.Get("/livez"); code != http.StatusOK {
			t.Errorf("/livez answers %d %q, want 200", code, why)
		}
		for _, m := range c.members[1:] {
			c.start(m)
		}
		c.leader()
		if code, why := alone.Get("/readyz"); code != http.StatusOK {
			t.Errorf("/readyz answers %d %q with the others back", code, why)
		}
	})
}

// While another process holds the directory's lock, the member is alive but not ready. It continues
// when the lock is released.
func TestMemberWaitsForTheLockOfItsDirectory(t *testing.T) {
	c := newSocketCluster(t, 1, 0)
	m := c.leader()
	c.stop(m)
	lock, err := vfs.OS.Lock(m.Dir + "/.lock")
	if err != nil {
		t.Fatal(err)
	}
	c.start(m)
	c.await("the health listener", func() bool { code, _ := m.Get("/livez"); return code == http.StatusOK })
	if code, why := m.Get("/readyz"); code != http.StatusServiceUnavailable || !strings.Contains(why, "directory") {
		t.Errorf("/readyz answers %d %q while the directory is locked", code, why)
	}
	if code, _ := m.Get("/v1/status"); code != http.StatusServiceUnavailable {
		t.Errorf("/v1/status answers %d while the directory is locked, want 503", code)
	}
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	c.leader()
}

// A stop while the directory is locked ends the wait.
func TestMemberCanBeStoppedWhileItWaitsForItsDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0)
		m := c.leader()
		c.stop(m)
		lock, err := c.disk.Lock(m.Dir + "/.lock")
		if err != nil {
			t.Fatal(err)
		}
		defer lock.Close()
		c.start(m)
		c.await("the health listener", func() bool { code, _ := m.Get("/livez"); return code == http.StatusOK })
		began := time.Now()
		c.stop(m)
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("took %v to stop", took)
		}
	})
}
