package backup

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/server"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

var (
	oneVoter    = memquorum.Options{Voters: 1}
	threeVoters = memquorum.Options{Voters: 3}
)

func checkEveryMinute(o *Options) { o.limits.checkInterval = time.Minute }

func TestAnAcknowledgedRecordIsStoredWithinSixSeconds(t *testing.T) {
	inWorld(t, threeVoters, func(w *world) {
		b := w.startBackup().current()
		for i := range 10 {
			time.Sleep(time.Duration(i) * 530 * time.Millisecond)
			w.put("key", fmt.Sprint(i))
			time.Sleep(6 * time.Second)
			w.restoreAll()
		}
		if want := fmt.Sprintf("\nquorum_backup_offset %d\n", w.end()); !strings.Contains(string(b.get("/metrics")), want) {
			w.Errorf("the metrics lack %q:\n%s", want, b.get("/metrics"))
		}
	})
}

func TestAnIdleQuorumCostsOnePutAMinute(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		b := w.startBackup().current()
		var puts, others atomic.Int64
		b.store.intercept(func(_ context.Context, op, _ string, do func() error) error {
			if op == "put" {
				puts.Add(1)
			} else {
				others.Add(1)
			}
			return do()
		})
		time.Sleep(10 * time.Minute)
		if b.current(); puts.Load() != 10 || others.Load() != 0 {
			w.Errorf("%d puts and %d other requests in ten minutes", puts.Load(), others.Load())
		}
		w.restore(Request{ToTime: time.Now().Add(-5*time.Minute - 30*time.Second)})
	})
}

func TestShutdownStoresTheLastRecords(t *testing.T) {
	inWorld(t, threeVoters, func(w *world) {
		b := w.startBackup().current()
		w.put("last", "word")
		must(w, b.sigterm())
		w.restoreAll()

		b = w.startBackup().current()
		b.store.fail("", "down")
		lost := w.put("lost", "word")
		wantError(w, b.sigterm(), fmt.Sprintf("offsets %d to %[1]d are committed, but not stored", lost), "did not accept the last records")
	})
}

func TestAStoppingBackupFetchesWhileTheMembersStillAcknowledge(t *testing.T) {
	inWorld(t, threeVoters, func(w *world) {
		b := w.startBackup().current()
		b.cancel()
		for i := range 12 {
			w.put("key", fmt.Sprint(i))
			if i == 6 {
				w.q.Leader().Stop()
			}
			time.Sleep(300 * time.Millisecond)
		}
		must(w, b.sigterm())
		w.restoreAll()
	})
}

func TestABackupStopsWhileTheWritersGoOn(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		b := w.startBackup().current()
		b.cancel()
		for began := time.Now(); time.Since(began) < drainMax+time.Second; time.Sleep(300 * time.Millisecond) {
			w.put("key", "value")
		}
		began := time.Now()
		must(w, b.sigterm())
		if time.Since(began) > 0 {
			w.Errorf("the backup ran for another %v", time.Since(began))
		}
	})
}

func TestTheStatusNamesWhatIsCommittedButNotStored(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		b := w.startBackup().current()
		b.store.fail("put", "down")
		first := w.put("first", "value")
		w.putEverySecond(2)
		if s := b.status(); s.Offset != first || s.CommittedOffset != w.end() {
			w.Errorf("status %+v, want the offsets %d and %d", s, first, w.end())
		}
	})
}

func TestAResponseThatWaitedInTheSocketIsNoMark(t *testing.T) {
	dir := vfs.NewMem()
	must(t, storage.Format(dir, "/d", storage.FormatOptions{ClusterID: memquorum.ClusterID, KRaftVersion: 1}))
	opened, err := storage.Open(dir, "/d", storage.Options{})
	must(t, err)
	defer opened.Abandon()
	for age, marks := range map[time.Duration]int{12 * time.Second: 0, -time.Hour: 1} {
		o := &observer{wall: time.Now}
		o.onFetch(server.Fetched{Dir: opened, HighWatermark: 5, LeaderHighWatermark: 5, Sent: time.Now().Add(-age)})
		if len(o.marks) != marks || o.committed != 5 {
			t.Errorf("after %v: marks %v, committed %d", age, o.marks, o.committed)
		}
	}
}

