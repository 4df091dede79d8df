package server

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

func TestTraceShowsASlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fsync = status.Duration(30 * time.Millisecond)
		c := newCluster(t, 3, 0)
		for _, m := range c.members {
			c.stop(m)
			m.Disk = vfs.WithFaults(c.disk, func(call vfs.Call) error {
				if call.Op == vfs.OpSync && strings.HasSuffix(call.Path, ".log") {
					time.Sleep(fsync.Std())
				}
				return nil
			})
			c.start(m)
		}
		leader, r := c.leader(), keyed("k", "v")
		c.append(c.client(), r)
		got, err := c.admin().Trace(t.Context(), leader.Listeners[config.Health])
		if err != nil || len(got.Appends) != 1 {
			t.Fatalf("got %+v, %v; want one append", got, err)
		}
		a := got.Appends[0]
		if a.Offset != r.Offset || a.Checked > a.Appended || a.Appended > a.Sent || a.Sent > a.Committed ||
			min(a.Fsynced, a.Committed) < a.Appended+fsync || a.Answered < max(a.Fsynced, a.Committed) {
			t.Errorf("got %+v; want offset %d, the steps in their order, and %s for an fsync", a, r.Offset, fsync)
		}
	})
}
