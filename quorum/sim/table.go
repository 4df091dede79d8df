package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/keyfilter"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
)

// slowTable follows the log slowly, with the Goal by which client.Table chooses a view and publishes. It runs on the machine of an
// ordinary client, fetches from any member, and checks one invariant:
//
//	PublishesOnlyStates  the entries that a Table publishes are the state of the log at its position
type slowTable struct {
	*client
	parent  *client // the table stops when this client does
	goal    keyfilter.Goal
	loading bool
	entries map[string]int64 // the offset of each key's record
	skipped bool             // it has read the newest snapshot since it last published
}

func newSlowTable(parent *client) *slowTable {
	t := &slowTable{client: newClient(parent.w, parent.id), parent: parent, entries: map[string]int64{}}
	t.dice = newDice(t.w.plan.seed, "table")
	return t
}

func (t *slowTable) fetch() {
	if t.parent.closed {
		return
	}
	watched := !t.loading && t.dice.chance(0.3) // a Watch may begin or end at any time
	read := replica.Read{
		LeaderEpoch: -1, Offset: t.position, MinBytes: 1, MaxBytes: oneOf(t.dice, 1, 300, 4000), MaxWait: 300 * time.Millisecond,
		StateOnly: t.goal.MaySkip(t.position) && !watched,
	}
	call := clientCall{
		what: fmt.Sprintf("Fetch of a table from %d, only the state %v", read.Offset, read.StateOnly), offset: read.Offset, stateOnly: read.StateOnly,
		event: func(id raft.RequestID) replica.Event {
			read.ID = id
			return read
		},
	}
	t.call(t.dice.IntN(len(t.w.members)), call, func(answer any) {
		if r, ok := answer.(replica.ReadResult); ok && r.Error == raft.NoError {
			t.receive(read, r)
		}
		t.w.in(t.dice.about(100*time.Millisecond), t.fetch)
	})
}

func (t *slowTable) receive(read replica.Read, r replica.ReadResult) {
	for b := range batchesOf(r.Records) {
		for delta, kv := range records(b.Raw) {
			t.entries[kv.key] = b.BaseOffset + int64(delta)
		}
		t.position = b.NextOffset()
	}
	gap := read.Offset < r.SnapshotEnd
	t.goal.Update(keyfilter.Fetched{From: read.Offset, Next: t.position, End: r.HighWatermark, Gap: gap, SnapshotEnd: r.SnapshotEnd, Loading: t.loading})
	t.skipped = t.skipped || (gap && read.StateOnly)
	if !t.goal.Reached(t.position) {
		return
	}
	if t.skipped && !gap && !read.StateOnly {
		t.w.saw(viewsMixed)
	}
	t.publish()
	if t.dice.chance(0.1) {
		t.load(r.HighWatermark)
	}
}

func (t *slowTable) publish() {
	t.loading, t.skipped = false, false
	for _, key := range slices.Sorted(maps.Keys(t.w.oracle.offsets)) {
		if want := t.w.oracle.newestBelow(key, t.position); want >= 0 && t.entries[key] != want {
			t.w.violate("PublishesOnlyStates", "a table at offset %d has %s from offset %d, want %d", t.position, key, t.entries[key], want)
		}
	}
}

func (t *slowTable) load(end int64) {
	t.goal = keyfilter.GoalOfLoad(end)
	t.loading, t.position = true, 0
	clear(t.entries)
}
