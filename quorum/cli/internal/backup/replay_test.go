package backup

import (
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// The objects in this file have correct checksums, as if a faulty writer had stored them.

func TestARestoreRefusesInvalidContent(t *testing.T) {
	first, corrupt := dataBatch(0, 1, "a"), dataBatch(0, 1, "a")
	corrupt[len(corrupt)-1] ^= 1
	for name, c := range map[string]struct {
		chain forged
		want  string
	}{
		"a repeated batch":       {forged{batches: [][]byte{first, first}}, "has offsets 0 to 0"},
		"a falling epoch":        {forged{batches: [][]byte{dataBatch(0, 2, "a"), dataBatch(1, 1, "b")}}, "has offsets 1 to 1 of epoch 1"},
		"a batch beyond the end": {forged{batches: [][]byte{first, dataBatch(1, 1, "b", "c")}}, "has offsets 1 to 2"},
		"a corrupt snapshot":     {forged{snapshot: corrupt}, "ends an invalid snapshot"},
		"a truncated snapshot":   {forged{snapshot: first[:len(first)-1]}, "ends an invalid snapshot"},
	} {
		t.Run(name, func(t *testing.T) {
			withStore(t, func(w *world) { w.refused(Request{}, w.forge(c.chain).path(), c.want) })
		})
	}
}

func TestARestoreRefusesAnInvalidHeader(t *testing.T) {
	const version, origin = `"format":1`, `"origin":"a"`
	long := `"` + strings.Repeat("x", MaxNameBytes+1) + `"`
	for name, edit := range map[string][2]string{
		"no format":                 {version, `"format":0`},
		"a long key ID":             {version, version + `,"key":` + long},
		"no origin":                 {origin, `"origin":""`},
		"a long origin":             {origin, `"origin":` + long},
		"a negative offset":         {origin, origin + `,"snapshotOffset":-1`},
		"a negative epoch":          {origin, origin + `,"snapshotEpoch":-1`},
		"a negative count":          {origin, origin + `,"snapshotPieces":-1`},
		"too few pieces":            {origin, origin + `,"snapshotOffset":1,"snapshotPieces":2`},
		"a snapshot without pieces": {origin, origin + `,"snapshotOffset":1`},
	} {
		t.Run(name, func(t *testing.T) {
			withStore(t, func(w *world) {
				w.editHeader(w.forge(forged{}).logName(0), edit[0], edit[1])
				w.refused(Request{}, "has no valid header")
			})
		})
	}
}

func TestARestoreDoesNotDecodeAnOversizedHeader(t *testing.T) {
	withStore(t, func(w *world) {
		w.editHeader(w.forge(forged{}).path()+"/"+baseName(0), "{", "{"+strings.Repeat(" ", maxHeaderBytes))
		w.refused(Request{}, "has no header of at most")
	})
}

func TestAManifestThatIsReplacedAfterTheListingIsDamage(t *testing.T) {
	withStore(t, func(w *world) {
		name, catalog := w.forge(forged{}).logName(0), w.catalog()
		w.putObject(header{Name: name}, nil)
		wantError(w, catalog.Verify(w.Context(), catalog.chains[0], nil, vfs.NewMem(), "/check", nil), "is not a manifest")
	})
}

func TestTwoLogObjectsWithOneNumberAreDamage(t *testing.T) {
	withStore(t, func(w *world) {
		c := w.forge(forged{age: time.Hour})
		w.extend(c, 1, time.Second)
		w.extend(c, 1, time.Minute)
		w.refused(Request{}, "exists twice")
		if damage := w.chains()[0].Damage; !strings.Contains(damage, "exists twice") {
			w.Errorf("the listing shows the damage %q", damage)
		}
	})
}
