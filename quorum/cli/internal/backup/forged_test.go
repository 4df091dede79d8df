package backup

import (
	"cmp"
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup/store"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// forged describes a chain that a test stores without a quorum, so that it can have any content and any age.
type forged struct {
	history  string        // the default is "a.w"
	age      time.Duration // of its only mark
	batches  [][]byte      // one for each offset; the default is one record
	crashed  bool
	snapshot []byte // replaces the batches
}

// withStore runs a test in a world without a quorum.
func withStore(t *testing.T, test func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(&world{T: t, store: newStore(t)}) })
}

func dataBatch(offset int64, epoch raft.Epoch, keys ...string) []byte {
	b := record.NewBuilder(1, record.None)
	for _, key := range keys {
		b.Append(1, []byte(key), []byte("value"))
	}
	raw, err := b.Build(offset, epoch)
	if err != nil {
		panic(err)
	}
	return raw
}

func electionBatch(offset int64, epoch raft.Epoch, groups ...record.GroupRecord) []byte {
	return record.EncodeControls(offset, epoch, 1, record.Control{Type: record.TypeLeaderChange, Record: raft.LeaderChange{}, GroupRecords: groups})
}

// forge stores a chain that has only a base. The result knows only its names.
func (w *world) forge(f forged) *Chain {
	w.Helper()
	at := time.Now().Add(-f.age).UTC()
	c := &Chain{history: cmp.Or(f.history, "a.w"), Name: at.Format(chainTimeLayout) + "-00000000"}
	m := &manifest{Owner: "shop/orders", Origin: clusterIDOf(c.history)}
	if f.snapshot != nil {
		f.batches = [][]byte{f.snapshot}
		m.SnapshotOffset, m.SnapshotEpoch, m.SnapshotPieces = 1, 1, 1
	} else if f.batches == nil {
		f.batches = [][]byte{dataBatch(0, 1, "k")}
	}
	for i, body := range f.batches {
		m.Pieces = append(m.Pieces, w.putObject(header{Name: c.path() + "/" + baseName(i)}, body))
	}
	end := int64(len(f.batches))
	c.log = []logEntry{{epoch: 1, end: end, time: at.UnixMilli()}}
	w.putObject(header{Name: c.logName(0), Manifest: m, Marks: []mark{{Time: at.UnixMilli(), Offset: end}}, Final: !f.crashed}, nil)
	return c
}

// extend adds a log object without records, which repeats the chain's mark some time later.
func (w *world) extend(c *Chain, number int32, later time.Duration) {
	w.Helper()
	entry := c.log[0]
	entry.number, entry.time = number, entry.time+later.Milliseconds()
	w.putObject(header{Name: c.path() + "/" + entry.name(), Marks: []mark{{Time: entry.time, Offset: entry.end}}}, nil)
}

func (w *world) putObject(h header, body []byte) piece {
	w.Helper()
	encoded := newEncoder(Key{}).encode(h, body)
	must(w, w.store.Put(w.Context(), h.Name, encoded))
	return piece{Size: int64(len(encoded)), Sum: sumOf(encoded)}
}

// editHeader replaces a text in an object's header, and keeps its checksum right.
func (w *world) editHeader(name, old, replacement string) {
	w.Helper()
	data, err := w.store.Get(w.Context(), name)
	must(w, err)
	must(w, w.store.Put(w.Context(), name, withHeader(data, old, replacement)))
}

// withUnlistable is a store that has one more folder, which cannot be listed.
type withUnlistable struct {
	store.Store
	folder string
}

func (s withUnlistable) List(ctx context.Context, visit func(string, int64)) error {
	visit(s.folder, store.Unlistable)
	return s.Store.List(ctx, visit)
}
