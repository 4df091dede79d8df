package sim

import (
	"cmp"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

func withUpdaters(p *plan) { p.updaters, p.clients = true, max(p.clients, 3) }

// TestUpdatesUnderFaults runs random plans in which clients also increment and transfer balances with
// conditional writes.
func TestUpdatesUnderFaults(t *testing.T) {
	need.Long(t)
	first, seeds := firstSeed(), cmp.Or(*flagSeeds, 16)
	if *flagLong {
		seeds = 500
	}
	if *flagSeed != 0 {
		first, seeds = *flagSeed, 1
	}
	updated, conflicts := 0, 0
	for i := range seeds {
		p := draw(first + uint64(i))
		withUpdaters(&p)
		w := newWorld(p, nil, nil)
		if v := w.run(); v != nil {
			t.Fatalf("%v\n%v\nrepeat it with: go test ./quorum/sim -run %s -seed=%d", v, p, t.Name(), p.seed)
		}
		updated, conflicts = updated+w.counts.updated, conflicts+w.counts.conflicts
	}
	t.Logf("%d seeds from %d: %d updates were committed, %d rejected", seeds, first, updated, conflicts)
	if seeds > 1 && (updated < 5*seeds || conflicts < seeds) {
		t.Error("the updaters did next to nothing")
	}
}

// idleUpdaters leave the log without new records across elections.
func idleUpdaters(p *plan) {
	withUpdaters(p)
	p.think, p.chaos = 3*time.Second, time.Minute
}

// importRaft lets a file of package state refer to the name of the planted bug. Each file needs it in one bug only.
func importRaft(file string) edit {
	return edit{file, "import (\n", "import (\n	\"github.com/kraft-operator/kraft-operator/quorum/raft\"\n"}
}

// conditionBugs are mistakes in the leader's check of conditional writes.
var conditionBugs = []planted{
	{
		name: "a condition ignores held proposals", within: 40, finds: []string{"ConditionHolds"}, arrange: withUpdaters,
		edits: []edit{importRaft("state/writes.go"), {"state/writes.go", "|| w.held[b] > 0:", "|| w.held[b] > 0 && !BUG:"}},
	},
	{
		name: "a condition ignores the record at its own offset", within: 40, finds: []string{"Linearizable"}, arrange: withUpdaters,
		ignored: []string{"ConditionHolds"},
		edits:   []edit{{"state/writes.go", "		w.end[b] = base + int64(i) + 1\n", "		w.end[b] = base + int64(i) + 1\n		if BUG {\n			w.end[b]--\n		}\n"}},
	},
	{
		name: "a new leader accepts conditions from before its election", within: 100, finds: []string{"ConditionHolds"}, arrange: withUpdaters,
		edits: []edit{{"state/writes.go", "	case c.Since < w.floor:", "	case c.Since < w.floor && !BUG:"}},
	},
	{
		name: "a new leader's floor leaves out uncommitted records", within: 300, finds: []string{"ConditionHolds"}, arrange: withUpdaters,
		edits: []edit{importRaft("state/groups.go"), {"state/groups.go", "	if len(n.data) == 0 {", "	if len(n.data) == 0 || BUG {"}},
	},
	{
		name: "a new leader's floor includes control records", within: 100, finds: []string{"RejectedForCause"}, arrange: idleUpdaters,
		edits: []edit{{"replica/replica.go", "		r.producers.BecameLeader(r.now)\n", "		r.producers.BecameLeader(r.now)\n		if BUG {\n			defer r.writes.BecameLeader(r.log.End())\n		}\n"}},
	},
	{
		name: "a former leader judges conditions", within: 300, finds: []string{"ConditionHolds", "RejectedForCause"}, arrange: withUpdaters,
		edits: []edit{{"replica/conditions.go", "	if !r.leads {\n", "	if !r.leads && BUG {\n		return true\n	}\n	if !r.leads {\n"}},
	},
	{
		name: "a condition is checked before the retry is recognized", within: 60, finds: []string{"RejectedForCause"}, arrange: withUpdaters,
		edits: []edit{{"replica/produce.go", "	d := r.producers.Check(", "	if BUG && !r.admit(e) {\n		return\n	}\n	d := r.producers.Check("}},
	},
	{
		name: "keys that were only read are not checked", within: 40, finds: []string{"Linearizable"}, arrange: withUpdaters,
		edits: []edit{{"record/condition.go", "			all = append(all, Condition{Key: h.Value})\n", "			if !BUG {\n				all = append(all, Condition{Key: h.Value})\n			}\n"}},
	},
}
