package storage

import "slices"

// RewindHistory moves Dir.History back as far as the files allow. From then on it ignores new checkpoints until AdvanceHistory
// names them. Only the goroutine that owns the Dir may call it, before the first read.
//
// The history shows no value whose tombstone has expired, because a reader would keep that key if the history then advanced.
func (d *Dir) RewindHistory() {
	from := max(d.Log.Start(), d.Compacted().TombstonesFrom)
	d.checkpoints.mu.Lock()
	defer d.checkpoints.mu.Unlock()
	d.History.from = from
}

// AdvanceHistory makes Dir.History begin with the checkpoint that ends at an offset, unless it begins with a later one. Only the
// goroutine that owns the Dir may call it.
func (d *Dir) AdvanceHistory(end int64) {
	d.checkpoints.mu.Lock()
	defer d.checkpoints.mu.Unlock()
	d.History.from = max(d.History.from, end)
}

// historyFiles is what cleaning must keep for Dir.History.
type historyFiles struct {
	logFrom int64
	// checkpoints has the base and the next one. Without the latter, frequent checkpoints would all be deleted before any was
	// old enough to become the base.
	checkpoints []*checkpoint
}

// files requires that the caller holds checkpoints.mu.
func (t *Topic) files() historyFiles {
	list, base := t.dir.checkpoints.list, t.base()
	i := slices.Index(list, base) // -1 without a base
	return historyFiles{logFrom: base.compacted().End, checkpoints: list[max(i, 0):min(i+2, len(list))]}
}

func (h historyFiles) has(c *checkpoint) bool { return slices.Contains(h.checkpoints, c) }
