package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup/store"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

var writeArchive = flag.String("write-archive", "", "write an archive of the current format into this new directory of testdata")

// testKey encrypts the archives in testdata, and nothing else.
const testKey = "dGhpcyBrZXkgaXMgb25seSBmb3IgdGhlIHRlc3RzISE="

// archived is a point of an archive, and what it must restore.
type archived struct {
	Location  string
	ToTime    time.Time
	Values    map[string]string
	Committed int64
}

func (a archived) keys(t testing.TB) Keys {
	if a.Location == "encrypted" {
		return parseKeys(t, testKey)
	}
	return nil
}

// The archives are never rewritten: every later release must restore them.
func TestArchivesOfEveryFormatRestore(t *testing.T) {
	lists, err := filepath.Glob("testdata/format-*/points.json")
	if err != nil || len(lists) != format {
		t.Fatalf("want an archive for each of %d formats, got %v, %v", format, lists, err)
	}
	for _, list := range lists {
		text, err := os.ReadFile(list)
		must(t, err)
		var points []archived
		must(t, json.Unmarshal(text, &points))
		for _, p := range points {
			s, err := store.Open(filepath.Join(filepath.Dir(list), p.Location), store.Options{FS: vfs.OS})
			must(t, err)
			o := restoreOptions(t, s, Request{ToTime: p.ToTime})
			o.Keys = p.keys(t)
			_, err = Restore(t.Context(), o)
			must(t, err)
			if values, committed := contents(t, o.FS); !cmp.Equal(values, p.Values) || committed != p.Committed {
				t.Errorf("%s: got %v and group offset %d, want %+v", list, values, committed, p)
			}
		}
	}
}

func TestWriteArchive(t *testing.T) {
	if *writeArchive == "" {
		t.Skip("needs -write-archive")
	}
	dir := filepath.Join("testdata", *writeArchive)
	must(t, os.Mkdir(dir, 0o755))
	inWorld(t, memquorum.Options{Voters: 1, Properties: compacting}, func(w *world) {
		w.commit(1)
		w.putEverySecond(40)
		var points []archived
		for _, location := range []string{"plain", "encrypted"} {
			p := archived{Location: location}
			must(w, os.Mkdir(filepath.Join(dir, location), 0o755))
			w.store, _ = store.Open(filepath.Join(dir, location), store.Options{FS: vfs.OS})
			b := w.startBackup(func(o *Options) { o.Keys = func() (Keys, error) { return p.keys(w), nil } }).current()
			w.putEverySecond(2)
			between := time.Now().UTC()
			w.put("key-0", "")
			w.commit(w.end())
			w.putEverySecond(4)
			must(w, b.sigterm())
			for _, p.ToTime = range []time.Time{between, {}} {
				_, disk := w.restore(Request{ToTime: p.ToTime}, withKeys(p.keys(w)))
				p.Values, p.Committed = contents(w, disk)
				points = append(points, p)
			}
		}
		text, err := json.MarshalIndent(points, "", "  ")
		must(w, err)
		must(w, os.WriteFile(filepath.Join(dir, "points.json"), append(text, '\n'), 0o644))
	})
}

// withHeader replaces text in an object's header, and corrects its checksum.
func withHeader(encoded []byte, from, to string) []byte {
	content := bytes.Replace(encoded[:len(encoded)-sha256.Size], []byte(from), []byte(to), 1)
	sum := sha256.Sum256(content)
	return append(content, sum[:]...)
}

func TestAReaderIgnoresNewFieldsAndRefusesANewFormat(t *testing.T) {
	encoded := newEncoder(Key{}).encode(header{Name: "a"}, []byte("body"))
	_, err := parseObject("a", withHeader(encoded, `{`, `{"later":[1],`))
	must(t, err)
	_, err = parseObject("a", withHeader(encoded, `"format":1`, `"format":2`))
	wantError(t, err, "has format 2", "newer")
}

func TestEncryptionAuthenticatesTheHeader(t *testing.T) {
	keys := parseKeys(t, testKey)
	encoded := newEncoder(keys[0]).encode(header{Name: "a", Marks: []mark{{Time: 1, Offset: 5}}}, []byte("body"))
	o, err := parseObject("a", withHeader(encoded, `"offset":5`, `"offset":4`))
	must(t, err)
	wantError(t, o.decrypt(keys), "was modified")
}

func TestDecodedHeaderIsAtMostAFewTimesItsSize(t *testing.T) {
	genuine := header{Name: "a", Manifest: &manifest{Origin: strings.Repeat(",", MaxNameBytes), Pieces: []piece{{}}}}
	for range 50_000 {
		genuine.Marks = append(genuine.Marks, mark{Time: 1, Offset: 1})
	}
	encoded := newEncoder(Key{}).encode(genuine, nil)
	_, err := parseObject("a", encoded)
	must(t, err)

	small := newEncoder(Key{}).encode(header{Name: "a", Marks: []mark{{}}, Manifest: genuine.Manifest}, nil)
	for _, list := range []string{`"pieces":[`, `"marks":[`} {
		for _, entry := range []string{"{},", "null,", "0,"} {
			dense := withHeader(small, list, list+strings.Repeat(entry, 400_000))
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, err := parseObject("a", dense)
			runtime.ReadMemStats(&after)
			wantError(t, err, "too many entries")
			if allocated := after.TotalAlloc - before.TotalAlloc; allocated > uint64(len(dense)) {
				t.Errorf("%s%s…: %d bytes were allocated for a header of %d", list, entry, allocated, len(dense))
			}
		}
	}
}
