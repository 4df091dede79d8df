package client

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/history"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// loadCase is a script, and the keys that a Table must show after it. A step from offset 0 means that the Table must load again.
type loadCase struct {
	script  []fetchStep
	options TableOptions
	want    string
	wantErr error // of OpenTable
}

func runLoads(t *testing.T, cases map[string]loadCase) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := startScripted(t, c.script...)
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
				defer cancel()
				table, err := newClient(t).OpenTable(ctx, q.addresses, c.options)
				if !errors.Is(err, c.wantErr) {
					t.Errorf("got %v, want %v", err, c.wantErr)
				}
				if err != nil {
					return
				}
				defer table.Close()
				q.finish()
				var keys []string
				for e := range table.List("") {
					keys = append(keys, e.Key)
				}
				if got := strings.Join(keys, " "); got != c.want {
					t.Errorf("the table has the keys %q, want %q", got, c.want)
				}
			})
		})
	}
}

var (
	loadsA     = fetchStep{batches: batchesAt(0, "a"), end: 1}  // a whole load
	beginsAtA  = fetchStep{batches: batchesAt(0, "a"), end: 10} // the first part of one
	loadsOnlyZ = fetchStep{batches: batchesAt(9, "z"), end: 10, scan: fromSnapshot(10, 0)}
)

// skipsToZ is a step with a gap before the log's last record.
func skipsToZ(s fetchStep) fetchStep {
	s.batches, s.end = loadsOnlyZ.batches, loadsOnlyZ.end
	return s
}

func corruptAt(offset int64) [][]byte {
	raw := batchesAt(offset, "k")[0]
	raw[len(raw)-1] ^= 1
	return [][]byte{raw}
}

func fromSnapshot(end, tombstonesFrom int64) wire.Scan {
	return wire.Scan{SnapshotEnd: end, TombstonesFrom: tombstonesFrom}
}

func TestTableLoadsAgainIfItCannotContinueItsLog(t *testing.T) {
	runLoads(t, map[string]loadCase{
		"a shorter log":       {script: []fetchStep{loadsA, {from: 1, code: raft.OffsetOutOfRange}, loadsOnlyZ}, want: "z"},
		"a corrupt batch":     {script: []fetchStep{loadsA, {from: 1, batches: corruptAt(1), end: 2}, loadsOnlyZ}, want: "z"},
		"a jump of the epoch": {script: []fetchStep{loadsA, {from: 1, epoch: 2 + history.MaxElections, end: 1}, loadsOnlyZ}, want: "z"},
		"a lost epoch":        {script: []fetchStep{loadsA, skipsToZ(fetchStep{epoch: 2, diverged: true})}, want: "z"},
		"only an election":    {script: []fetchStep{loadsA, {from: 1, epoch: 2, batches: batchesAt(1, "b"), end: 2}}, want: "a b"},
	})
}

func TestTableRefusesALogWhoseStartIsDeleted(t *testing.T) {
	runLoads(t, map[string]loadCase{
		"at the first load": {script: []fetchStep{{code: raft.OffsetOutOfRange, logStart: 5, end: 10}}, wantErr: errNotKeyed},
	})
}

// A recovery removes keys without tombstones, and looks like an election.
func TestTableJudgesAGapAfterAnElectionByTime(t *testing.T) {
	const brief, long = gapHarmlessLoading * 2 / 3, gapHarmlessLoading + time.Second
	elected := func(s fetchStep) fetchStep {
		s.epoch, s.scan = 2, fromSnapshot(10, 0)
		return skipsToZ(s)
	}
	runLoads(t, map[string]loadCase{
		"while it follows": {script: []fetchStep{loadsA, {from: 1, outage: brief, end: 1}, elected(fetchStep{from: 1})}, want: "a z"},
		"after an outage":  {script: []fetchStep{loadsA, elected(fetchStep{from: 1, outage: brief}), loadsOnlyZ}, want: "z"},
		"in a slow load": {want: "a b z", script: []fetchStep{
			beginsAtA, {from: 1, outage: brief, batches: batchesAt(1, "b"), end: 10}, elected(fetchStep{from: 2, outage: brief}),
		}},
		"in an interrupted load": {script: []fetchStep{beginsAtA, elected(fetchStep{from: 1, outage: long}), loadsOnlyZ}, want: "z"},
		"before the first key":   {script: []fetchStep{elected(fetchStep{outage: long})}, want: "z"},
		"in a load from two members": {want: "z", script: []fetchStep{
			beginsAtA, {from: 1, leader: 1, batches: batchesAt(1, "b"), end: 10}, elected(fetchStep{from: 2, leader: 1}), loadsOnlyZ,
		}},
	})
}

