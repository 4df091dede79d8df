package backup

import (
	"log/slog"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// idleWriter returns a writer that has stored its base: one batch with the offsets 0 and 1. Its observer follows no quorum.
func (w *world) idleWriter() *chainWriter {
	w.Helper()
	w.forge(forged{batches: [][]byte{dataBatch(0, 1, "a", "b"), nil}})
	_, disk, err := w.tryRestore(Request{})
	must(w, err)
	dir, err := storage.Open(disk, memquorum.Dir, storage.Options{})
	must(w, err)
	w.Cleanup(dir.Abandon)

	w.store = newStore(w)
	p, release, err := newProcess(Options{Store: w.store, Writer: "w", FS: disk, Scratch: "/scratch", Log: slog.New(slog.DiscardHandler)})
	must(w, err)
	w.Cleanup(release)
	writer := p.newChain(&observer{clusterID: "a", dir: dir, committed: 2}, observedMark{mark: mark{Time: time.Now().UnixMilli(), Offset: 2}})
	writer.encoder = newEncoder(Key{})
	must(w, writer.writeBase(w.Context()))
	return writer
}

func TestAnIdleChainStoresAllNewMarksAndNothingElse(t *testing.T) {
	withStore(t, func(w *world) {
		writer := w.idleWriter()
		for _, step := range []struct {
			marks, objects int
			final          bool
		}{{marks: 0, objects: 1}, {marks: 1, objects: 2}, {marks: marksPerObject + 1, objects: 4, final: true}} {
			time.Sleep(idleInterval)
			for range step.marks {
				time.Sleep(time.Second)
				writer.observer.marks = append(writer.observer.marks, observedMark{mark: mark{Time: time.Now().UnixMilli(), Offset: 2}})
			}
			must(w, writer.writeLog(w.Context(), step.final))
			if objects := len(w.chains()[0].log); objects != step.objects {
				w.Errorf("after %+v, the chain has %d log objects", step, objects)
			}
			time.Sleep(quietAfterShutdown)
			if err := w.deleteHistory(writer.history); (err == nil) != step.final {
				w.Fatalf("after %+v, a deletion returns %v", step, err)
			}
		}
	})
}

func TestAChainDoesNotContinueInTheMiddleOfABatch(t *testing.T) {
	withStore(t, func(w *world) {
		writer := w.idleWriter()
		writer.end.Offset = 1
		wantError(w, writer.writeLog(w.Context(), false), "has no batch from offset 1")
	})
}
