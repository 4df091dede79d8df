package backup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup/store"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

func flipBit(t testing.TB, s store.Store, name string) {
	data, err := s.Get(t.Context(), name)
	must(t, err)
	data[len(data)-40] ^= 1
	must(t, s.Put(t.Context(), name, data))
}

func copyOf(t testing.TB, s store.Store) store.Store {
	copied := newStore(t)
	for _, name := range objectNames(t, s) {
		data, err := s.Get(t.Context(), name)
		must(t, errors.Join(err, copied.Put(t.Context(), name, data)))
	}
	return copied
}

// keysFrom fetches as a reader without epoch validation does, and returns the keys at or after an offset.
func (w *world) keysFrom(offset int64) (keys []string) {
	w.Helper()
	for offset < w.end() {
		partition := func(r kmsg.Response) kmsg.FetchResponseTopicPartition {
			return r.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		}
		response := w.untilAccepted(&kmsg.FetchRequest{Version: 4, ReplicaID: -1, MaxBytes: 1 << 20, Topics: []kmsg.FetchRequestTopic{
			{Topic: storage.DefaultTopic, Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: offset, PartitionMaxBytes: 1 << 20}}},
		}}, func(r kmsg.Response) int16 { return partition(r).ErrorCode })
		for b, err := range record.All(partition(response).RecordBatches) {
			if err != nil {
				w.Fatal(err)
			}
			for r, err := range b.Records() {
				if err != nil {
					w.Fatal(err)
				}
				if !b.IsControl() && r.Offset >= offset {
					keys = append(keys, string(r.Key))
				}
			}
			offset = b.NextOffset()
		}
	}
	return keys
}

func TestARestoredQuorumGrowsAndItsReadersMissNothing(t *testing.T) {
	inWorld(t, memquorum.Options{Voters: 3, Properties: compacting}, func(w *world) {
		w.putEverySecond(40)
		b := w.startBackup().current()
		w.commit(33)
		w.putEverySecond(3)
		good := time.Now()
		w.putEverySecond(10)
		must(w, b.sigterm())

		result, disk := w.restore(Request{ToTime: good})
		clone := w.startRestored("clone", result, disk)
		if offset := clone.put("new", "record"); offset < result.NextOffset || result.NextOffset != 2*record.JumpUnit {
			w.Errorf("the first new record has offset %d; %+v", offset, result)
		}
		if keys := clone.keysFrom(w.end()); len(keys) != 2 || keys[1] != "new" {
			w.Errorf("a reader that was further on gets %v, want the copy of the last record and the new one", keys)
		}
		joiner := clone.q.Add(1)
		joiner.Start()
		_, err := (&client.Client{Dial: w.q.Net.Dial}).AddVoter(w.Context(), clone.q.Addresses(config.Controller), client.Voter{NodeID: 1}, nil)
		must(w, err)
		clone.q.Leader()
		if s := joiner.Status(); !s.IsVoter || s.Restored == nil || !cmp.Equal(*s.Restored, result.Restored) {
			w.Errorf("the joiner's status is %+v, want a voter with %+v", s, result.Restored)
		}
		w.put("the original", "still runs")
	})
}

func TestATimeOrOffsetThatCannotBeRestoredNamesTheNearest(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		w.putEverySecond(3)
		b := w.startBackup().current()
		base := w.produce(record.NewBuilder(1, record.None).Append(1, []byte("a"), nil).Append(1, []byte("b"), nil))
		must(w, b.sigterm())
		c := w.chains()[0]
		w.refused(Request{ToOffset: base + 1}, fmt.Sprintf("restore to offset %d or %d", base, base+2))
		w.refused(Request{ToOffset: c.FromOffset - 1}, fmt.Sprintf("only %d to %d", c.FromOffset, c.ToOffset))
		w.refused(Request{ToOffset: c.ToOffset + 1}, "does not cover")
		w.refused(Request{ToTime: c.From.Add(-time.Millisecond)}, FormatTime(c.From))
		w.refused(Request{ToTime: c.To.Add(maxMarkAge + time.Millisecond)}, FormatTime(c.To))
		w.refused(Request{History: "other"}, "other not found", c.history)
		w.restore(Request{ToOffset: base})
		w.restore(Request{ToTime: c.To.Add(maxMarkAge)})
		_, _, err := w.tryRestore(Request{}, func(o *RestoreOptions) { o.ClusterID = memquorum.ClusterID })
		wantError(w, err, "needs a new one")
		_, _, err = w.tryRestore(Request{}, withKeys(parseKeys(w, newKeyLine())))
		wantError(w, err, "is not encrypted")
	})
}

