package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// docs/go.md shows startQuorum, its use, and printLog.

// startQuorum starts an empty quorum that ends with the test, and returns its bootstrap addresses.
func startQuorum(t *testing.T) []string {
	t.Helper()
	cmd := exec.Command("quorum", "dev", "--voters", "1", "--observers", "0", "--dir", t.TempDir(), "-o", "json")
	cmd.Stderr = t.Output()
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	var addresses struct{ Client []string }
	if err := json.NewDecoder(stdout).Decode(&addresses); err != nil { // they are printed once there is a leader
		t.Fatalf("start quorum dev: %v", err)
	}
	return addresses.Client
}

func TestAServiceCanStartAQuorumForItsTests(t *testing.T) {
	putQuorumOnPath(t)
	c := client.Client{Bootstrap: startQuorum(t)}
	table, err := c.OpenTable(t.Context(), nil, client.TableOptions{Prefix: "flags/"})
	if err != nil {
		t.Fatal(err)
	}
	defer table.Close()
	if _, err := table.Put(t.Context(), "flags/checkout", []byte("on")); err != nil {
		t.Fatal(err)
	}
	if e, _ := table.Get("flags/checkout"); string(e.Value) != "on" {
		t.Errorf("the flag is %q, want on", e.Value)
	}
}

func printLog(ctx context.Context, c *client.Client, out io.Writer) error {
	records, err := c.OpenLog(nil, client.FromEarliest)
	if err != nil {
		return err
	}
	defer records.Close()

	if _, err := records.Append(ctx, []byte("flags/checkout"), []byte("on")); err != nil {
		return err
	}
	for record, err := range records.Records(ctx, client.ReadOptions{}) { // up to the end, unless you set Follow
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "%s=%s\n", record.Key, record.Value)
	}
	return nil
}

func TestTheManualsLogAppendsAndReads(t *testing.T) {
	putQuorumOnPath(t)
	var out strings.Builder
	err := printLog(t.Context(), &client.Client{Bootstrap: startQuorum(t)}, &out)
	if want := "flags/checkout=on\n"; err != nil || out.String() != want {
		t.Errorf("got %q and %v, want %q", out.String(), err, want)
	}
}

// putQuorumOnPath lets the test binary stand in for an installed quorum.
func putQuorumOnPath(t *testing.T) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.Symlink(self, filepath.Join(dir, "quorum")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	t.Setenv(asQuorum, "1")
}
