//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ST-21: a frozen process keeps its directory locked. A second process is refused and changes nothing,
// and the first continues afterwards. When it is killed, the lock is released without any cleanup.
func TestFrozenProcessHoldsItsDirectory(t *testing.T) {
	q := start(t, 1, "lock.timeout.ms=200")
	p := q.members[0]
	_, before := q.settled()
	client := dial(t, q.bootstrap())
	write := func() {
		t.Helper()
		if err := client.ProduceSync(t.Context(), &kgo.Record{Key: []byte("k"), Value: []byte("v")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	write()

	p.send(syscall.SIGSTOP)
	q.await("all its threads to have stopped", func() bool {
		threads, _ := filepath.Glob(p.proc("task/*/stat"))
		return len(threads) > 0 && !slices.ContainsFunc(threads, func(name string) bool {
			stat, err := os.ReadFile(name)
			return err != nil || !strings.Contains(string(stat), ") T ")
		})
	})
	held := contents(t, p.data())
	text, err := os.ReadFile(p.config())
	if err != nil {
		t.Fatal(err)
	}
	second := q.member(1) // a second address, so that the lock stops the process and not a port in use
	q.members = q.members[:1]
	config := filepath.Join(q.root, "second.properties")
	if err := os.WriteFile(config, []byte(strings.ReplaceAll(string(text), p.address, second.address)), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, binary, "run", "--config", config, "--log-level", "error").CombinedOutput()
	want := fmt.Sprintf("quorum: DIR_LOCKED: %s is held by another process; waited 200ms for it\n", filepath.Join(p.data(), ".lock"))
	if err == nil || string(out) != want {
		t.Errorf("a second process: %v, %q, want an exit code and %q", err, out, want)
	}
	now := contents(t, p.data())
	for file, was := range held {
		if now[file] != was {
			t.Errorf("%s has changed", file)
		}
	}
	if len(now) != len(held) {
		t.Errorf("%d files before, %d after", len(held), len(now))
	}

	p.send(syscall.SIGCONT)
	write()
	if _, after := q.settled(); after.Epoch != before.Epoch {
		t.Errorf("epoch %d before, %d after", before.Epoch, after.Epoch)
	}
	p.kill()
	p.start()
	q.settled()
	write()
}

// contents are the files below a directory.
func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		all[path] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}
