package storage_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/internal/inspect"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

func single(offset int64, value []byte) []byte {
	return ok(record.NewBuilder(1000, record.None).Append(1000, fmt.Append(nil, "key-", offset), value).Build(offset, 1))
}

// coveredDirectory returns a killed member's directory whose snapshot ends at offset 6, inside the second
// segment. Nothing after the snapshot is known to be committed.
func coveredDirectory(t *testing.T, lastValue []byte, tail int) *vfs.Mem {
	t.Helper()
	fsys := formatted(t)
	d := open(t, fsys, opts)
	defer d.Abandon()
	elect(t, d, 1, raft.KRaftVersion{Version: 1}, raft.Voters{Set: voters()})
	must(t, d.Log.Roll())
	mustAppend(t, d, single(3, []byte("v")), single(4, []byte("v")), single(5, lastValue))
	compactTo(t, d, mustFlush(t, d))
	for range tail {
		mustAppend(t, d, single(d.Log.End(), []byte("v")))
	}
	mustFlush(t, d)
	return fsys
}

const coveringSegment = logDir + "/00000000000000000003.log"

// topicOf returns everything that a client can read.
func topicOf(t *testing.T, d *storage.Dir) (all []byte) {
	t.Helper()
	must(t, d.Walk(0, d.Log.End(), func(b record.Batch) error {
		all = append(all, b.Raw...)
		return nil
	}))
	return all
}

// restart opens a damaged directory, and checks that Verify has predicted the result. It returns nil if
// Open has failed.
func restart(t *testing.T, disk *vfs.Mem, what string) *storage.Dir {
	t.Helper()
	report := verify(t, disk)
	d, err := storage.Open(disk, dataDir, opts)
	if err != nil {
		if report.Lost() == nil || !storage.Repairable(err) {
			t.Fatalf("%s: Open returns %v, and verify finds %v", what, err, report.Findings)
		}
		return nil
	}
	t.Cleanup(d.Abandon)
	if report.Lost() != nil || report.Logs[0].Last.Offset != d.Log.End() || report.Whole() != (len(d.Recovery().Damaged) == 0) {
		t.Fatalf("%s: the log ends at %d after %+v, but verify says %v and %v", what, d.Log.End(), d.Recovery(), report.Logs[0].Last, report.Findings)
	}
	if after := verify(t, disk); !after.Whole() {
		t.Fatalf("%s: after the restart verify finds %v", what, after.Findings)
	}
	return d
}

func TestAFlipInCoveredBytesCostsNoRecord(t *testing.T) {
	need.Long(t)
	for _, tail := range []int{0, 2} {
		fsys := coveredDirectory(t, []byte("v"), tail)
		want := topicOf(t, open(t, clone(fsys), opts))
		starts := append(batchStarts(inspect.KindSegment, readFile(t, fsys, coveringSegment)), 1<<20)
		eachFlip(t, fsys, func(name string, at int64, mask byte) {
			if path.Ext(name) != ".log" && !strings.HasSuffix(name, "0-0000000000.checkpoint") {
				return
			}
			disk, what := clone(fsys), fmt.Sprintf("%d more batches, %s, byte %d ^ %#x", tail, name, at, mask)
			must(t, disk.Flip(name, at, mask))
			needed := name == coveringSegment && at >= int64(starts[3])
			// Only the header of the last batch shows that nothing follows it.
			lastHeader := name == coveringSegment && tail == 0 && at >= int64(starts[2]) && at < int64(starts[2]+record.HeaderSize)
			switch d := restart(t, disk, what); {
			case d == nil && !needed && !lastHeader:
				t.Errorf("%s: not repaired", what)
			case d != nil && (!bytes.Equal(topicOf(t, d), want) || d.LogState().Lacks.Offset > 0):
				t.Errorf("%s: the topic has changed, and the log is %+v", what, d.LogState())
			}
		})
	}
}

// Retention has deleted the predecessor of the log's first batch, and its successor starts an epoch.
func TestAFlippedEpochOfTheFirstBatchIsDetected(t *testing.T) {
	fsys := formatted(t)
	d := open(t, fsys, opts)
	must(t, d.WriteElectionState(laterElection, 1, voters()))
	elect(t, d, 3, raft.KRaftVersion{Version: 1}, raft.Voters{Set: voters()})
	must(t, d.Log.Roll())
	mustAppend(t, d, batch(3, 3, 1))
	elect(t, d, 8)
	compactTo(t, d, mustFlush(t, d))
	mustAppend(t, d, batch(5, 8, 1))
	must(t, d.BeginClean(storage.CleanOptions{HighWatermark: mustFlush(t, d), MaxBytes: 1}).Run())
	must(t, d.WriteCommitted())
	want := topicOf(t, d)
	d.Abandon()

	if d := restart(t, clone(fsys), "intact"); d.Log.Start() != 3 {
		t.Fatalf("the intact log starts at offset %d, want 3", d.Log.Start())
	}
	eachFlip(t, fsys, func(name string, at int64, mask byte) {
		firstEpoch := name == coveringSegment && 12 <= at && at < 16
		if !firstEpoch && path.Base(name) != storage.EpochFile {
			return
		}
		disk, what := clone(fsys), fmt.Sprintf("%s, byte %d ^ %#x", name, at, mask)
		must(t, disk.Flip(name, at, mask))
		if verify(t, disk).Lost() != nil {
			t.Errorf("%s: verify reports lost records", what)
		}

		d := open(t, disk, opts)
		defer d.Abandon()
		if !bytes.Equal(topicOf(t, d), want) || d.LogState().Lacks.Offset > 0 {
			t.Errorf("%s: the topic has changed, and the log is %+v", what, d.LogState())
		}
		if epochs := d.LogState().Epochs; epochs[0].Epoch != 3 && epochs[0].Epoch != 8 {
			t.Errorf("%s: the log has the epochs %v, want only 3 and 8", what, epochs)
		}
	})
}