func TestDamageIsNamedAndNeverRestoresAnOlderState(t *testing.T) {
	inWorld(t, memquorum.Options{Voters: 1, Properties: compacting}, func(w *world) {
		w.storeChains(1)
		w.putEverySecond(40)
		b := w.startBackup().current()
		w.putEverySecond(17)
		must(w, b.sigterm())
		whole, older, c := w.store, w.chains()[0], w.chains()[1]
		ctx := w.Context()
		rewrite := func(from, to string, change func([]byte) []byte) {
			data, err := w.store.Get(ctx, from)
			must(w, errors.Join(err, w.store.Put(ctx, to, change(data))))
		}
		for _, name := range []string{c.path() + "/" + baseName(0), c.logName(0), c.logName(2)} {
			for _, damage := range []func(){
				func() { flipBit(w, w.store, name) },
				func() { must(w, w.store.Delete(ctx, name)) },
				func() { rewrite(name, name, func(data []byte) []byte { return data[:len(data)/2] }) },
				func() { rewrite(name, name, func([]byte) []byte { return nil }) },
				func() { rewrite(c.logName(1), name, func(data []byte) []byte { return data }) },
				func() { rewrite(older.logName(0), name, func(data []byte) []byte { return data }) },
			} {
				w.store = copyOf(w, whole)
				damage()
				lastGood := older.log[len(older.log)-1]
				if name == c.logName(2) {
					lastGood = c.log[1]
				}
				for _, r := range []Request{{}, {ToTime: c.To}, {ToOffset: c.ToOffset}} {
					folder := name[:strings.LastIndexByte(name, '/')]
					w.refused(r, name[:len(folder)+len("/000000")], FormatTime(unixMilli(lastGood.time)))
				}
				w.restore(Request{ToTime: unixMilli(lastGood.time)})
			}
		}
	})
}

func TestAnotherChainStandsInForTheSamePoint(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		w.storeChains(1)
		must(w, w.startBackup().current().sigterm())
		chains := w.chains()
		flipBit(w, w.store, chains[1].path()+"/"+baseName(0))
		if result, _ := w.restoreAll(); result.Chain != chains[0].Name {
			w.Errorf("restored from %s", result.Chain)
		}
	})
}

func TestACloneThatKeepsTheURLIsAmbiguous(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		eager := func(o *Options) { o.Retention, o.limits.checkInterval = time.Second, time.Minute }
		w.storeChains(2)
		original := w.startBackup(eager).current()
		result, disk := w.restoreAll()
		clone := w.startRestored("clone", result, disk)
		b := clone.startBackup(eager, func(o *Options) { o.Writer = "w2" })
		clone.put("only", "in the clone")
		w.put("only", "in the original")
		b.await(3*time.Minute, status.BackupAmbiguous, "at the same time")
		original.await(3*time.Minute, status.BackupAmbiguous, "at the same time")
		h := w.catalog().Histories
		if len(h) != 2 || len(h[0].Chains) != 3 {
			w.Fatalf("histories: %+v", h)
		}
		w.refused(Request{}, "ambiguous", h[0].Name, h[1].Name)
		w.restore(Request{History: h[0].Name})
		clone.restore(Request{History: h[1].Name})
	})
}

func TestARestoredQuorumContinuesTheHistoryOfAStoppedOne(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		w.storeChains(1)
		first, oldest := w, w.chains()[0]
		for i := range 2 {
			w.q.Members[0].Kill()
			result, disk := w.restoreAll()
			if w = w.startRestored(fmt.Sprint("r", i), result, disk); result.Origin != memquorum.ClusterID {
				w.Errorf("origin %s", result.Origin)
			}
			w.storeChains(1)
		}
		if result, _ := w.restoreAll(); len(w.catalog().Histories) != 3 || result.NextOffset != 6*record.JumpUnit {
			w.Errorf("restored %+v", result)
		}
		// An old point still gets offsets that no successor has used.
		if result, _ := first.restore(Request{ToTime: oldest.From}); result.NextOffset != 6*record.JumpUnit {
			w.Errorf("restored %+v", result)
		}
	})
}

