package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/offline"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

func directoryOf(node int) string { return raft.UUID{0: 0x10 + byte(node)}.String() }

// formatFor formats the directory of node 0 for the first n nodes, and returns how many voters it then has.
func formatFor(t *testing.T, file, dir string, n int) int {
	t.Helper()
	var voters []string
	for node := range n {
		voters = append(voters, fmt.Sprintf("%d@q-%[1]d:9093:%s", node, directoryOf(node)))
	}
	mustRun(t, "format", "-t", "new", "-c", file, "-I", strings.Join(voters, ","))
	var found offline.Verified
	_, stdout, _ := on(t, vfs.OS, "verify", dir, "-o", "json")
	if err := json.Unmarshal([]byte(stdout), &found); err != nil {
		t.Fatal(err)
	}
	return len(found.Logs[0].Voters)
}

func TestFormatReportsAnotherClustersDirectoryInTheTerminationLog(t *testing.T) {
	c := newContainer(t, nil)
	env := c.env("format", "-t", "another", "-c", c.config, "--standalone")
	c.end(env, Run(t.Context(), env), "CLUSTER_ID_MISMATCH", "belongs to cluster one-cluster")
	if meta, err := storage.ReadMeta(c.fs, c.data); err != nil || meta.ClusterID != "one-cluster" {
		t.Errorf("the directory now has %+v, %v", meta, err)
	}
}

func TestFormatOnlyDropsInitialVotersAndOnlyUntilAMemberHasRun(t *testing.T) {
	file, dir := memberFile(t)
	for _, step := range []struct{ asked, want int }{{5, 5}, {3, 3}, {5, 3}} {
		if got := formatFor(t, file, dir, step.asked); got != step.want {
			t.Errorf("a format for %d voters leaves %d, want %d", step.asked, got, step.want)
		}
	}
	member, err := storage.Open(vfs.OS, dir, storage.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := member.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(dir, storage.LockFile)); err != nil { // a copy may lack it
		t.Fatal(err)
	}
	if got := formatFor(t, file, dir, 1); got != 3 {
		t.Errorf("a used directory now has %d voters, want 3", got)
	}
}

func TestRestoreReplacesOnlyAnUnusedFormatWithItsOwnIDs(t *testing.T) {
	file, dir := memberFile(t)
	formatFor(t, file, dir, 3)
	refused(t, "CLUSTER_ID_MISMATCH", "restore", archive+"/plain", "-c", file, "-t", "other", "--directory-id", directoryOf(0))

	file, dir = memberFile(t)
	formatFor(t, file, dir, 3)
	for _, existed := range []bool{false, true} {
		var result backup.Result
		out := mustRun(t, "restore", archive+"/plain", "-c", file, "-t", "new", "--directory-id", directoryOf(0), "-o", "json")
		if err := json.Unmarshal([]byte(out), &result); err != nil || result.Offset == 0 || result.Existed != existed {
			t.Errorf("got %+v, %v; want records, and existed: %t", result, err, existed)
		}
	}
}
