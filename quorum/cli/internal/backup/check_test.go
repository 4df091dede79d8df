package backup

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// This file tests the periodic check of the store, and the retention that follows it.

func TestAnOverdueCheckIsReported(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		b := w.startBackup(checkEveryMinute).current()
		b.store.intercept(func(ctx context.Context, op, _ string, do func() error) error {
			if op == "list" && !sleep.For(ctx, checkGrace+2*time.Minute) {
				return ctx.Err()
			}
			return do()
		})
		time.Sleep(checkGrace + 90*time.Second)
		b.await(0, status.BackupCheckFailed, "no check has finished")
		b.await(2*time.Minute, status.BackupCurrent, "")
	})
}

func TestAFailedListingIsRepeatedSoonAfterALongOutage(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		b := w.startBackup()
		b.store.fail("list", "down")
		time.Sleep(35 * time.Minute)
		b.await(0, status.BackupStoreFailing, "down")
		b.store.heal()
		b.await(recheckInterval, status.BackupCurrent, "")
	})
}

func TestAStandingProblemRepeatsOnlyTheFailedStep(t *testing.T) {
	for op, reason := range map[string]string{"delete": status.BackupCannotDelete, "get": status.BackupStoreFailing} {
		t.Run(op, func(t *testing.T) {
			inWorld(t, oneVoter, func(w *world) {
				w.storeChains(3)
				b := w.startBackup(func(o *Options) { o.Retention = time.Second })
				b.store.fail(op, "AccessDenied")
				b.await(20*time.Second, reason, "AccessDenied")
				b.store.intercept(func(_ context.Context, called, name string, do func() error) error {
					if called == op {
						return errors.New("AccessDenied")
					} else if called == "list" || called == "get" && strings.Contains(name, "/base/") {
						w.Errorf("repeated %s %s", called, name)
					}
					return do()
				})
				time.Sleep(recheckInterval + time.Minute)
				b.await(0, reason, "AccessDenied")
			})
		})
	}
}

func TestACheckFindsDamageInTheOpenChain(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		b := w.startBackup(checkEveryMinute).current()
		w.putEverySecond(12)
		damagedChain := w.chains()[0]
		flipBit(w, w.store, damagedChain.logName(1))
		b.await(time.Minute, status.BackupCheckFailed, damagedChain.logName(1))
		time.Sleep(recheckInterval)
		if n := len(w.chains()); n != 2 {
			w.Fatalf("%d chains, want one replacement", n)
		}
		w.restoreAll()
		b.await(time.Minute, status.BackupCheckFailed, "the older chain "+damagedChain.path())
		for _, name := range objectNames(w, w.store) {
			if strings.HasPrefix(name, damagedChain.path()) {
				must(w, w.store.Delete(w.Context(), name))
			}
		}
		b.await(time.Minute, status.BackupCurrent, "")
	})
}

func TestACheckComparesWithWhatTheQuorumCommitted(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		b := w.startBackup(checkEveryMinute).current()
		offset := w.put("key", "true")
		time.Sleep(6 * time.Second)
		c := w.chains()[0]
		o, err := fetch(w.Context(), w.store, c.logName(1))
		must(w, err)
		forged, err := record.NewBuilder(1, record.None).Append(1, []byte("key"), []byte("forged")).Build(offset, c.Epoch)
		must(w, err)
		must(w, w.store.Put(w.Context(), o.Name, newEncoder(Key{}).encode(o.header, forged)))
		b.await(time.Minute, status.BackupCheckFailed, "differs from what the quorum committed")
	})
}

// storeChains stores that many chains, one after the other.
func (w *world) storeChains(n int) {
	w.Helper()
	for range n {
		b := w.startBackup().current()
		w.putEverySecond(2)
		must(w, b.sigterm())
	}
}

func TestRetentionDeletesOnlyAfterACheckAndKeepsThreeChains(t *testing.T) {
	const year = 365 * 24 * time.Hour
	inWorld(t, oneVoter, func(w *world) {
		w.storeChains(5)
		before := w.chains()
		b := w.startBackup()
		b.shift.Store(int64(year)) // the same as having been off for a year
		b.store.fail("get", "cannot read")
		b.await(20*time.Second, status.BackupStoreFailing, "cannot read")
		if time.Sleep(2 * time.Minute); len(w.chains()) != 6 {
			w.Fatal("a chain was deleted before the new one passed its check")
		}

		b.store.heal()
		b.store.skew.Store(int64(year))
		if b.await(2*time.Minute, status.BackupClockWrong, "8760h"); len(w.chains()) != 6 {
			w.Fatal("a chain was deleted although the clock is wrong")
		}

		b.store.skew.Store(0)
		b.store.fail("delete", "AccessDenied")
		b.await(recheckInterval, status.BackupCannotDelete, "AccessDenied")
		w.put("goes", "on")
		time.Sleep(6 * time.Second)
		w.restoreAll()

		b.store.heal()
		s := b.await(recheckInterval, status.BackupCurrent, "")
		if after := w.catalog(); len(after.chains) != 3 || after.chains[0].Name != before[3].Name || !s.OldestTime.Equal(before[3].From) {
			w.Errorf("%d chains remain, from %s; the status says %v", len(after.chains), after.chains[0].Name, s.OldestTime)
		}
	})
}

func TestRetentionKeepsWhatIsYoungOrInAnotherHistory(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		must(w, w.startBackup(func(o *Options) { o.Writer = "earlier" }).current().sigterm())
		w.storeChains(1)
		time.Sleep(2 * time.Minute)
		w.storeChains(4)
		w.startBackup(func(o *Options) { o.Retention = 0 }).current().sigkill()
		if n := len(w.catalog().chains); n != 7 {
			w.Fatalf("%d chains with retention 0, want all 7", n)
		}
		w.startBackup(func(o *Options) { o.Retention = 90 * time.Second }).current()
		if h := w.catalog().Histories; len(h) != 2 || len(h[0].Chains) != 1 || len(h[1].Chains) != 6 {
			w.Errorf("want only the one old chain of this history deleted: %+v", h)
		}
	})
}

func TestACheckFindsObjectsThatHaveVanished(t *testing.T) {
	for name, c := range map[string]struct{ deleted, want string }{
		"the whole chain": {deleted: "/", want: "log/000001-"},
		"the last object": {deleted: "log/000001-", want: "log/000001-"},
		"the base":        {deleted: "base/", want: "base/000000"},
	} {
		t.Run(name, func(t *testing.T) {
			withStore(t, func(w *world) {
				chain := w.forge(forged{age: time.Hour})
				w.extend(chain, 1, time.Minute)
				writer := &chainWriter{history: chain.history, name: chain.Name}
				writer.written.Store(&written{last: w.chains()[0].log[1]})
				for _, stored := range objectNames(w, w.store) {
					if strings.Contains(stored, c.deleted) {
						must(w, w.store.Delete(w.Context(), stored))
					}
				}
				_, _, err := (&process{Options: Options{Store: w.store}}).check(w.Context(), writer)
				wantError(w, err, c.want, "is missing")
			})
		})
	}
}
