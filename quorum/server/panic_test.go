package server

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// PR-33: a panic in any goroutine ends the member's process, so a dead loop never sits behind an open
// port. The member runs in a child process, on a disk that panics.
func TestPanicEndsTheProcess(t *testing.T) {
	const variable = "QUORUM_TEST_PANIC"
	if where := os.Getenv(variable); where != "" {
		panics(t, where)
		return
	}
	for _, where := range []string{".log write", ".log sync", "quorum-state.tmp write"} {
		t.Run(where, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
			defer cancel()
			member := exec.CommandContext(ctx, os.Args[0], "-test.run=^TestPanicEndsTheProcess$", "-test.timeout=50s")
			member.Env = append(os.Environ(), variable+"="+where, "TMPDIR="+t.TempDir()) // the child cannot clean up
			var said bytes.Buffer
			member.Stdout, member.Stderr = &said, &said
			err := member.Run()
			exit, ok := errors.AsType[*exec.ExitError](err)
			if !ok || exit.ExitCode() != 2 || !strings.Contains(said.String(), "panic: the disk of a test") {
				t.Errorf("ended with %v:\n%s", err, said.String())
			}
		})
	}
}

// panics runs a member until an append or a vote makes its disk panic.
func panics(t *testing.T, where string) {
	name, op, _ := strings.Cut(where, " ")
	var armed atomic.Bool
	c := newSocketCluster(t, 1, 0)
	m := c.leader()
	c.killMember(m)
	m.Disk = vfs.WithFaults(vfs.OS, func(call vfs.Call) error {
		if armed.Load() && strings.HasSuffix(call.Path, name) && (op == "write") == (call.Op == vfs.OpWrite) && (op == "sync") == (call.Op == vfs.OpSync) {
			panic("the disk of a test")
		}
		return nil
	})
	armed.Store(strings.HasPrefix(name, "quorum-state"))
	c.start(m)
	c.leader()
	armed.Store(true)
	_, _ = c.produceRaw(m, build(t, -1, -1, -1, 1), -1)
	t.Errorf("still running after a panic at %s", where)
}
