package admin

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

func TestTraceListsOnlyWhatItKnows(t *testing.T) {
	var tr Trace
	const all = 3 * traceLength / 2
	for i := range int64(all) {
		at := raft.Instant(100 * i)
		tr.appended.reach(i+1, at+2)
		tr.fsynced.reach(i+1, at+4)
		tr.committed.reach(i+1, at+5)
		if i%2 == 0 { // the other batches are not from clients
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
