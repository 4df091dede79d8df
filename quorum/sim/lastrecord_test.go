package sim

import (
	"cmp"
	"testing"
	"time"
)

// withDeletes lets tombstones expire in a log that is often idle across elections and snapshots.
func withDeletes(p *plan) {
	p.deletes, p.operations = true, 15
	p.snapshots.bytes, p.snapshots.interval, p.snapshots.expire = cmp.Or(p.snapshots.bytes, 3000), 500*time.Millisecond, true
}

// TestDeletesUnderFaults runs random plans in which clients also write tombstones, and ends each with a recovery.
func TestDeletesUnderFaults(t *testing.T) {
	first, seeds := firstSeed(), cmp.Or(*flagSeeds, 8)
	if *flagLong {
		seeds = 200
	}
	if *flagSeed != 0 {
		first, seeds = *flagSeed, 1
	}
	for i := range seeds {
		p := draw(first + uint64(i))
		withDeletes(&p)
		if v := newWorld(p, nil, nil).run(); v != nil {
			t.Fatalf("%v\n%v\nrepeat it with: go test ./quorum/sim -run %s -seed=%d", v, p, t.Name(), p.seed)
		}
	}
}

// lastRecordBugs leave a topic without a record at its end.
var lastRecordBugs = []planted{
	{
		name: "the last tombstone expires", within: 40, finds: []string{"EndsWithRecord"}, arrange: withDeletes,
		edits: []edit{{"storage/compact.go", "|| r.Offset == c.recordEnd-1 {", "|| r.Offset == c.recordEnd-1 && !BUG {"}},
	},
	{
		name: "a recovery copies no record", within: 10, finds: []string{"EndsWithRecord"}, arrange: withDeletes,
		edits: []edit{{"storage/solevoter.go", "	if mode == record.Keyed {", "	if mode == record.Keyed && !BUG {"}},
	},
}
