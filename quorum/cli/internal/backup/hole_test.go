package backup

import (
	"slices"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

func TestATimeBetweenTwoChainsIsCoveredOnlyIfNothingChanged(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		// hibernate returns a time in the middle of the stop.
		hibernate := func(beforeStop, afterStart func()) time.Time {
			b := w.startBackup().current()
			w.putEverySecond(2)
			must(w, b.sigterm())
			beforeStop()
			w.q.Members[0].Stop()
			time.Sleep(4 * time.Minute)
			w.q.Members[0].Start()
			w.q.Leader()
			afterStart()
			must(w, w.startBackup().current().sigterm())
			return time.Now().Add(-2 * time.Minute)
		}
		nothing, write := func() {}, func() { w.put("without", "a backup") }

		during := hibernate(nothing, nothing)
		if result, _ := w.restore(Request{ToTime: during}); result.Offset != w.end() {
			w.Errorf("restored %+v, want offset %d", result, w.end())
		}
		during = hibernate(nothing, func() {
			write()
			time.Sleep(10 * time.Second)
		})
		last := w.appends[len(w.appends)-1]
		w.restore(Request{ToTime: during})
		w.refused(Request{ToTime: last.sent.Add(time.Second)}, "does not cover")

		w.refused(Request{ToTime: hibernate(write, nothing)}, "does not cover")
	})
}

func TestOnlyElectionsInTheSameHistoryCoverAHole(t *testing.T) {
	before := [][]byte{dataBatch(0, 1, "a"), dataBatch(1, 1, "b")}
	followedBy := func(batch []byte) [][]byte { return append(slices.Clone(before), batch) }
	commit := record.GroupRecord{Key: []byte("offset/g"), Value: []byte("{}")}
	for name, c := range map[string]struct {
		after   forged
		covered bool
	}{
		"an election":      {after: forged{batches: followedBy(electionBatch(2, 2))}, covered: true},
		"a group's commit": {after: forged{batches: followedBy(electionBatch(2, 1, commit))}},
		"a recovery":       {after: forged{batches: followedBy(electionBatch(2, 1+storage.EpochStep))}},
		"a rollback":       {after: forged{batches: before[:1]}},
		"another history":  {after: forged{batches: before, history: "a.other"}},
	} {
		t.Run(name, func(t *testing.T) {
			withStore(t, func(w *world) {
				w.forge(forged{age: 2 * time.Hour, batches: before})
				w.forge(c.after)
				w.refused(Request{ToTime: time.Now().Add(-3 * time.Hour)}, "does not cover")
				_, _, err := w.tryRestore(Request{ToTime: time.Now().Add(-time.Hour)})
				if c.covered {
					must(w, err)
				} else {
					wantError(w, err, "does not cover")
				}
			})
		})
	}
}

func TestAChainWithoutMarksCoversNoHole(t *testing.T) {
	withStore(t, func(w *world) {
		onlyElection := [][]byte{electionBatch(0, 1)}
		w.editHeader(w.forge(forged{age: 2 * time.Hour, batches: onlyElection}).logName(0), `"marks"`, `"unknown"`)
		w.forge(forged{batches: onlyElection})
		w.refused(Request{ToTime: time.Now().Add(-time.Hour)}, "does not cover")
	})
}