func TestTableJudgesAGapByTheSnapshotsTombstones(t *testing.T) {
	const outage = 10 * time.Second
	inSnapshot := fetchStep{batches: batchesAt(0, "a"), end: 10, scan: fromSnapshot(8, 6)}
	runLoads(t, map[string]loadCase{
		"none has expired":   {script: []fetchStep{loadsA, skipsToZ(fetchStep{from: 1, outage: outage, scan: fromSnapshot(10, 1)})}, want: "a z"},
		"one may have":       {script: []fetchStep{loadsA, skipsToZ(fetchStep{from: 1, scan: fromSnapshot(10, 2)}), loadsOnlyZ}, want: "z"},
		"all keys are newer": {script: []fetchStep{inSnapshot, skipsToZ(fetchStep{from: 1, scan: fromSnapshot(10, 6)})}, want: "a z"},
		"one key is from an older snapshot": {want: "z", script: []fetchStep{
			inSnapshot,
			{from: 1, batches: batchesAt(1, "b"), end: 10, scan: fromSnapshot(4, 0)},
			skipsToZ(fetchStep{from: 2, scan: fromSnapshot(10, 6)}), loadsOnlyZ,
		}},
	})
}

func TestTableShowsNothingFromTheMiddleOfAGap(t *testing.T) {
	runLoads(t, map[string]loadCase{
		"in a snapshot": {script: []fetchStep{loadsA, {from: 1, batches: batchesAt(3, "b"), end: 10, scan: fromSnapshot(8, 0)}}, want: "a"},
		"after a jump of the offsets": {want: "a", script: []fetchStep{
			loadsA, {from: 1, batches: batchesAt(record.JumpUnit, "b"), end: record.JumpUnit + 2},
		}},
	})
}

func TestOnlyUndisturbedLoadsCountForErrReloading(t *testing.T) {
	repeated := func(load ...fetchStep) []fetchStep { return append(slices.Repeat(load, maxReloads+1), loadsOnlyZ) }
	expired := skipsToZ(fetchStep{from: 1, scan: fromSnapshot(10, 5)})
	afterOutage := expired
	afterOutage.outage = time.Second
	runLoads(t, map[string]loadCase{
		"tombstones expire":  {script: repeated(beginsAtA, expired), wantErr: ErrReloading},
		"requests fail":      {script: repeated(beginsAtA, afterOutage), want: "z"},
		"the member is busy": {script: repeated(beginsAtA, fetchStep{from: 1, end: 10}, expired), want: "z"},
	})
}

func TestTableSkipsRecordsThatAreNotForIt(t *testing.T) {
	keyless := must(record.NewBuilder(1, record.None).Append(1, nil, []byte("value")).Build(1, 1))
	runLoads(t, map[string]loadCase{
		"without a key": {script: []fetchStep{loadsA, {from: 1, batches: [][]byte{keyless}, end: 2}}, want: "a"},
		"outside its prefix": {
			script: []fetchStep{{batches: batchesAt(0, "a/long/prefix/k", "a"), end: 2}}, options: TableOptions{Prefix: "a/long/prefix/"}, want: "a/long/prefix/k",
		},
		"before its position": {want: "a b c", script: []fetchStep{
			{batches: batchesAt(0, "a", "b"), end: 2}, {from: 2, batches: batchesAt(0, "a"), end: 2}, {from: 2, batches: batchesAt(2, "c"), end: 3},
		}},
	})
}

// The survey finds that only offset 2 survives. In another log, that says nothing about the other offsets.
func TestTableAppliesASurveyOnlyToTheSameLog(t *testing.T) {
	twoKeys := TableOptions{MaxBytes: 2 * (keyOverhead + 1)}
	surveyed := fetchStep{batches: batchesAt(0, "a", "b", "c", "-a", "-b"), end: 5}
	elected := fetchStep{epoch: 2, batches: batchesAt(0, "x", "y", "y", "y", "y"), end: 5}
	runLoads(t, map[string]loadCase{
		"the same log":  {options: twoKeys, script: []fetchStep{surveyed, surveyed}, want: "c"},
		"another epoch": {options: twoKeys, script: []fetchStep{surveyed, elected, elected}, want: "x y"},
		"a shorter log": {options: twoKeys, script: []fetchStep{surveyed, loadsA}, want: "a"},
		"an unfinished survey": {options: twoKeys, want: "z", script: []fetchStep{
			loadsA, {from: 1, batches: surveyed.batches[1:], end: 10}, {from: 5, batches: corruptAt(5), end: 10}, loadsOnlyZ,
		}},
	})
}

// Such a table may never reach the end of the log.
func TestTableThatIsSlowerThanTheWritersMakesProgress(t *testing.T) {
	surveyed := fetchStep{batches: batchesAt(0, "a", "b", "c", "-a"), end: 5}
	runLoads(t, map[string]loadCase{
		"while it follows": {script: []fetchStep{loadsA, {from: 1, batches: batchesAt(1, "b"), end: 10}}, want: "a b"},
		"in a survey": {options: TableOptions{MaxBytes: 2 * (keyOverhead + 1)}, want: "z", script: []fetchStep{
			surveyed, {from: 4, batches: batchesAt(4, "-b"), end: 10}, loadsOnlyZ,
		}},
	})
}

func TestProgressIsReportedOnlyForTheFirstLoad(t *testing.T) {
	options := TableOptions{Progress: func(offset, end int64) { t.Errorf("got the progress %d of %d", offset, end) }}
	runLoads(t, map[string]loadCase{
		"a second load": {options: options, script: []fetchStep{loadsA, {from: 1, code: raft.OffsetOutOfRange}, beginsAtA}, want: "a"},
	})
}
