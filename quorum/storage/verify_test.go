package storage_test

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/internal/inspect"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

var flips = flag.Int("flips", 200, "how many bytes of each file TestAFlippedByteIsFound flips; 0: each bit of all of them")

var kafkasDirs = []string{"formatted-dynamic", "formatted-static", "static-voter", "dynamic-leader", "observer-after-snapshot"}

func verify(t testing.TB, fsys vfs.FS) *inspect.Report {
	t.Helper()
	r, err := inspect.Verify(fsys, dataDir, nil)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// findings returns the findings of one severity, as text.
func findings(r *inspect.Report, s inspect.Severity) (all []string) {
	for _, f := range r.Findings {
		if f.Severity == s {
			all = append(all, f.String())
		}
	}
	return all
}

// overwrite replaces a file, even a read-only one.
func overwrite(t testing.TB, fsys vfs.FS, name, data string) {
	t.Helper()
	if err := fsys.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	writeFile(t, fsys, name, data)
}

// Verify finds no damage and gives no warning for the directories of real Kafka controllers.
func TestKafkasDirectoriesAreIntact(t *testing.T) {
	for _, dir := range kafkasDirs {
		r := verify(t, kafka(t, dir))
		if !r.Whole() || findings(r, inspect.Warning) != nil {
			t.Errorf("%s: %v", dir, r.Findings)
		}
	}
}

// leads opens an epoch as a leader does: quorum-state first, then a LeaderChange.
func leads(t testing.TB, d *storage.Dir, epoch raft.Epoch, more ...raft.ControlRecord) {
	t.Helper()
	if err := d.WriteElectionState(raft.ElectionState{Epoch: epoch, Leader: 1, Voted: raft.NoReplica}, 1, nil); err != nil {
		t.Fatal(err)
	}
	change := raft.LeaderChange{Leader: 1, Voters: []raft.NodeID{1}, Granting: []raft.NodeID{1}}
	mustAppend(t, d, record.EncodeControl(d.Log.End(), epoch, 1000, append([]raft.ControlRecord{change}, more...)...))
}

// ours returns a directory that this package wrote: three epochs in several segments, a clean stop.
func ours(t testing.TB) *vfs.Mem {
	t.Helper()
	fsys := formatted(t)
	o := opts
	o.SegmentBytes = 900
	d := open(t, fsys, o)
	leads(t, d, 1, raft.KRaftVersion{Version: 1}, raft.Voters{Set: voters()})
	for epoch := range raft.Epoch(3) {
		for range 4 {
			mustAppend(t, d, batch(d.Log.End(), max(1, 2*epoch), 3))
		}
		if epoch < 2 {
			leads(t, d, 2*(epoch+1))
		}
	}
	mustFlush(t, d)
	d.MarkCommitted(0, d.Log.End())
	mustClose(t, d)
	return fsys
}

// compacted is like ours, with two checkpoints in addition to the log.
func compacted(t testing.TB) *vfs.Mem {
	t.Helper()
	fsys := ours(t)
	o := opts
	o.SegmentBytes = 900
	d := open(t, fsys, o)
	for _, upTo := range []int64{20, d.Log.End()} {
		compactWith(t, d, storage.CompactOptions{UpTo: upTo, Now: 5000, DeleteRetention: time.Hour})
	}
	mustClose(t, d)
	return fsys
}

// precision is how precisely Verify reports a changed byte.
type precision int

const (
	nothing precision = iota
	warning           // a warning about the file
	damaged           // damage in the file
	placed            // damage at the exact place: the small file, or the batch that contains the byte
)

// imprecise lists the files for which Verify cannot name the exact place, and why.
var imprecise = []struct {
	dirs  string // prefix of the directories' names
	kind  inspect.Kind
	least precision
	why   string
}{
	{"ours, compacted", inspect.KindCheckpoint, damaged, "its footer sums up all offsets and epochs, so one that changed within a gap is known, but not whose"},
	{"ours", inspect.KindSpare, nothing, "what is in it means nothing"},
	{"", inspect.KindLeftover, nothing, "waits to be deleted, and nobody reads it"},
	{"kafka", inspect.KindMeta, nothing, "Kafka writes no checksum: another id is as good, and a comment means nothing"},
	{"kafka", inspect.KindState, nothing, "Kafka writes no checksum: another vote is as good"},
	{"kafka: observer", inspect.KindEpochs, warning, "an epoch that begins before the log does is also what a crash leaves"},
}

// TestAFlippedByteIsFound flips bytes in every file of our and Kafka's directories. Verify must report
// damage at the exact batch or small file, except for the files in imprecise.
func TestAFlippedByteIsFound(t *testing.T) {
	need.Long(t)
	dirs := map[string]*vfs.Mem{"ours": ours(t), "ours, never run": formatted(t), "ours, compacted": compacted(t)}
	for _, dir := range kafkasDirs {
		dirs["kafka: "+dir] = kafka(t, dir)
	}
	for dir, fsys := range dirs {
		t.Run(dir, func(t *testing.T) {
			t.Parallel()
			rng := rand.New(rand.NewPCG(1, 1))
			all := files(t, fsys)
			for _, name := range slices.Sorted(maps.Keys(all)) {
				data := all[name]
				kind := inspect.KindOf(path.Base(name))
				least, why := placed, ""
				for _, l := range imprecise {
					if l.kind == kind && strings.HasPrefix(dir, l.dirs) {
						least, why = l.least, l.why
					}
				}
				starts := batchStarts(kind, data)
				var count [placed + 1]int
				for _, f := range chosen(rng, starts, data) {
					b := []byte(data)
					b[f.at] ^= f.mask
					overwrite(t, fsys, name, string(b))
					from := -1 // of the batch
					for _, start := range starts {
						if start <= f.at {
							from = start
						}
					}
					r := verify(t, fsys)
					got := precisionOf(r, name, from)
					if count[got]++; got < least {
						t.Errorf("%s: byte %d of what begins at %d: %#02x became %#02x: %v", name, f.at, from, data[f.at], b[f.at], r.Findings)
					}
				}
				overwrite(t, fsys, name, data)
				t.Logf("%s: %d flips placed, %d damage, %d a warning, %d nothing; %s", path.Base(name), count[placed], count[damaged], count[warning], count[nothing], why)
			}
		})
	}
}

// precisionOf returns how precisely a report locates a change in a file, or in the batch that starts at the
// given position.
func precisionOf(r *inspect.Report, name string, from int) precision {
	got := nothing
	for _, f := range r.Findings {
		own := path.Join(dataDir, f.File) == name
		// A field without a checksum contradicts a neighbouring batch or another file. The finding then names
		// both places.
		other := strings.Contains(f.What, fmt.Sprintf("at position %d", from)) && (own || strings.Contains(f.What, path.Base(name)))
		if from < 0 {
			other = strings.Contains(f.What, path.Base(name))
		}
		switch {
		case f.Severity == inspect.Damage && (own && (from < 0 || f.Position == int64(from)) || other):
			return placed
		case f.Severity == inspect.Damage && own:
			got = damaged
		case f.Severity == inspect.Warning && own:
			got = max(got, warning)
		}
	}
	return got
}

// batchStarts returns the positions of a file's batches, if it has any.
func batchStarts(kind inspect.Kind, data string) (starts []int) {
	if kind != inspect.KindSegment && kind != inspect.KindCheckpoint {
		return nil
	}
	for rest := []byte(data); len(rest) > 0; {
		h, err := record.ParseHeader(rest)
		if err != nil {
			panic(err)
		}
		starts = append(starts, len(data)-len(rest))
		rest = rest[h.Size:]
	}
	return starts
}

// An edit of a file that has our checksum counts as damage, and the error explains how to edit it
// properly.
func TestMetaPropertiesMayBeEdited(t *testing.T) {
	const name = dataDir + "/meta.properties"
	fsys := ours(t)
	sum, text, _ := strings.Cut(readFile(t, fsys, name), "\n")
	edited := strings.Replace(text, "cluster.id=", "cluster.id=a", 1)
	if edited == text {
		t.Fatalf("no cluster id in %q", text)
	}
	writeFile(t, fsys, name, sum+"\n"+edited)
	if _, err := storage.ReadMeta(fsys, dataDir); err == nil || !strings.HasSuffix(err.Error(), "delete that line to skip the check") {
		t.Errorf("edited: %v", err)
	}
	if verify(t, fsys).Whole() {
		t.Error("edited: whole")
	}
	writeFile(t, fsys, name, edited)
	m, err := storage.ReadMeta(fsys, dataDir)
	if err != nil || m.ClusterID[0] != 'a' {
		t.Errorf("edited without the checksum: %+v, %v", m, err)
	}
	if r := verify(t, fsys); !r.Whole() {
		t.Errorf("edited without the checksum: %v", r.Findings)
	}
}

type flip struct {
	at   int
	mask byte
}

// chosen picks the bytes to flip. In text files it sets every byte to every value. In batches it picks
// as many as the flag says, half of them in the headers, which the checksum covers only in part.
func chosen(rng *rand.Rand, starts []int, data string) (all []flip) {
	switch {
	case len(starts) == 0 && len(data) < 1000 && *flips == 0:
		for at := range len(data) {
			for mask := 1; mask < 256; mask++ {
				all = append(all, flip{at, byte(mask)})
			}
		}
	case *flips == 0:
		for at := range len(data) {
			for bit := range 8 {
				all = append(all, flip{at, 1 << bit})
			}
		}
	case len(starts) == 0:
		for at := range len(data) {
			all = append(all, flip{at, 1 << rng.IntN(8)}, flip{at, byte(1 + rng.IntN(255))})
		}
	default:
		for i := range *flips {
			at := rng.IntN(len(data))
			if i%2 == 0 {
				at = starts[rng.IntN(len(starts))] + rng.IntN(21)
			}
			all = append(all, flip{at, 1 << rng.IntN(8)})
		}
	}
	return all
}

// Each fault gives one finding, which says where it is and what is wrong.
func TestVerifyNamesWhatIsWrong(t *testing.T) {
	const segment, second = logDir + "/00000000000000000000.log", logDir + "/00000000000000000016.log"
	remove := func(names ...string) func(*testing.T, *vfs.Mem) {
		return func(t *testing.T, fsys *vfs.Mem) {
			for _, name := range names {
				if err := fsys.Remove(name); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	edit := func(name string, change func(string) string) func(*testing.T, *vfs.Mem) {
		return func(t *testing.T, fsys *vfs.Mem) { overwrite(t, fsys, name, change(readFile(t, fsys, name))) }
	}
	rename := func(from, to string) func(*testing.T, *vfs.Mem) {
		return func(t *testing.T, fsys *vfs.Mem) {
			if err := fsys.Rename(from, to); err != nil {
				t.Fatal(err)
			}
		}
	}
	last := func(t *testing.T, fsys *vfs.Mem) string {
		names, err := fsys.List(logDir)
		if err != nil {
			t.Fatal(err)
		}
		for i := len(names) - 1; ; i-- {
			if strings.HasSuffix(names[i], ".log") {
				return logDir + "/" + names[i]
			}
		}
	}
	cut := func(s string) string { return s[:len(s)-10] }
	for _, tt := range []struct {
		name, dir string
		change    func(*testing.T, *vfs.Mem)
		want      string
	}{
		{"nothing", "ours", func(*testing.T, *vfs.Mem) {}, ""},
		{"no identity", "ours", remove(dataDir + "/meta.properties"), "damage: meta.properties: is missing, although a log exists"},
		{"no log directory", "formatted-static", rename(logDir, dataDir+"/elsewhere"), "damage: __cluster_metadata-0: is missing"},
		{"ST-06", "ours", remove(logDir + "/quorum-state"), "damage: __cluster_metadata-0/quorum-state: is missing, although a log exists"},
		{"ST-05", "ours", edit(logDir+"/quorum-state", func(s string) string { return s[:100] }), "damage: __cluster_metadata-0/quorum-state, position 0: not JSON"},
		{"ST-05, the last blanks are gone", "ours", edit(logDir+"/quorum-state", cut), "damage: __cluster_metadata-0/quorum-state, position 502: the end"},
		{"quorum-state without blanks", "ours", edit(logDir+"/quorum-state", func(s string) string { return strings.TrimRight(s, " ") }), ""},
		{"an older quorum-state", "ours", func(t *testing.T, fsys *vfs.Mem) {
			overwrite(t, fsys, logDir+"/quorum-state", string(storage.EncodeQuorumState(raft.ElectionState{Epoch: 3, Leader: 1, Voted: raft.NoReplica}, 1, nil)))
		}, "damage: __cluster_metadata-0/quorum-state: epoch 3, but in 00000000000000000016.log at position 532 epoch 4 begins"},
		{"another leader", "ours", func(t *testing.T, fsys *vfs.Mem) {
			overwrite(t, fsys, logDir+"/quorum-state", string(storage.EncodeQuorumState(raft.ElectionState{Epoch: 4, Leader: 2, Voted: raft.NoReplica}, 1, nil)))
		}, "damage: __cluster_metadata-0/quorum-state: leader 2 of epoch 4, whose LeaderChange in the log names 1"},
		{"ST-04", "ours", func(t *testing.T, fsys *vfs.Mem) {
			edit(last(t, fsys), func(s string) string { return s[:70] + "X" + s[71:] })(t, fsys)
		}, "CRC is"},
		{"ST-03, cut off below what is committed", "ours", func(t *testing.T, fsys *vfs.Mem) { edit(last(t, fsys), cut)(t, fsys) }, "batch is not whole"},
		{"ST-03, a tail that was never synced", "ours", func(t *testing.T, fsys *vfs.Mem) {
			edit(last(t, fsys), func(s string) string { return s + string(batch(41, 4, 3)[:100]) })(t, fsys)
		}, "note: __cluster_metadata-0/00000000000000000035.log, position 266, offset 41: torn tail of 100 bytes"},
		{"the last batch is gone", "ours", func(t *testing.T, fsys *vfs.Mem) { edit(last(t, fsys), func(string) string { return "" })(t, fsys) }, "all before offset 41 was committed and synced, but the log ends at 35"},
		{"no file committed", "ours", remove(logDir + "/committed"), "note: __cluster_metadata-0/committed: is missing"},
		{"a segment is gone", "ours", remove(second), "the segment begins at offset 35, the previous one ends at 16"},
		{"segments swapped", "ours", func(t *testing.T, fsys *vfs.Mem) {
			a, b := readFile(t, fsys, segment), readFile(t, fsys, second)
			overwrite(t, fsys, segment, b)
			overwrite(t, fsys, second, a)
		}, "damage: __cluster_metadata-0/00000000000000000000.log, position 0, offset 0: batch is out of place: base offset 16, expected 0"},
		{"no epochs", "ours", remove(logDir + "/leader-epoch-checkpoint"), "damage: __cluster_metadata-0/leader-epoch-checkpoint: epoch 1 is missing, which begins at offset 0 in 00000000000000000000.log at position 0"},
		{"another topic id", "ours", func(t *testing.T, fsys *vfs.Mem) {
			overwrite(t, fsys, logDir+"/partition.metadata", string(storage.EncodePartition(dir1)))
		}, "damage: __cluster_metadata-0/partition.metadata: topic id ABEiM0RVZneImaq7zN3u_w, expected AAAAAAAAAAAAAAAAAAAAAQ"},
		{"leftovers", "ours", func(t *testing.T, fsys *vfs.Mem) { overwrite(t, fsys, logDir+"/committed.tmp", "x") }, "note: __cluster_metadata-0/committed.tmp: left by an interrupted write"},
		{"lost+found", "ours", func(t *testing.T, fsys *vfs.Mem) { _ = fsys.MkdirAll(dataDir + "/lost+found") }, ""},
		{"ST-07, no checkpoint", "observer-after-snapshot", remove(logDir+"/00000000000000000709-0000000005.checkpoint", logDir+"/00000000000000000734-0000000005.checkpoint"), "damage: __cluster_metadata-0/00000000000000000709.log: the log starts at offset 709, and no intact checkpoint"},
		{"ST-07, too old", "observer-after-snapshot", func(t *testing.T, fsys *vfs.Mem) {
			remove(logDir+"/00000000000000000734-0000000005.checkpoint")(t, fsys)
			rename(logDir+"/00000000000000000709-0000000005.checkpoint", logDir+"/00000000000000000700-0000000005.checkpoint")(t, fsys)
		}, "the log starts at offset 709, but the newest intact checkpoint ends at 700"},
		{"a checkpoint of another epoch", "dynamic-leader", rename(logDir+"/00000000000000000734-0000000005.checkpoint", logDir+"/00000000000000000734-0000000004.checkpoint"), "epoch 5 in a checkpoint of epoch 4"},
		{"a checkpoint inside a batch", "dynamic-leader", rename(logDir+"/00000000000000000443-0000000005.checkpoint", logDir+"/00000000000000000005-0000000001.checkpoint"), "in a checkpoint of epoch 1"},
		{"another checkpoint's content", "dynamic-leader", func(t *testing.T, fsys *vfs.Mem) {
			overwrite(t, fsys, logDir+"/00000000000000000443-0000000005.checkpoint", readFile(t, fsys, logDir+"/00000000000000000734-0000000005.checkpoint"))
		}, "damage: __cluster_metadata-0/00000000000000000443-0000000005.checkpoint, offset 443: has the voters"},
		{"the directory of another node", "dynamic-leader", func(t *testing.T, fsys *vfs.Mem) {
			edit(dataDir+"/meta.properties", func(s string) string { return strings.Replace(s, "node.id=1", "node.id=2", 1) })(t, fsys)
		}, "damage: meta.properties: node.id=2, but directory.id=AQECAwQFBgcICQoLDA0ODw is that of voter 1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			fsys := ours(t)
			if tt.dir != "ours" {
				fsys = kafka(t, tt.dir)
			}
			tt.change(t, fsys)
			r := verify(t, fsys)
			var all []string
			for _, f := range r.Findings {
				all = append(all, f.String())
			}
			text := strings.Join(all, "\n")
			if !strings.Contains(text, tt.want) || tt.want == "" && len(all) > 0 {
				t.Errorf("got\n%s\nwant %s", text, tt.want)
			}
			if strings.HasPrefix(tt.want, "note") && !r.Whole() || strings.HasPrefix(tt.want, "damage") && r.Whole() {
				t.Errorf("whole: %v: %s", r.Whole(), text)
			}
		})
	}
}

// This is only a warning, because a member can start on such a log.
func TestVotersThatChangeByMoreThanOne(t *testing.T) {
	three := voters()
	for id := raft.NodeID(2); id < 4; id++ {
		three = append(three, raft.Voter{Key: raft.ReplicaKey{ID: id, DirectoryID: raft.UUID{1, byte(id)}}})
	}
	fsys := formatted(t)
	d := open(t, fsys, opts)
	leads(t, d, 1, raft.KRaftVersion{Version: 1}, raft.Voters{Set: voters()})
	mustAppend(t, d, record.EncodeControl(3, 1, 1000, raft.Voters{Set: three[:2]}))
	if r := verify(t, fsys); findings(r, inspect.Warning) != nil {
		t.Errorf("one more voter: %v", r.Findings)
	}
	mustAppend(t, d, record.EncodeControl(4, 1, 1000, raft.Voters{Set: raft.VoterSet{three[0], three[2]}}))
	mustClose(t, d)
	if got := findings(verify(t, fsys), inspect.Warning); len(got) != 1 || !strings.Contains(got[0], "00000000000000000000.log, position 317, offset 4: the voters change from") {
		t.Errorf("two changes at once: %q", got)
	}
}

// Verify names the unreadable file, and continues with the others.
func TestVerifyWhereADiskCannotBeRead(t *testing.T) {
	for _, name := range []string{"meta.properties", "__cluster_metadata-0/quorum-state", "__cluster_metadata-0/00000000000000000016.log", "__cluster_metadata-0/00000000000000000000-0000000000.checkpoint"} {
		fsys := vfs.WithFaults(ours(t), func(c vfs.Call) error {
			if c.Op == vfs.OpRead && c.Path == path.Join(dataDir, name) {
				return syscall.EIO
			}
			return nil
		})
		got := findings(verify(t, fsys), inspect.Damage)
		if len(got) != 1 || !strings.Contains(got[0], "damage: "+name+": cannot be read: ") {
			t.Errorf("%s: %q", name, got)
		}
	}
}

// Verify reports that a member is running, and does not take its lock.
func TestVerifyWhileAMemberRuns(t *testing.T) {
	fsys := formatted(t)
	d := open(t, fsys, opts)
	leads(t, d, 1)
	before := files(t, fsys)
	if r := verify(t, fsys); !r.InUse || !r.Whole() {
		t.Errorf("in use: %v, %v", r.InUse, r.Findings)
	}
	if fmt.Sprint(files(t, fsys)) != fmt.Sprint(before) {
		t.Error("files have changed")
	}
	mustClose(t, d)
	if verify(t, fsys).InUse {
		t.Error("in use after the end")
	}
}

// A busy member overwrites its preallocated zeros between any two reads.
func TestVerifyWhileAMemberAppends(t *testing.T) {
	fsys := smallDirectory(t, false)
	const name = logDir + "/00000000000000000009.log"
	d := open(t, fsys, opts)
	defer d.Abandon()
	segment, position, end := ok(fsys.OpenReadWrite(name)), int64(len(readFile(t, fsys, name))), d.Log.End()
	ok(segment.WriteAt(make([]byte, 4096), position))
	r := verify(t, vfs.WithFaults(fsys, func(c vfs.Call) error {
		if c.Op == vfs.OpOpen && c.Path == name {
			position, end = position+int64(ok(segment.WriteAt(batch(end, 8, 1), position))), end+1
		}
		return nil
	}))
	if !r.InUse || !r.Whole() {
		t.Errorf("in use: %v, %v", r.InUse, r.Findings)
	}
}

func TestVerifyKnowsWhatIsNoDirectoryOfAMember(t *testing.T) {
	fsys := ours(t)
	_ = fsys.MkdirAll("/empty")
	for dir, want := range map[string]string{"/empty": "is not a member's directory", logDir: "use its parent", "/none": "not exist"} {
		if _, err := inspect.Verify(fsys, dir, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", dir, err, want)
		}
	}
}

// Whatever a power failure at any call leaves is not reported as damage. The next start truncates a
// torn tail as Verify has predicted.
func TestVerifyFindsNoDamageAfterACrash(t *testing.T) {
	n := max(*seeds, 25)
	if testing.Short() {
		n = 4
	}
	cuts, torn := 0, 0
	for seed := range n {
		rng := rand.New(rand.NewPCG(seed, 14))
		disk := formatted(t)
		o := opts
		o.SegmentBytes = 2000
		fsys := vfs.WithFaults(disk, func(c vfs.Call) error {
			if !c.Op.Writes() {
				return nil
			}
			left := disk.CrashClone(rng, rng.Float64())
			if there, _ := vfs.Exists(left, logDir+"/committed"); !there {
				return nil // without it a torn tail cannot be told from damage
			}
			cuts++
			r := verify(t, left)
			if !r.Whole() {
				t.Fatalf("seed %d, before %s %s: %v", seed, c.Op, c.Path, r.Findings)
			}
			l := r.Logs[0]
			if strings.Contains(fmt.Sprint(r.Findings), "is ahead of the log") {
				l.End = l.Checkpoints[len(l.Checkpoints)-1].Offset
			}
			d := open(t, left, o)
			if got := d.Log.End(); got != l.End {
				t.Fatalf("seed %d, before %s %s: the log was opened up to %d, verify said %d: %+v %v", seed, c.Op, c.Path, got, l.End, l, r.Findings)
			}
			if cut := strings.Contains(fmt.Sprint(r.Findings), "torn tail"); cut != (d.Recovery().Torn.File != "") {
				t.Fatalf("seed %d, before %s %s: cut off %+v, verify said %v", seed, c.Op, c.Path, d.Recovery().Torn, r.Findings)
			} else if cut {
				torn++
			}
			d.Abandon()
			return nil
		})
		d := open(t, fsys, o)
		leads(t, d, 1, raft.KRaftVersion{Version: 1}, raft.Voters{Set: voters()})
		mustFlush(t, d)
		highWatermark := d.Log.End()
		d.MarkCommitted(0, highWatermark)
		if err := d.WriteCommitted(); err != nil {
			t.Fatal(err)
		}
		now := raft.Instant(0)
		for range 30 {
			now += raft.Instant(rng.Int64N(1e9))
			switch rng.IntN(8) {
			case 0:
				leads(t, d, d.ElectionState().Epoch+1+raft.Epoch(rng.IntN(2)))
			case 1:
				mustFlush(t, d)
				if highWatermark = max(highWatermark, d.Log.End()-rng.Int64N(30)); d.MarkCommitted(now, highWatermark) {
					if err := d.WriteCommitted(); err != nil {
						t.Fatal(err)
					}
				}
			case 2:
				if to := boundaryAfter(t, d, highWatermark); to < d.Log.End() {
					if err := d.Log.Truncate(to); err != nil {
						t.Fatal(err)
					}
					leads(t, d, d.ElectionState().Epoch+1) // the leader that caused the truncation
				}
			case 3:
				mustClose(t, d)
				d = open(t, fsys, o)
			case 4:
				c, err := d.BeginCompaction(storage.CompactOptions{UpTo: highWatermark, Now: 5000, DeleteRetention: time.Hour})
				if err == nil {
					_, err = c.Run()
				}
				if err != nil && !errors.Is(err, storage.ErrNothingNew) {
					t.Fatal(err)
				}
				cleanWith(t, d, storage.CleanOptions{Now: now, HighWatermark: highWatermark, MaxBytes: 2000})
			default:
				mustAppend(t, d, batchOf(d.Log.End(), d.ElectionState().Epoch, 1+rng.IntN(5), rng.IntN(200)))
			}
		}
		mustClose(t, d)
	}
	t.Logf("%d power cuts, %d torn tails", cuts, torn)
	if torn == 0 {
		t.Error("no tail was torn")
	}
}

// boundaryAfter is where a batch begins at or after an offset.
func boundaryAfter(t *testing.T, d *storage.Dir, offset int64) int64 {
	t.Helper()
	end := d.Log.End()
	if err := d.Log.Walk(offset, end, func(b record.Batch) error {
		if b.BaseOffset >= offset && b.BaseOffset < end {
			end = b.BaseOffset
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return end
}
