package sim

import "time"

func withLag(p *plan) {
	p.table = true
	p.snapshots.likeDefaults()
}

// lagBugs hide recent changes from a consumer, or let a Table publish a state that the log never had.
var lagBugs = []planted{
	{
		name: "consumers read the newest snapshot", within: 20, finds: []string{"RecentChangesKept"}, arrange: withLag,
		edits: []edit{{"replica/lag.go", "ok && read.StateOnly {", "ok && (read.StateOnly || BUG) {"}},
	},
	{
		name: "a restart ends the lag", within: 40, finds: []string{"RecentChangesKept"}, arrange: withLag,
		edits: []edit{{"replica/lag.go", "time.UnixMilli(c.Created)), 0), lag)\n", "time.UnixMilli(c.Created)), 0), lag)\n		if BUG {\n			age = lag\n		}\n"}},
	},
	{
		name: "cleaning deletes the snapshot of the history", within: 40, finds: []string{"RecentChangesKept"}, arrange: withLag,
		edits: []edit{{"storage/clean.go", "	needed := history.files()\n", "	needed := history.files()\n	if BUG && len(needed.checkpoints) > 1 && needed.logFrom > 0 {\n		needed.checkpoints = needed.checkpoints[1:]\n	}\n"}},
	},
	{
		name: "the older view lowers the offset at which a table publishes", within: 60, finds: []string{"PublishesOnlyStates"},
		arrange: func(p *plan) {
			withLag(p)
			p.snapshots.lag = 500 * time.Millisecond
		},
		edits: []edit{
			{"internal/keyfilter/goal.go", "package keyfilter\n", "package keyfilter\n\nimport \"github.com/kraft-operator/kraft-operator/quorum/raft\"\n"},
			{"internal/keyfilter/goal.go", "	if f.Gap {\n", "	if BUG && f.SnapshotEnd > 0 {\n		g.PublishAt = f.endOfGap()\n	}\n	if f.Gap {\n"},
		},
	},
}
