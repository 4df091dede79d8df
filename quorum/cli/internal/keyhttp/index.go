package keyhttp

import (
	"hash/crc32"
	"iter"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyhttp/request"
	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// maxIndexBase is less than the jump in offsets of a restore, so a restore raises a listing's index.
const maxIndexBase = 500_000_000

// indexBase is the index of a quorum's offset 0. It follows from the cluster ID, so all sidecars
// agree on it, and a recreated quorum does not repeat the indexes of the earlier one. It is never 0,
// which clients use for an absent key.
type indexBase uint64

func indexBaseOf(status client.TableStatus) indexBase {
	return 1 + indexBase(crc32.ChecksumIEEE([]byte(status.ClusterID))%maxIndexBase)
}

func (b indexBase) at(offset int64) uint64 { return uint64(b) + uint64(offset) }

// result is a selection in one state of a Table.
type result struct {
	selection request.Selection
	view      client.TableView
	base      indexBase

	// index changes whenever the entries do. That of a single key is its ModifyIndex, because clients
	// pass it to cas.
	index      uint64
	found      bool
	omittedKey string // a key whose value the Table does not hold, if there is one
}

func resultOf(s request.Selection, view client.TableView) result {
	r := result{selection: s, view: view, base: indexBaseOf(view.Status)}

	var newest int64
	for e := range r.entries() {
		r.found = true
		newest = max(newest, e.Offset)
		if e.Omitted != nil {
			r.omittedKey = e.Key
		}
	}

	// A deleted key leaves no entry, so the Table's last deletion stands for it.
	if s.Tree || !r.found {
		newest = max(newest, view.Status.DeletedBefore-1)
	}
	r.index = r.base.at(newest)
	return r
}

// entries yields the selected entries, sorted by key.
func (r result) entries() iter.Seq[client.Entry] {
	return func(yield func(client.Entry) bool) {
		for e := range r.view.List(r.selection.Key) {
			selected := r.selection.Tree || e.Key == r.selection.Key
			if !selected || !yield(e) {
				return
			}
		}
	}
}