func TestAQuorumThatWasRecreatedEmptyIsNeverChosen(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		w.storeChains(4)
		old := w.catalog().Histories[0]
		q := memquorum.Start(w.T, memquorum.Options{Voters: 1, Name: "empty", ClusterID: "EMPTYidAAAAAAAAAAAAAAA", Net: w.q.Net})
		empty := &world{T: w.T, q: q, store: w.store, backups: w.backups}
		empty.startBackup(func(o *Options) { o.Retention = time.Second }).await(10*time.Second, status.BackupAmbiguous, "unrelated")
		w.refused(Request{}, "unrelated", old.Name)
		if w.restore(Request{History: old.Name}); len(w.chains()) != 4 {
			w.Error("the old history lost a chain")
		}
	})
}

func TestAnUnattendedRestoreWaitsForTheOldBackup(t *testing.T) {
	inWorld(t, threeVoters, func(w *world) {
		owner := func(name string) func(*RestoreOptions) { return func(o *RestoreOptions) { o.Owner = name } }
		b := w.startBackup().current()
		_, _, err := w.tryRestore(Request{}, owner("test/orders"))
		wantError(w, err, `belongs to "shop/orders"`)

		var restoring sync.WaitGroup
		var result Result
		var finished time.Time
		restoring.Go(func() {
			result, _, err = w.tryRestore(Request{}, owner("shop/orders"))
			finished = time.Now()
		})
		time.Sleep(5 * time.Minute) // idle, but running
		w.putEverySecond(3)
		w.put("last", "record")
		for _, m := range w.q.Members {
			m.Stop()
		}
		must(w, b.sigterm())
		stopped := time.Now()
		restoring.Wait()
		if must(w, err); result.Offset < w.end() || finished.Sub(stopped) > 2*quietAfterShutdown {
			w.Errorf("restored %+v after %v; acknowledged up to %d", result, finished.Sub(stopped), w.end())
		}
	})
}

func TestAnUnattendedRestoreWaitsLongerAfterACrash(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		w.startBackup().current().sigkill()
		w.restore(Request{}, func(o *RestoreOptions) { o.Owner = "shop/orders" })
		if waited := time.Since(w.chains()[0].To); waited < quietAfterCrash {
			w.Errorf("waited only %v", waited)
		}
	})
}

// rollBack keeps a copy of a member's disk, appends more, and then stops all members. It returns the copy.
func (w *world) rollBack(elections int) (disk *vfs.Mem, lost int64) {
	w.putEverySecond(3)
	disk = w.q.Members[0].Disk.(*vfs.Mem).CrashClone(rand.New(rand.NewPCG(1, 1)), 1)
	kept := len(w.appends)
	for range elections {
		w.q.Members[0].Kill()
		w.q.Members[0].Start()
		w.q.Leader()
	}
	w.putEverySecond(10)
	lost, w.appends = w.end(), w.appends[:kept]
	for _, m := range w.q.Members {
		m.Kill()
	}
	w.q.Members[0].Disk = disk
	return disk, lost
}

func TestTheBackupFollowsARecoveredQuorum(t *testing.T) {
	inWorld(t, threeVoters, func(w *world) {
		b := w.startBackup().current()
		last := w.q.Members[0].Status()
		disk, lost := w.rollBack(0)
		_, err := storage.RecoverQuorum(disk, memquorum.Dir, storage.QuorumRecovery{
			NodeID: raft.None, Last: raft.OffsetAndEpoch{Offset: w.end(), Epoch: raft.Epoch(last.Epoch)},
		})
		must(w, err)
		w.q.Members[0].Start()
		w.put("after", "the recovery")
		if keys := w.keysFrom(lost); len(keys) != 2 || keys[1] != "after" {
			w.Errorf("a reader that was further on gets %v, want the copy of the last record and the new one", keys)
		}
		time.Sleep(2 * time.Minute)
		b.current()
		w.restoreAll()
		if result, _, err := w.tryRestore(Request{ToOffset: lost}); err != nil || result.Chain != w.chains()[0].Name {
			w.Errorf("the records that the recovery lost: %+v, %v", result, err)
		}
	})
}

func TestAnOffsetThatMeansTwoThingsIsRefused(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		b := w.startBackup(checkEveryMinute).current()
		_, lost := w.rollBack(3)
		w.q.Members[0].Start()
		b.await(2*time.Minute, status.BackupAmbiguous, "rolled back")
		w.refused(Request{}, "rolled back")
		w.put("other", "record")
		time.Sleep(6 * time.Second)
		if w.end() >= lost {
			w.Fatalf("offset %d was not used before", w.end())
		}
		w.refused(Request{ToOffset: w.end()}, "different records")
		w.restore(Request{ToOffset: w.end(), Chain: w.chains()[1].Name})
		w.restore(Request{ToTime: w.chains()[1].To})
	})
}

