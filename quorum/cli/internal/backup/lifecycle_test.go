package backup

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup/store"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// This file tests buckets that protect or expire their objects themselves.

// lockedBucket uploads through the S3 client to a server that never replaces an object, and that
// loses the response to each object's first upload. The server keeps the objects in Store.
type lockedBucket struct {
	store.Store
	s3      store.Store
	refused atomic.Int32
}

func (w *world) lockedBucket() *lockedBucket {
	w.Helper()
	b := &lockedBucket{Store: w.store}
	w.q.Net.AddHost("s3.test")
	listener, err := w.q.Net.Listen(w.Context(), "tcp", "s3.test:80")
	must(w, err)
	server := &http.Server{Handler: b}
	go func() { _ = server.Serve(listener) }()
	w.Cleanup(func() { _ = server.Close() })

	b.s3, err = store.Open("s3://backups", store.Options{
		Dial: w.q.Net.Dial, Endpoint: "http://s3.test", Region: "test",
		LookupEnv: func(name string) (string, bool) {
			value, ok := map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}[name]
			return value, ok
		},
	})
	must(w, err)
	return b
}

func (b *lockedBucket) Put(ctx context.Context, name string, data []byte) error {
	return b.s3.Put(ctx, name, data)
}

func (b *lockedBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, "/backups/")
	body, _ := io.ReadAll(r.Body)
	stored, err := b.Get(r.Context(), name)
	switch {
	case r.Method == http.MethodGet:
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		_, _ = w.Write(stored)
	case err == nil:
		b.refused.Add(1)
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<Error><Code>RetentionPolicyNotMet</Code><Message>Locked.</Message></Error>")
	default:
		_ = b.Store.Put(r.Context(), name, body) // the test counts the objects
		panic(http.ErrAbortHandler)
	}
}

func TestEveryKindOfObjectSurvivesALostResponseInALockedBucket(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		w.put("in", "the base")
		bucket := w.lockedBucket()
		b := w.startBackup(func(o *Options) { o.Store = bucket }).current()
		w.putEverySecond(12)
		must(w, b.sigterm())

		w.restoreAll()
		if objects, refused := len(objectNames(w, w.store)), int(bucket.refused.Load()); objects < 4 || refused != objects {
			w.Errorf("%d objects and %d refusals, want one each for a base, a manifest, changes and the end", objects, refused)
		}
	})
}

func TestAnObjectWithOtherContentIsNotTakenForTheUpload(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		must(w, w.store.Put(w.Context(), "object", []byte("abc")))
		bucket := w.lockedBucket()
		for _, other := range []string{"abd", "ab", "abcd"} {
			wantError(w, bucket.Put(w.Context(), "object", []byte(other)), "RetentionPolicyNotMet", "object exists with other content")
		}
	})
}

// deleteIn deletes the objects of a chain whose names have one of the prefixes.
func (w *world) deleteIn(c *Chain, prefixes ...string) {
	w.Helper()
	for _, name := range objectNames(w, w.store) {
		for _, prefix := range prefixes {
			if strings.HasPrefix(name, c.path()+"/"+prefix) {
				must(w, w.store.Delete(w.Context(), name))
			}
		}
	}
}

func keepEverything(o *Options) { o.Retention = 0 }

func TestALifecycleRuleLeavesTheBackupHealthy(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		const day = 2 * time.Minute
		b := w.startBackup(keepEverything, func(o *Options) { o.limits.chainAge, o.limits.checkInterval = day, day/4 })
		b.store.intercept(func(ctx context.Context, op, name string, do func() error) error {
			if op == "put" {
				expiry := time.AfterFunc(3*day, func() { _ = w.store.Delete(ctx, name) })
				w.Cleanup(func() { expiry.Stop() })
			}
			return do()
		})
		b.current()

		sawRemnant := false
		for began := time.Now(); time.Since(began) < 6*day; time.Sleep(7 * time.Second) {
			w.put("key", time.Now().String())
			b.await(0, status.BackupCurrent, "")
			sawRemnant = sawRemnant || w.chains()[0].lostBeginning()
		}
		if !sawRemnant {
			w.Error("no chain has lost its beginning")
		}
		w.restoreAll()
	})
}

func TestOnlyTheOldestChainsMayLoseTheirBeginning(t *testing.T) {
	const manifest = "log/000000-"
	for name, test := range map[string]struct {
		damage   func(w *world, chains []*Chain)
		reported int // the index of a chain, or -1
	}{
		"the two oldest": {reported: -1, damage: func(w *world, c []*Chain) {
			w.deleteIn(c[0], "base/", manifest)
			w.deleteIn(c[1], "base/")
		}},
		"after an intact chain": {reported: 1, damage: func(w *world, c []*Chain) { w.deleteIn(c[1], "base/", manifest) }},
		"a damaged manifest":    {reported: 0, damage: func(w *world, c []*Chain) { flipBit(w, w.store, c[0].logName(0)) }},
		"a gap in the log":      {reported: 0, damage: func(w *world, c []*Chain) { w.extend(c[0], 9, time.Millisecond) }},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, oneVoter, func(w *world) {
				w.store = asBucket{w.store}
				w.storeChains(3)
				chains := w.chains()
				test.damage(w, chains)

				b := w.startBackup(keepEverything)
				if test.reported < 0 {
					if s := b.current().status(); !s.OldestTime.Equal(chains[2].From) {
						w.Errorf("the oldest time is %v, want %v", s.OldestTime, chains[2].From)
					}
					return
				}
				s := b.await(10*time.Second, status.BackupCheckFailed, "the older chain "+chains[test.reported].path())
				if strings.Contains(s.Message, "lifecycle") {
					w.Errorf("a lifecycle rule does not explain this: %s", s.Message)
				}
			})
		})
	}
}