func TestUncommittedRecordsAreNeverStored(t *testing.T) {
	inWorld(t, threeVoters, func(w *world) {
		b := w.startBackup(func(o *Options) { o.Interval = time.Second }).current()
		leader := w.q.Leader()
		partition := func(set func(a, b *memquorum.Member)) {
			for _, m := range w.q.Members {
				if m != leader {
					set(leader, m)
					set(m, leader)
				}
			}
		}
		partition(func(a, b *memquorum.Member) { w.q.Net.Cut(a.IP, b.IP, false) }) // the backup still reaches the leader
		before := leader.Status().LogEndOffset
		go w.request(leader, produceRequest(record.NewBuilder(1, record.None).Append(1, []byte("phantom"), []byte("x")))) //nolint:errcheck // times out
		time.Sleep(1500 * time.Millisecond)
		if s := leader.Status(); s.LogEndOffset <= before || len(s.Observers) != 1 || s.Observers[0].LogEndOffset != before {
			w.Fatalf("the leader's log ends at %d, and the backup is %+v; want a record after offset %d only at the leader", s.LogEndOffset, s.Observers, before)
		}
		time.Sleep(10 * time.Second)
		partition(func(a, b *memquorum.Member) { w.q.Net.Heal(a.IP, b.IP) })
		w.putEverySecond(3)
		must(w, b.sigterm())
		w.restoreEveryMark()
		w.restoreAll()
	})
}

func TestAKillAtAnyRequestLeavesOnlyRestorablePoints(t *testing.T) {
	inWorld(t, memquorum.Options{Voters: 1, Properties: compacting}, func(w *world) {
		w.putEverySecond(30)
		for n := range int64(24) { // before and after each of the first twelve requests
			var calls atomic.Int64
			reached := make(chan struct{})
			b := w.startBackup(func(o *Options) { o.Interval = time.Second })
			b.store.intercept(func(ctx context.Context, _, _ string, do func() error) error {
				call := calls.Add(1) - 1
				if call < n/2 {
					return do()
				} else if call == n/2 {
					if n%2 == 1 {
						_ = do()
					}
					close(reached)
				}
				<-ctx.Done()
				return ctx.Err()
			})
			for killed := false; !killed; w.putEverySecond(1) {
				select {
				case <-reached:
					b.sigkill()
					killed = true
				default:
				}
			}
		}
		if marks, _ := w.restoreEveryMark(); marks < 10 {
			w.Errorf("only %d marks", marks)
		}
	})
}

func TestTwoProcessesShareAHistory(t *testing.T) {
	inWorld(t, threeVoters, func(w *world) {
		first := w.startBackup().current()
		w.putEverySecond(7)
		second := w.startBackup().current()
		w.putEverySecond(12)
		must(w, first.current().sigterm())
		w.putEverySecond(7)
		must(w, second.current().sigterm())
		if h := w.catalog().Histories; len(h) != 1 || len(h[0].Chains) != 2 || len(h[0].Holes()) != 0 {
			w.Errorf("histories: %+v", h)
		}
		w.restoreEveryMark()
		w.restoreAll()
	})
}

func TestAStoreOutageLeavesNoHole(t *testing.T) {
	for name, words := range map[string]string{
		"away": "connection refused", "full": "QuotaExceeded", "refuses": "InvalidAccessKeyId", "hangs": "deadline exceeded",
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, oneVoter, func(w *world) {
				b := w.startBackup().current()
				if b.store.fail("", words); name == "hangs" {
					b.store.intercept(func(ctx context.Context, _, _ string, _ func() error) error {
						<-ctx.Done()
						return ctx.Err()
					})
				}
				for range 10 {
					w.putEverySecond(1)
					time.Sleep(time.Minute)
				}
				b.await(0, status.BackupStoreFailing, words)
				b.store.heal()
				b.await(2*time.Minute, status.BackupCurrent, "")
				time.Sleep(6 * time.Second)
				if chains := w.chains(); len(chains) != 1 {
					w.Errorf("%d chains, want the same one", len(chains))
				}
				for _, a := range w.appends {
					if result, _ := w.restore(Request{ToTime: a.sent.Add(2 * time.Second)}); result.Offset != a.offset+1 {
						w.Errorf("two seconds after offset %d was sent, the backup has %d", a.offset, result.Offset)
					}
				}
			})
		})
	}
}

