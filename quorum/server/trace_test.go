package server

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

func TestTraceShowsASlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fsync = status.Duration(30 * time.Millisecond)
		c := newCluster(t, 3, 0)
		for _, m := range c.members {
			c.stop(m)
			m.fs = vfs.WithFaults(c.disk, func(call vfs.Call) error {
				if call.Op == vfs.OpSync && strings.HasSuffix(call.Path, ".log") {
					time.Sleep(fsync.Std())
				}
				return nil
			})
			c.start(m)
		}
		leader, r := c.leader(), keyed("k", "v")
		c.append(c.client(), r)
		got, err := c.admin().Trace(t.Context(), leader.listeners[config.Health])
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

func TestTraceListsOnlyWhatItKnows(t *testing.T) {
	var tr trace
	const all = 3 * traceLength / 2
	for i := range int64(all) {
		at := raft.Instant(100 * i)
		tr.appended.reach(i+1, at+2)
		tr.fsynced.reach(i+1, at+4)
		tr.committed.reach(i+1, at+5)
		if i%2 == 0 { // the others are no client's
			tr.appends.add(tracedAppend{offset: i, arrived: at, checked: at + 1, answered: at + 6})
		}
	}
	tr.appends.add(tracedAppend{offset: all - 2, arrived: 100 * all}) // a producer repeats its last batch
	list := tr.list(100 * all)
	want := status.TracedAppend{Offset: all - traceLength, Age: 100*traceLength - 6, Checked: 1, Appended: 2, Fsynced: 4, Committed: 5, Answered: 6}
	if diff := cmp.Diff(want, list[0]); diff != "" || len(list) != traceLength/2 {
		t.Errorf("%d appends, want %d; the first (-want +got):\n%s", len(list), traceLength/2, diff)
	}
}
