package keyfilter

// Goal tells a Table when its entries are a state of the log, and which of a member's two views gets it there.
type Goal struct {
	// PublishAt is the offset that the Table must reach before it may publish. In the middle of a snapshot its entries are not a
	// state that the log ever had: a key is missing until its latest record has been read.
	PublishAt int64
	// skipUntil is the end of the log when the Table began to load, or last had a state.
	skipUntil int64
}

// GoalOfLoad returns the goal of a load that begins while the log ends at an offset.
func GoalOfLoad(end int64) Goal { return Goal{PublishAt: end, skipUntil: end} }

// Fetched describes a response to a Table.
type Fetched struct {
	From, Next  int64 // the Table's position before and after it
	End         int64 // the member's end of the topic
	Gap         bool  // records may be missing after From
	SnapshotEnd int64 // of the snapshot that the member has read; 0 if it names none
	Loading     bool  // the response is part of a load
}

// Update accounts for a response.
func (g *Goal) Update(f Fetched) {
	hadState := g.Reached(f.From)
	if f.Gap {
		g.PublishAt = max(g.PublishAt, f.endOfGap())
	}
	// The first Fetch after a load skips nothing, because the Table's user may be about to watch it.
	if !f.Loading && (hadState || g.Reached(f.Next)) {
		g.skipUntil = f.End
	}
}

// Reached reports whether the entries are a state of the log at a position.
func (g *Goal) Reached(position int64) bool { return position >= g.PublishAt }

// MaySkip reports whether a Table that needs only the state should read the newest snapshot. It reads the records that were written
// on its way from the history. Otherwise each new snapshot would move PublishAt, and a slow Table would never publish.
func (g *Goal) MaySkip(position int64) bool { return position < g.skipUntil }

// endOfGap returns the offset at which the entries are a state of the log again after a gap. That is the end of the snapshot, if
// the member has named it. A Table that is slower than the writers may never reach the end of the log.
func (f Fetched) endOfGap() int64 {
	if f.SnapshotEnd > 0 {
		return min(f.SnapshotEnd, f.End) // a snapshot may end with control records, beyond the end of the topic
	}
	return f.End
}