func TestAnOutageThatOutlastsTheScratchDirectoryLeavesAHole(t *testing.T) {
	inWorld(t, memquorum.Options{Voters: 1, Properties: compacting}, func(w *world) {
		b := w.startBackup(func(o *Options) { o.limits.keepBytes = 1 << 16 }).current()
		b.store.fail("", "down")
		var during time.Time
		for i := range 8 {
			w.put("large", strings.Repeat(fmt.Sprint(i), 600<<10))
			if time.Sleep(30 * time.Second); i == 2 {
				during = time.Now()
			}
		}
		b.store.heal()
		b.await(time.Minute, status.BackupCurrent, "")
		time.Sleep(6 * time.Second)
		holes := w.catalog().Histories[0].Holes()
		if len(holes) != 1 || during.Before(holes[0].From) || during.After(holes[0].To) {
			w.Fatalf("holes %v, want one around %v", holes, during)
		}
		w.refused(Request{ToTime: during}, "does not cover", FormatTime(holes[0].From), FormatTime(holes[0].To))
		w.restoreAll()
	})
}

func TestRecordsSurviveWhenAllMembersDieDuringAStoreOutage(t *testing.T) {
	for _, firstChain := range []string{"is complete", "is not started"} {
		t.Run("the first chain "+firstChain, func(t *testing.T) {
			inWorld(t, threeVoters, func(w *world) {
				b := w.startBackup()
				if firstChain == "is complete" {
					b.current()
				}
				b.store.fail("", "down")
				w.putEverySecond(20)
				for _, m := range w.q.Members {
					m.Kill()
				}
				time.Sleep(5 * time.Minute)
				b.store.heal()
				b.await(time.Minute, status.BackupNotFollowing, "")
				time.Sleep(6 * time.Second)
				w.restoreAll()
			})
		})
	}
}

func TestTooManyObserversAreNamed(t *testing.T) {
	inWorld(t, memquorum.Options{Voters: 1, Observers: 1, Properties: []string{"quorum.max.observers=1"}}, func(w *world) {
		b := w.startBackup()
		b.await(20*time.Second, status.BackupNotFollowing, "quorum.max.observers")
		for range 70 { // also while it replaces its observer
			time.Sleep(time.Second)
			b.await(0, status.BackupNotFollowing, "quorum.max.observers")
		}
		w.q.Members[1].Stop()
		b.await(3*time.Minute, status.BackupCurrent, "")
	})
}

func TestANewChainStartsWithoutAHole(t *testing.T) {
	for name, limit := range map[string]func(*limits){
		"age":     func(l *limits) { l.chainAge = 40 * time.Second },
		"objects": func(l *limits) { l.chainObjects = 8 },
		"bytes":   func(l *limits) { l.chainBytes, l.keepBytes = 1, 1<<16 },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, memquorum.Options{Voters: 1, Properties: compacting}, func(w *world) {
				b := w.startBackup(func(o *Options) { limit(&o.limits) }).current()
				b.store.intercept(func(ctx context.Context, op, name string, do func() error) error {
					if op == "put" && strings.Contains(name, "/base/") && !sleep.For(ctx, 15*time.Second) {
						return ctx.Err()
					}
					return do()
				})
				for range 12 {
					w.putEverySecond(3)
					time.Sleep(5 * time.Second)
					w.restoreAll() // the old chain continues while the new base is uploaded
				}
				if h := w.catalog().Histories[0]; len(h.Chains) < 2 || len(h.Holes()) > 0 {
					w.Errorf("%d chains, holes %v", len(h.Chains), h.Holes())
				}
				must(w, b.sigterm())
				w.restoreAll()
			})
		})
	}
}

