package cli

import (
	"encoding/json"
	"path/filepath"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/offline"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// Two of three disks are left, and one of them knows of committed records that neither has. They
// cannot elect a leader.
func TestRecoverNamesWhatALogLacks(t *testing.T) {
	dir, _ := stopped(t, 5)
	d, err := storage.Open(vfs.OS, filepath.Join(dir, "0"), storage.Options{NodeID: raft.None})
	if err != nil {
		t.Fatal(err)
	}
	err = d.WriteLacks(raft.OffsetAndEpoch{Offset: 1000, Epoch: 1000})
	if d.Abandon(); err != nil {
		t.Fatal(err)
	}
	var v offline.Verdict
	if err := json.Unmarshal([]byte(mustRun(t, "recover", filepath.Join(dir, "0"), filepath.Join(dir, "1"), "-o", "json")), &v); err != nil {
		t.Fatal(err)
	}
	if want := 1000 - v.Kept.End; v.AtLeast != want {
		t.Errorf("verdict %+v, want at least %d offsets lost", v, want)
	}
}