func TestCoveredDamageIsNotRepairedIfLaterRecordsMayBeLost(t *testing.T) {
	forged := single(6, []byte("forged"))
	for name, test := range map[string]struct {
		lastValue []byte
		tail      int
		damage    func(segment []byte, starts []int) []byte
	}{
		"zeros from a covered batch to the end": {[]byte("value"), 2, func(s []byte, starts []int) []byte {
			clear(s[starts[3]-4:])
			return s
		}},
		"cut inside a covered batch": {[]byte("v"), 2, func(s []byte, starts []int) []byte { return s[:starts[3]-4] }},
		"a second flip after the snapshot": {[]byte("v"), 2, func(s []byte, starts []int) []byte {
			s[starts[1]-2]++
			s[starts[4]-2]++
			return s
		}},
		"a value that looks like the next batch": {forged, 0, func(s []byte, starts []int) []byte {
			s[starts[2]+record.HeaderSize]++
			return append(s, make([]byte, 100)...)
		}},
	} {
		disk := coveredDirectory(t, test.lastValue, test.tail)
		segment := readFile(t, disk, coveringSegment)
		damaged := string(test.damage([]byte(segment), batchStarts(inspect.KindSegment, segment)))
		overwrite(t, disk, coveringSegment, damaged)
		if d := restart(t, disk, name); d != nil {
			t.Errorf("%s: the log is %+v, want a fault", name, d.LogState())
		} else if readFile(t, disk, coveringSegment) != damaged {
			t.Errorf("%s: the segment was changed", name)
		}
	}
}

func TestDroppingCoveredDamageSurvivesAPowerFailureAtEveryWrite(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 3))
	for name, damage := range map[string]func(*vfs.Mem) error{
		"an earlier segment": func(disk *vfs.Mem) error { return disk.Flip(logDir+"/"+storage.SegmentName(0), 70, 1) },
		"the same segment":   func(disk *vfs.Mem) error { return disk.Flip(coveringSegment, 70, 1) },
	} {
		disk := coveredDirectory(t, []byte("v"), 2)
		want := topicOf(t, open(t, clone(disk), opts))
		overwrite(t, disk, coveringSegment, readFile(t, disk, coveringSegment)+string(single(8, nil)[:30])) // a torn write
		disk = clone(disk)
		must(t, damage(disk))
		writes := 0
		open(t, vfs.WithFaults(disk, func(c vfs.Call) error {
			if !c.Op.Writes() {
				return nil
			}
			writes++
			for _, survival := range []float64{0, 0.5, 1} {
				what := fmt.Sprintf("%s, before %s %s, survival %v", name, c.Op, c.Path, survival)
				if d := restart(t, disk.CrashClone(rng, survival), what); d == nil || !bytes.Equal(topicOf(t, d), want) {
					t.Fatalf("%s: records are lost", what)
				}
			}
			return nil
		}), opts).Abandon()
		if writes < 3 {
			t.Errorf("%s: only %d writes", name, writes)
		}
	}
}

// A follower has an uncommitted tail, and installs the leader's snapshot at offset 20 of epoch 4.
func TestVerifyRecoverAndOpenAgreeAfterACrashInAnInstall(t *testing.T) {
	common := [][]byte{opening(0, 1, 1), batch(1, 1, 2)}
	leader := open(t, formatted(t), opts)
	defer leader.Abandon()
	mustAppend(t, leader, slices.Concat(common, [][]byte{opening(3, 4, 1), batch(4, 4, 16)})...)
	info := compactTo(t, leader, mustFlush(t, leader))
	rng := rand.New(rand.NewPCG(4, 4))
	for _, tail := range []raft.OffsetAndEpoch{at(6, 2), at(6, 5), at(20, 2), at(20, 5), at(30, 2), at(30, 5)} {
		disk, watching, points := formatted(t), false, 0
		compare := func(left *vfs.Mem, what string) {
			report := verify(t, left)
			last := report.Logs[0].Last
			d := open(t, clone(left), opts)
			defer d.Abandon()
			opened := at(d.Log.End(), d.Log.LastEpoch())
			if d.Log.Start() == d.Log.End() {
				opened = *d.LogState().Snapshot
			}
			if report.Lost() != nil || last != opened || last != tail && last != info.ID {
				t.Errorf("%s: Open ends at %v, verify at %v with %v", what, opened, last, report.Findings)
			}
			if _, err := storage.RecoverQuorum(left, dataDir, storage.QuorumRecovery{Last: last, NodeID: 2}); err != nil {
				t.Errorf("%s: recover: %v", what, err)
			}
		}
		d := open(t, vfs.WithFaults(disk, func(c vfs.Call) error {
			if watching && c.Op.Writes() {
				points++
				for _, survival := range []float64{0, 0.5, 1} {
					compare(disk.CrashClone(rng, survival), fmt.Sprintf("tail %v, before %s %s, survival %v", tail, c.Op, c.Path, survival))
				}
			}
			return nil
		}), opts)
		mustAppend(t, d, common...)
		d.MarkCommitted(0, mustFlush(t, d))
		must(t, d.Log.Roll())
		enter(t, d, 6)
		mustAppend(t, d, opening(3, tail.Epoch, 1), batch(4, tail.Epoch, int(tail.Offset)-4))
		mustFlush(t, d)
		must(t, d.WriteCommitted())
		watching = true
		w, _, err := offer(d, info.ID, snapshotBytes(t, leader, info))
		must(t, err)
		must(t, d.Install(w, true))
		if mustClose(t, d); points < 8 {
			t.Errorf("tail %v: only %d writes", tail, points)
		}
	}
}