func TestTheNextWriteNoticesAnOlderCopyOfTheDirectory(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		b := w.startBackup(func(o *Options) { o.Store = w.store }).current()
		copied := objectNames(w, w.store)
		w.putEverySecond(7)
		for _, name := range objectNames(w, w.store) {
			if !slices.Contains(copied, name) {
				must(w, w.store.Delete(w.Context(), name))
			}
		}

		w.put("key", "value")
		b.await(10*time.Second, status.BackupCheckFailed, "cannot be restored")
	})
}

func TestAClockThatStepsBackStartsANewChain(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		b := w.startBackup()
		b.shift.Store(int64(365 * 24 * time.Hour))
		b.current()
		w.putEverySecond(3)
		b.shift.Store(0)
		w.putEverySecond(20)
		time.Sleep(6 * time.Second)
		if s := b.current().status(); len(w.chains()) != 2 || s.Offset != w.end() {
			w.Errorf("%d chains, status %+v", len(w.chains()), s)
		}
		must(w, b.sigterm())
		w.restoreAll(func(o *RestoreOptions) { o.Owner = "shop/orders" })
	})
}

func newKeyLine() string {
	raw := make([]byte, 32)
	rand.Read(raw)
	return base64.StdEncoding.EncodeToString(raw) + "\n"
}

func parseKeys(t testing.TB, text string) Keys {
	keys, err := ParseKeys([]byte(text))
	must(t, err)
	return keys
}

func withKeys(keys Keys) func(*RestoreOptions) { return func(o *RestoreOptions) { o.Keys = keys } }

func TestEncryptionAndKeyRotation(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		oldLine, newLine := newKeyLine(), newKeyLine()
		oldKeys, newKeys := parseKeys(w, oldLine), parseKeys(w, newLine)
		var file atomic.Value
		file.Store(oldLine)
		b := w.startBackup(checkEveryMinute, func(o *Options) {
			o.Keys = func() (Keys, error) { return ParseKeys([]byte(file.Load().(string))) }
		}).current()
		secret := rand.Text() // incompressible, so it would be visible in a plaintext object
		w.put("password", secret)
		time.Sleep(6 * time.Second)
		w.restoreAll(withKeys(oldKeys))
		w.refused(Request{}, "is encrypted with key "+oldKeys[0].ID, "no key")
		_, _, err := w.tryRestore(Request{}, withKeys(newKeys))
		wantError(w, err, "is encrypted with key "+oldKeys[0].ID, "keys given are "+newKeys[0].ID)

		file.Store("\n")
		b.await(time.Minute, status.BackupCheckFailed, "no key")
		w.put("again", secret)
		file.Store(newLine + oldLine)
		time.Sleep(70 * time.Second)
		b.current()
		w.restoreAll(withKeys(newKeys))

		file.Store(newLine)
		b.await(3*time.Minute, status.BackupCheckFailed, oldKeys[0].ID)
		for _, name := range objectNames(w, w.store) {
			data, err := w.store.Get(w.Context(), name)
			if must(w, err); bytes.Contains(data, []byte(secret)) || !bytes.Contains(data, []byte(`"key":"`)) {
				w.Errorf("%s is not encrypted", name)
			}
		}
	})
}

func TestABackupWithoutAUsableKeyDoesNotStart(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		for text, want := range map[string]string{"": "no key", "# none\r\n": "no key", "c2hvcnQ=": "line 1 is not a key"} {
			o := w.options()
			o.Keys = func() (Keys, error) { return ParseKeys([]byte(text)) }
			wantError(w, Run(w.Context(), o), want)
		}
		if !w.catalog().Empty() {
			w.Error("something was stored")
		}
		if keys := parseKeys(w, "\ufeff "+strings.TrimSpace(newKeyLine())+"\r\n\r\n"+newKeyLine()); len(keys) != 2 {
			w.Errorf("%d keys in a file from Windows", len(keys))
		}
	})
}