func TestOnlyAnEmptyListingCountsAsEmpty(t *testing.T) {
	s := &faultyStore{Store: newStore(t)}
	restore := func() error {
		_, err := Restore(t.Context(), restoreOptions(t, s, Request{}))
		return err
	}
	if err := restore(); !errors.Is(err, ErrEmpty) {
		t.Errorf("an empty location: %v", err)
	}
	s.fail("list", "AccessDenied")
	wantError(t, restore(), "AccessDenied")
	s.heal()
	for _, name := range []string{"orders/c.w/20261226T120000Z-7f3a9c1e/log/000000-1-1-1", "c.w/20261226T120000Z-7f3a9c1e/base/000000"} {
		must(t, s.Put(t.Context(), name, nil))
		wantError(t, restore(), "no complete backup", name)
		must(t, s.Delete(t.Context(), name))
	}
}

func TestAnInterruptedRestoreStartsOver(t *testing.T) {
	inWorld(t, memquorum.Options{Voters: 1, Properties: compacting}, func(w *world) {
		w.putEverySecond(40)
		w.storeChains(1)
		_, whole := w.restoreAll()
		want, _ := contents(w, whole)
		disk, rng, points := vfs.NewMem(), rand.New(rand.NewPCG(1, 2)), 0
		again := func(disk *vfs.Mem, after vfs.Call) {
			o := restoreOptions(w, w.store, Request{})
			o.FS = disk
			finished, _ := vfs.Exists(disk, memquorum.Dir+"/"+metaFile)
			if result, err := Restore(w.Context(), o); err != nil || result.Existed != finished {
				w.Fatalf("killed before %s %s: %+v, %v", after.Op, after.Path, result, err)
			}
			if got, _ := contents(w, disk); !cmp.Equal(got, want) {
				w.Fatalf("killed before %s %s: %v", after.Op, after.Path, got)
			}
		}
		w.restoreAll(func(o *RestoreOptions) {
			o.FS = vfs.WithFaults(disk, func(c vfs.Call) error {
				if c.Op.Writes() {
					points++
					again(disk.CrashClone(rng, 0.5), c)
					again(disk.CrashClone(rng, 1), c)
				}
				return nil
			})
		})
		if points < 30 {
			w.Errorf("only %d writes", points)
		}
		o := restoreOptions(w, w.store, Request{ToOffset: w.end()})
		o.FS = disk
		_, err := Restore(w.Context(), o)
		wantError(w, err, "already holds another restore")
	})
}

func TestARestoreThatFailsMidwayLeavesNoMember(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		b := w.startBackup().current()
		w.put("large", strings.Repeat("x", 200<<10))
		w.putEverySecond(12)
		must(w, b.sigterm())
		disk := vfs.NewMem()
		on := func(s store.Store) func(*RestoreOptions) { return func(o *RestoreOptions) { o.FS, o.Store = disk, s } }
		disk.SetCapacity(100 << 10)
		if _, _, err := w.tryRestore(Request{}, on(w.store)); !errors.Is(err, storage.ErrDiskFull) {
			w.Errorf("on a full disk: %v", err)
		}
		disk.SetCapacity(1 << 30)

		expiring, doomed := &faultyStore{Store: copyOf(w, w.store)}, w.chains()[0].logName(2)
		expiring.intercept(func(ctx context.Context, _, name string, do func() error) error {
			if name == doomed {
				must(w, expiring.Store.Delete(ctx, name))
			}
			return do()
		})
		_, _, err := w.tryRestore(Request{}, on(expiring))
		wantError(w, err, doomed, "is missing")

		if _, _, err = w.tryRestore(Request{}, on(newStore(w))); errors.Is(err, ErrEmpty) {
			w.Error("an unfinished restore may be replaced by an empty quorum")
		}
		w.restoreAll(on(w.store))
	})
}

