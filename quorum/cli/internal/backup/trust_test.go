package backup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup/store"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

const foreignChain = "x.y/20000101T000000Z-00000000/"

// plainArchive returns a copy of the unencrypted archive, and its only chain.
func plainArchive(t testing.TB) (store.Store, *Chain) {
	s, err := store.Open("testdata/format-1/plain", store.Options{FS: vfs.OS})
	must(t, err)
	s = copyOf(t, s)
	catalog, err := List(t.Context(), s)
	must(t, err)
	return s, catalog.chains[0]
}

func TestAMadeUpNameDoesNotMakeAnOldBackupLookCurrent(t *testing.T) {
	inWorld(t, oneVoter, func(w *world) {
		keys := parseKeys(w, testKey)
		b := w.startBackup(func(o *Options) { o.Keys = func() (Keys, error) { return keys, nil } }).current()
		w.putEverySecond(3)
		must(w, b.sigterm())
		time.Sleep(time.Hour)
		c := w.chains()[0]
		forged := c.log[len(c.log)-1]
		forged.number, forged.time = forged.number+1, time.Now().UnixMilli()
		h := header{Name: c.path() + "/" + forged.name(), Marks: []mark{{forged.time, forged.end}}}
		unencrypted := newEncoder(Key{}).encode(h, nil)
		for _, data := range [][]byte{nil, unencrypted, withHeader(unencrypted, `{`, `{"key":"`+keys[0].ID+`",`)} {
			must(w, w.store.Put(w.Context(), h.Name, data))
			o := restoreOptions(w, w.store, Request{})
			o.Keys = keys
			for _, o.DryRun = range []bool{true, false} {
				_, err := Restore(w.Context(), o)
				wantError(w, err, h.Name)
			}
			_, err := w.catalog().Latest(w.Context(), keys)
			wantError(w, err, h.Name)
		}
		w.restore(Request{ToTime: c.To}, withKeys(keys))
	})
}

func TestADryRunChecksTheKey(t *testing.T) {
	s, err := store.Open("testdata/format-1/encrypted", store.Options{FS: vfs.OS})
	must(t, err)
	o := restoreOptions(t, s, Request{})
	o.DryRun = true
	for want, keys := range map[string]Keys{"--key-file": nil, "the keys given are": parseKeys(t, newKeyLine())} {
		o.Keys = keys
		_, err = Restore(t.Context(), o)
		wantError(t, err, want)
		if strings.Contains(err.Error(), "last point") {
			t.Errorf("a missing key reads like damage: %v", err)
		}
	}
	o.Keys = parseKeys(t, testKey)
	_, err = Restore(t.Context(), o)
	must(t, err)
}

// The test runs itself again with a limit on its data segment, so that an allocation without a bound fails at once.
func TestForeignObjectsUnderAMemoryCap(t *testing.T) {
	const capped = "BACKUP_TEST_IS_CAPPED"
	if os.Getenv(capped) == "" {
		if runtime.GOOS != "linux" {
			t.Skip("needs Linux's RLIMIT_DATA")
		}
		t.Parallel()
		limit := "ulimit -d 524288"
		if info, _ := debug.ReadBuildInfo(); slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
			limit = "true" // the race detector maps far more
		}
		cmd := exec.CommandContext(t.Context(), "sh", "-c", limit+` && exec "$0" -test.run="^$1$"`, os.Args[0], t.Name())
		cmd.Env = append(os.Environ(), capped+"=1", "GOGC=50", "GOMAXPROCS=2")
		if output, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v:\n%.4000s", err, output)
		}
		return
	}
	inWorld(t, oneVoter, func(w *world) {
		w.storeChains(1)
		good := Request{History: w.chains()[0].history}
		b := w.startBackup(checkEveryMinute).current()
		for _, name := range []string{"log/000000-999999999999999999-1-1", "log/000000-1-2147483647-1"} {
			must(w, w.store.Put(w.Context(), foreignChain+name, nil))
			w.refused(good, foreignChain+name, "delete that object")
			time.Sleep(2 * time.Minute)
			if s := b.status(); s.Reason == status.BackupCurrent || time.Since(s.VerifiedTime) > time.Minute {
				w.Errorf("beside %s the status is %+v", name, s)
			}
			must(w, w.store.Delete(w.Context(), foreignChain+name))
			w.restore(good)
		}
		name := foreignChain + "log/000000-1-1-1"
		for _, manifest := range []string{
			`{"origin":"x","pieces":[` + strings.Repeat("{},", 10<<20) + `{}]}`,
			`{"origin":"` + strings.Repeat("x", 1<<20) + `"}`,
		} {
			encoded := newEncoder(Key{}).encode(header{Name: name}, nil)
			must(w, w.store.Put(w.Context(), name, withHeader(encoded, `{`, `{"manifest":`+manifest+`,`)))
			w.restore(good)
			w.refused(Request{History: "x.y"}, name)
		}
	})
}

// FuzzRestore adds an object to an archive, and replaces the archive's manifest. No restore may panic.
func FuzzRestore(f *testing.F) {
	archive, chain := plainArchive(f)
	original, err := fetch(f.Context(), archive, chain.logName(0))
	must(f, err)
	seed, err := json.Marshal(original.Manifest)
	must(f, err)
	for _, name := range []string{"notes.txt", foreignChain + "log/000000-999999999999999999-1-1", chain.path() + "/log/000003-54-1-946684857678"} {
		f.Add(name, seed)
	}
	for _, field := range []string{`"snapshotOffset":-1`, `"snapshotEpoch":2147483647`, `"snapshotPieces":2`, `"pieces":[]`} {
		f.Add(chain.path()+"/log/000003-3-0-1", fmt.Appendf(nil, "%s,%s}", bytes.TrimSuffix(seed, []byte("}")), field))
	}
	f.Fuzz(func(t *testing.T, name string, text []byte) {
		s, h := copyOf(t, archive), original.header
		h.Manifest = nil
		_ = json.Unmarshal(text, &h.Manifest) // a partly decoded manifest is an input too
		encoder := newEncoder(Key{})
		must(t, s.Put(t.Context(), h.Name, encoder.encode(h, nil)))
		h.Name = name
		_ = s.Put(t.Context(), name, encoder.encode(h, nil)) // not every name can be a file
		for _, r := range []Request{{}, {ToTime: chain.To}, {ToOffset: chain.ToOffset}} {
			if result, err := Restore(t.Context(), restoreOptions(t, s, r)); err == nil && result.NextOffset <= result.Offset {
				t.Errorf("%v: restored %+v", r, result)
			}
		}
	})
}