func TestTheNewestChainMustKeepItsBeginning(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		b := w.startBackup(keepEverything, checkEveryMinute).current()
		w.deleteIn(w.chains()[0], "base/")
		b.await(time.Minute, status.BackupCheckFailed, "base/000000 is missing")

		if catalog := w.catalog(); catalog.mayBeExpiring(catalog.chains[0]) {
			w.Error("the only chain counts as expiring")
		}
	})
}

// asBucket makes a directory pass for a bucket.
type asBucket struct{ store.Store }

func (asBucket) IsBucket() bool { return true }

func refuseToDelete(_ context.Context, op, _ string, do func() error) error {
	if op == "delete" {
		return fs.ErrPermission
	}
	return do()
}

func TestARetentionBesideALifecycleRuleNamesTheSetting(t *testing.T) {
	const advice = "if a lifecycle rule expires the bucket's objects, set the backup's retention to 0s"
	inWorld(t, oneVoter, func(w *world) {
		w.store = asBucket{w.store}
		w.storeChains(2)
		w.deleteIn(w.chains()[0], "base/", "log/000000-")
		b := w.startBackup()
		b.await(10*time.Second, status.BackupCheckFailed, advice)
		must(w, b.sigterm())

		b = w.startBackup(func(o *Options) { o.Retention = time.Second })
		b.store.intercept(refuseToDelete)
		b.await(10*time.Second, status.BackupCannotDelete, "if the bucket is meant to refuse deletions, set the backup's retention to 0s")

		catalog := w.catalog()
		err := catalog.Verify(w.Context(), catalog.chains[0], nil, vfs.NewMem(), "/check", nil)
		if wantError(w, err, "(the manifest) is missing", advice); !isDamage(err) {
			w.Errorf("backup verify does not count this as a failed chain: %v", err)
		}
	})
}

func TestADirectoryGetsNoAdviceForBuckets(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		w.storeChains(2)
		w.deleteIn(w.chains()[0], "base/", "log/000000-")
		b := w.startBackup()
		checked := b.await(10*time.Second, status.BackupCheckFailed, "the older chain")
		must(w, b.sigterm())

		b = w.startBackup(func(o *Options) { o.Retention = time.Second })
		b.store.intercept(refuseToDelete)
		deleted := b.await(10*time.Second, status.BackupCannotDelete, "permission denied")

		catalog := w.catalog()
		err := catalog.Verify(w.Context(), catalog.chains[0], nil, vfs.NewMem(), "/check", nil)
		wantError(w, err, "is missing")

		for _, message := range []string{checked.Message, deleted.Message, err.Error()} {
			if strings.Contains(message, "retention") {
				w.Errorf("got %q, want no advice to change the retention", message)
			}
		}
	})
}

func TestVerifyNamesALifecycleRuleForTheLastChainOfAnEarlierHistory(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		w.store = asBucket{w.store}
		w.storeChains(1)
		result, disk := w.restoreAll()
		w.startRestored("restored", result, disk).storeChains(1)
		for _, c := range w.catalog().chains {
			w.deleteIn(c, "base/")
		}

		catalog := w.catalog()
		for i, wantAdvice := range []bool{true, false} {
			err := catalog.Verify(w.Context(), catalog.Histories[i].Chains[0], nil, vfs.NewMem(), "/check", nil)
			if wantError(w, err, "is missing"); strings.Contains(err.Error(), "lifecycle") != wantAdvice {
				w.Errorf("history %d: got %v, want advice: %t", i, err, wantAdvice)
			}
		}
	})
}

// An earlier history may have had records in the objects that are gone, so a restore must not skip it.
func TestAnEmptyHistoryIsAmbiguousWhileItExpires(t *testing.T) {
	for name, expired := range map[string][]string{"the base": {"base/"}, "the manifest too": {"base/", "log/000000-"}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, oneVoter, func(w *world) {
				empty := w.unrelated("empty").startBackup().current()
				time.Sleep(2 * time.Minute)
				must(w, empty.sigterm())
				earlier := w.catalog().chains[0]

				w.put("key", "value")
				b := w.startBackup(keepEverything).current()
				own := b.status().History
				must(w, b.sigterm())
				w.restoreAll(unattended)

				w.deleteIn(earlier, expired...)
				b = w.startBackup(keepEverything)
				s := b.await(10*time.Second, status.BackupAmbiguous, earlier.history)
				if !strings.Contains(s.Message, "quorum backup delete") {
					w.Errorf("got %q, want the command that deletes a history", s.Message)
				}
				must(w, b.sigterm())
				_, _, err := w.tryRestore(Request{}, unattended)
				wantError(w, err, "name one", own)
				_, _, err = w.tryRestore(Request{History: own}, unattended)
				must(w, err)

				must(w, w.deleteHistory(earlier.history))
				must(w, w.startBackup(keepEverything).current().sigterm())
				w.restoreAll(unattended)
			})
		})
	}
}