func TestARestoreNeedsAnEmptyDirectory(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		w.storeChains(1)
		for name, want := range map[string]string{"notes.txt": "notes.txt", "__cluster_metadata-0/00000000000000000000.log": "__cluster_metadata-0"} {
			disk := vfs.NewMem()
			must(w, errors.Join(disk.MkdirAll(memquorum.Dir+"/__cluster_metadata-0"), vfs.WriteFile(disk, memquorum.Dir+"/"+name, []byte("x"))))
			_, _, err := w.tryRestore(Request{}, func(o *RestoreOptions) { o.FS = disk })
			wantError(w, err, "contains "+want)
		}
		w.restoreAll(func(o *RestoreOptions) { must(w, o.FS.MkdirAll(memquorum.Dir+"/lost+found")) })

		w.q.Members[0].Stop()
		o := restoreOptions(w, w.store, Request{})
		o.FS = w.q.Members[0].Disk
		if _, err := Restore(w.Context(), o); !errors.Is(err, ErrFormatted) {
			w.Errorf("over a member's directory: %v", err)
		}
	})
}

func TestAChainLargerThanTheVolumeIsCompactedOnTheWay(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		b := w.startBackup().current()
		for i := range 48 {
			w.put(fmt.Sprint("key-", i%2), strings.Repeat(fmt.Sprint(i%10), 512<<10))
			w.commit(int64(i))
		}
		must(w, b.sigterm())
		w.restoreAll(func(o *RestoreOptions) {
			o.FS.(*vfs.Mem).SetCapacity(20 << 20)
			o.FS.(*vfs.Mem).SetVolumeSize(20 << 20)
		})
	})
}

// A day of a busy quorum is 17,000 small objects, so the latency of the store must not add up.
func TestObjectsAreDownloadedSixteenAtATime(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		b := w.startBackup(func(o *Options) { o.Interval = time.Second }).current()
		w.putEverySecond(160)
		must(w, b.sigterm())
		slow := &faultyStore{Store: w.store}
		slow.intercept(func(_ context.Context, _, _ string, do func() error) error {
			time.Sleep(30 * time.Millisecond)
			return do()
		})
		began := time.Now()
		w.restoreAll(func(o *RestoreOptions) { o.Store = slow })
		if roundTrips := time.Since(began) / (30 * time.Millisecond); roundTrips > 160/prefetchObjects+5 {
			w.Errorf("160 objects took %d round trips", roundTrips)
		}
	})
}

func TestADryRunWritesNothing(t *testing.T) {
	withStore(t, func(w *world) {
		w.forge(forged{})
		o := restoreOptions(w, w.store, Request{})
		o.DryRun = true
		_, err := Restore(w.Context(), o)
		must(w, err)
		if names, _ := o.FS.List(memquorum.Dir); len(names) > 0 {
			w.Errorf("the directory has %v", names)
		}
	})
}

func TestAnotherChainStandsInForOneWithAnArchivedBase(t *testing.T) {
	withStore(t, func(w *world) {
		older, newer := w.forge(forged{age: time.Hour}), w.forge(forged{})
		result, _, err := w.tryRestore(Request{}, from(w.archive(newer.Name+"/base")))
		if err != nil || result.Chain != older.Name {
			w.Errorf("restored the chain %q, want %s: %v", result.Chain, older.Name, err)
		}
	})
}

func TestARestoreReplacesAnUnfinishedFormat(t *testing.T) {
	const logDir = memquorum.Dir + "/__cluster_metadata-0"
	withStore(t, func(w *world) {
		w.forge(forged{})
		for _, files := range [][]string{nil, {"00000000000000000000-0000000000.checkpoint"}} {
			_, _, err := w.tryRestore(Request{}, func(o *RestoreOptions) {
				must(w, o.FS.MkdirAll(logDir))
				for _, name := range files {
					must(w, vfs.WriteFile(o.FS, logDir+"/"+name, nil))
				}
			})
			must(w, err)
		}
	})
}

func TestAFinishedRestoreDoesNotPassForAnother(t *testing.T) {
	withStore(t, func(w *world) {
		w.forge(forged{})
		_, disk, err := w.tryRestore(Request{})
		must(w, err)
		for _, change := range []func(*RestoreOptions){
			func(o *RestoreOptions) { o.Request.History = "other.w" },
			func(o *RestoreOptions) { o.Request.Chain = "other" },
			func(o *RestoreOptions) { o.DirectoryID[0] = 1 },
		} {
			o := restoreOptions(w, w.store, Request{})
			o.FS = disk
			change(&o)
			_, err := Restore(w.Context(), o)
			wantError(w, err, "already")
		}
	})
}
