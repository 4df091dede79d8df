package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup/store"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

func unattended(o *RestoreOptions) { o.Owner = "shop/orders" }

func from(s store.Store) func(*RestoreOptions) { return func(o *RestoreOptions) { o.Store = s } }

// unrelated starts a new, empty quorum that uses the same store.
func (w *world) unrelated(name string, properties ...string) *world {
	id := (name + strings.Repeat("A", 22))[:22]
	q := memquorum.Start(w.T, memquorum.Options{Voters: 1, Name: name, ClusterID: id, Net: w.q.Net, Properties: properties})
	return &world{T: w.T, q: q, store: w.store, backups: w.backups}
}

func (w *world) deleteHistory(name string) error {
	catalog := w.catalog()
	chains, err := catalog.Deletable(w.Context(), name)
	for _, c := range chains {
		must(w, catalog.Delete(w.Context(), c))
	}
	return err
}

// archive returns a view of the store that refuses to return the objects whose names contain a text.
func (w *world) archive(text string) *faultyStore {
	s := &faultyStore{Store: w.store}
	s.intercept(refuseToGet(text))
	return s
}

func refuseToGet(text string) func(context.Context, string, string, func() error) error {
	return func(_ context.Context, op, name string, do func() error) error {
		if op == "get" && strings.Contains(name, text) {
			return fmt.Errorf("InvalidObjectState: %w", fs.ErrPermission)
		}
		return do()
	}
}

func TestTheWayBackFromAQuorumThatStartedEmpty(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		w.storeChains(1)
		old := w.catalog().Histories[0].Name
		empty := w.unrelated("empty", compacting...)
		for range 40 { // elections fill the log, so that the chain starts with a snapshot
			empty.q.Members[0].Stop()
			empty.q.Members[0].Start()
			empty.q.Leader()
		}
		b := empty.startBackup()
		if s := b.await(10*time.Second, status.BackupAmbiguous, "an earlier backup exists"); s.EarlierHistory != old {
			w.Errorf("status %+v, want the earlier history %s", s, old)
		}
		must(w, b.sigterm())
		if w.catalog().Histories[1].Chains[0].manifest.SnapshotPieces == 0 {
			w.Fatal("the empty quorum has no snapshot")
		}

		result, disk := w.restoreAll(unattended)
		restored := w.startRestored("restored", result, disk)
		s := restored.startBackup().current().status()
		if s.EarlierHistory != "" {
			w.Errorf("after the restore: %+v", s)
		}

		// The empty history stays in the location, and must stop neither a clone nor "backup list".
		if p, err := w.catalog().Latest(w.Context(), nil); err != nil || p.Chain.History() != s.History {
			w.Errorf("the latest point is %+v (%v), want one in %s", p, err, s.History)
		}
		_, _, err := w.tryRestore(Request{})
		must(w, err)
	})
}

func TestAHistoryWithOneRecordIsNotIgnoredUntilItIsDeleted(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		w.storeChains(1)
		second := w.unrelated("second")
		b := second.startBackup()
		name := b.await(10*time.Second, status.BackupAmbiguous, "quorum backup delete").History
		wantError(w, w.deleteHistory(name), "may still write")
		second.put("only", "here")
		must(w, b.sigterm())
		_, _, err := w.tryRestore(Request{}, unattended)
		wantError(w, err, "unrelated", name)

		time.Sleep(quietAfterShutdown)
		wantError(w, w.deleteHistory(name[:len(name)-1]), "not found", name)
		must(w, w.deleteHistory(name))
		if slices.ContainsFunc(objectNames(w, w.store), func(object string) bool { return strings.HasPrefix(object, name) }) {
			w.Errorf("left: %v", objectNames(w, w.store))
		}
		w.restoreAll(unattended)
	})
}

func TestAWrongClockDoesNotMakeARunningBackupDeletable(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		b := w.startBackup(func(o *Options) { o.wall = func() time.Time { return time.Now().Add(time.Hour) } })
		w.putEverySecond(5)
		name := w.catalog().Histories[0].Name
		wantError(w, w.deleteHistory(name), "may still write", "in the future")
		must(w, b.sigterm())

		skewed := &faultyStore{Store: w.store}
		skewed.skew.Store(int64(time.Hour))
		catalog, err := List(w.Context(), skewed)
		must(w, err)
		_, err = catalog.Deletable(w.Context(), name)
		wantError(w, err, "differs from the store's")
		must(w, w.deleteHistory(name))
	})
}