func TestOnce(t *testing.T) {
	inWorld(t, memquorum.Options{Voters: 3, Properties: compacting}, func(w *world) {
		w.putEverySecond(40)
		w.commit(17)
		o := w.options()
		_, chain, err := Once(w.Context(), o)
		if must(w, err); chain.ToOffset != w.end() {
			w.Errorf("stored up to offset %d, want %d", chain.ToOffset, w.end())
		}
		w.restoreAll()
		if left, _ := o.FS.List(o.Scratch); !slices.Equal(left, []string{"quorum-backup.lock"}) {
			w.Errorf("left in the scratch directory: %v", left)
		}

		failing := &faultyStore{Store: w.store}
		failing.fail("put", "NoSuchBucket")
		o.Store = failing
		_, _, err = Once(w.Context(), o)
		wantError(w, err, "NoSuchBucket")

		w.startBackup(func(running *Options) { running.FS = o.FS }).current()
		if _, _, err = Once(w.Context(), o); !errors.Is(err, vfs.ErrLocked) {
			w.Errorf("a second backup in the same scratch directory: %v", err)
		}
	})
}

func TestABackupFollowsOverTLS(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		w.put("key", "value")
		ca, err := identity.NewAuthority(memquorum.ClusterID, time.Now())
		must(w, err)
		install := func(disk vfs.FS, kind identity.Kind, node int32, host string) string {
			certificate, err := ca.Sign(identity.Name{Cluster: memquorum.ClusterID, Kind: kind, Node: node}, []string{host}, time.Now())
			must(w, errors.Join(err, disk.MkdirAll("/access")))
			must(w, errors.Join(
				vfs.WriteFile(disk, "/access/"+identity.MemberFile, certificate),
				vfs.WriteFile(disk, "/access/"+identity.AuthorityFile, pemOf(ca)),
				vfs.WriteFile(disk, "/access/access.properties", []byte("step=tls\n")),
			))
			return "/access/access.properties"
		}
		voter := w.q.Members[0]
		voter.Stop()
		voter.AccessFile = install(voter.Disk, identity.Voter, 0, voter.Host)
		voter.Start()
		w.q.Leader()
		w.startBackup().await(time.Minute, status.BackupNotFollowing, "")

		o := w.options()
		o.AccessFile = install(o.FS, identity.Observer, 1000, "backup.example.com")
		wantError(w, Run(w.Context(), o), "node.id=9999")

		w.startBackup(func(o *Options) { o.AccessFile = install(o.FS, identity.Observer, 9999, "backup.example.com") }).current()
		w.restoreAll()
	})
}

func pemOf(ca *identity.Authority) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Certificate.Raw})
}

func TestABatchThatTakesMinutesToArriveIsSentOnce(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		const size, rate = 3 << 20, 32 << 10
		value := make([]byte, size)
		_, _ = rand.Read(value)
		w.put("large", string(value))
		leader := w.q.Members[0].IP
		w.q.Net.SetRate(leader, rate)
		b := w.startBackup()
		time.Sleep(size / rate * time.Second)
		b.current()
		w.restoreAll()
		if copies := float64(w.q.Net.SentTo(leader, b.ip)) / size; copies > 1.1 {
			w.Errorf("the leader sent %.2f copies", copies)
		}
	})
}

func TestShutdownStoresABacklogOfSeveralObjects(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		b := w.startBackup(func(o *Options) { o.Interval = time.Hour }).current()
		for range 6 {
			w.put("large", strings.Repeat("x", pieceBytes/5))
		}
		must(w, b.sigterm())
		w.restoreAll()
		c := w.chains()[0]
		for i := range c.log {
			o, err := fetch(w.Context(), w.store, c.logName(i))
			must(w, err)
			if o.Final != (i == len(c.log)-1) {
				w.Errorf("object %d of %d is final: %v", i+1, len(c.log), o.Final)
			}
		}
	})
}