func TestAnUnattendedRestoreIgnoresOnlyReadableForeignHistories(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		production := w.startBackup(checkEveryMinute).current()
		w.put("key", "production")
		staging := w.unrelated("staging")
		staging.put("key", "staging")
		b := staging.startBackup(func(o *Options) { o.Owner = "staging/orders" })
		name := b.await(10*time.Second, status.BackupAmbiguous, "its own URL").History
		time.Sleep(2 * time.Minute)
		must(w, production.current().sigterm())
		w.restoreAll(unattended)

		_, _, err := w.tryRestore(Request{}, unattended, from(w.archive(name)))
		wantError(w, err, "ambiguous", "no readable manifest")
		_, _, err = w.tryRestore(Request{}, func(o *RestoreOptions) { o.Owner = "third/orders" })
		if err == nil || errors.Is(err, ErrEmpty) {
			w.Errorf("with only foreign histories: %v", err)
		}
	})
}

func TestACloneUnderAnotherNameIsNotIgnored(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		w.storeChains(1)
		result, disk := w.restoreAll()
		clone := w.startRestored("clone", result, disk)
		clone.put("newer", "record")
		must(w, clone.startBackup(func(o *Options) { o.Owner = "shop/orders-2" }).current().sigterm())
		_, _, err := w.tryRestore(Request{}, unattended)
		wantError(w, err, `belongs to "shop/orders-2"`)
	})
}

func TestOffsetsJumpPastTheNewQuorumsOwnLocation(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		w.storeChains(1)
		result, disk := w.restoreAll()
		moved := w.startRestored("moved", result, disk)
		moved.store = newStore(w)
		moved.storeChains(1)
		destination := &faultyStore{Store: moved.store}
		var warning string
		withDestination := func(o *RestoreOptions) { o.Destination, o.Warn = destination, func(text string) { warning = text } }
		if again, _ := w.restoreAll(withDestination); again.NextOffset < moved.end()+record.JumpUnit || !strings.Contains(warning, "newer data") {
			w.Errorf("restored %+v with the warning %q; offsets up to %d are used", again, warning, moved.end())
		}
		if _, _, err := w.tryRestore(Request{}, withDestination, from(newStore(w))); err == nil || errors.Is(err, ErrEmpty) {
			w.Errorf("from an empty source: %v", err)
		}
		destination.fail("list", "AccessDenied")
		_, _, err := w.tryRestore(Request{}, withDestination)
		wantError(w, err, "--backup-url", "AccessDenied")
	})
}

func TestArchivedObjectsStopOnlyARestoreThatNeedsThem(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		w.storeChains(2)
		old, newest := w.chains()[0], w.chains()[1]
		w.restoreAll(from(w.archive(old.Name)))
		for request, archived := range map[Request]*Chain{{}: newest, {ToTime: old.From}: old} {
			_, _, err := w.tryRestore(request, from(w.archive(archived.Name)))
			wantError(w, err, archived.Name, "InvalidObjectState")
		}

		for i := range 2 {
			result, disk := w.restoreAll()
			w = w.startRestored(fmt.Sprint("r", i), result, disk)
			w.storeChains(1)
		}
		for _, h := range w.catalog().Histories[:2] {
			w.restoreAll(unattended, from(w.archive(h.Name)))
		}
		b := w.startBackup()
		b.store.intercept(refuseToGet(old.history))
		b.current()
	})
}

func TestAFolderThatCannotBeListedStopsOnlyARestoreThatMayNeedIt(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		disk := vfs.NewMem()
		must(w, errors.Join(disk.MkdirAll("/b/.snapshot"), disk.MkdirAll("/b/db.old")))
		without := func(folder string) store.Store {
			s, err := store.Open("/b", store.Options{FS: vfs.WithFaults(disk, func(c vfs.Call) error {
				if strings.HasPrefix(c.Path, "/b/"+folder) {
					return fs.ErrPermission
				}
				return nil
			})})
			must(w, err)
			return s
		}
		w.store = without("nothing")
		w.storeChains(1)
		ancestor := w.chains()[0].history
		result, restored := w.restoreAll()
		w = w.startRestored("restored", result, restored)
		w.storeChains(2)
		h := w.catalog().Histories[1]
		for _, folder := range []string{".snapshot", ancestor, h.Chains[0].path()} {
			var warning string
			w.restoreAll(unattended, from(without(folder)), func(o *RestoreOptions) { o.Warn = func(text string) { warning = text } })
			if !strings.Contains(warning, folder) {
				w.Errorf("without %s the warning is %q", folder, warning)
			}
		}
		for _, folder := range []string{"db.old", h.Name, h.Chains[1].path(), h.Chains[1].path() + "/log"} {
			_, _, err := w.tryRestore(Request{}, from(without(folder)))
			wantError(w, err, folder+" cannot be read", "--history")
		}
		// db.old may be the history of a cluster with the id db. The advice works.
		if _, _, err := w.tryRestore(Request{History: h.Name}, from(without("db.old"))); err != nil {
			w.Errorf("with a named history: %v", err)
		}
		if _, _, err := w.tryRestore(Request{Chain: h.Chains[0].Name}, from(without(h.Chains[1].path()))); err != nil {
			w.Errorf("with a named chain: %v", err)
		}
	})
}
