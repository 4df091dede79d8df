//go:build e2e

package e2e

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/internal/testing/runner"
)

var released = flag.String("released", "47ad2c2", "commit of the first release, which later ones must be able to follow and to go back to")

// A quorum of release 0.1.0 is rolled to this version under load, and a group starts to consume. Then
// each member in turn goes back to 0.1.0, takes snapshots without group records, and is upgraded
// again. No member exits, and the group skips nothing and rereads nothing that it has committed.
func TestRollFromTheFirstRelease(t *testing.T) {
	old := need.Release(t.Context(), t, *released, "quorum")
	q := startOn(t, 3, func(p *process) { p.program = old }, "metadata.log.max.record.bytes.between.snapshots=30000")
	q.settled()
	l := begin(t, q.bootstrap(), 2)
	roll := func(p *process, program string) {
		t.Helper()
		p.terminate()
		p.program = program
		p.start()
		q.settled()
		l.run(*steady)
	}
	for _, p := range q.members {
		roll(p, "")
	}
	r := readAlong(t, q.bootstrap(), 2, 2)
	caughtUp := func(when string) {
		t.Helper()
		before := l.Count()
		q.await("the group "+when, func() bool {
			r.mu.Lock()
			defer r.mu.Unlock()
			return r.next[0]+r.next[1] >= before || t.Failed()
		})
	}
	caughtUp("after the roll")
	for _, p := range q.members {
		roll(p, old)
		if s := p.status(); s == nil || s.Snapshot == nil {
			t.Errorf("member %d made no snapshot: nothing was forgotten", p.id)
		}
		roll(p, "")
		caughtUp("after a member went back and came again")
	}
	r.end()
	l.end()
	t.Logf("e2e: %d records over 9 restarts with another release, committed up to %d, %d came twice before their commit was acknowledged", l.Count(), r.committed, r.again)
}

// The operator passes the access file in two ways (controllers/resources/secret.go). Release 0.1.0
// ignores the variable and runs without TLS. Where TLS is required the operator adds a flag, which
// makes 0.1.0 refuse to start.
func TestTheFirstReleaseIsToldOfAnAccessFile(t *testing.T) {
	old, dir := need.Release(t.Context(), t, *released, "quorum"), t.TempDir()
	file := filepath.Join(dir, "member-0", "access.properties")
	q := startOn(t, 1, func(p *process) {
		command(t, "certificate", dir, "--cluster-id", "E2E-TESTiEaAAAAAAAAAAA", "--node-id", "0", "--host", p.address)
		p.env = "QUORUM_ACCESS_FILE=" + file
	})
	p, s := q.settled()
	if s.Access == nil || s.Access.Step != "tls" {
		t.Fatalf("this release says %+v of its files, want the step tls", s.Access)
	}
	p.terminate()

	p.program = old
	p.start()
	if _, s := q.settled(); s.Access != nil {
		t.Fatalf("with the variable the first release says %+v of its files, want nothing", s.Access)
	}
	command(t, "append", "in", "plain", "--bootstrap-server", p.client(), "--timeout", "1m")
	p.terminate()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	run := exec.CommandContext(ctx, old, "run", "--config", p.config(), "--access-file", file)
	run.Env = append(os.Environ(), p.env)
	if out, err := run.CombinedOutput(); run.ProcessState.ExitCode() <= 0 || !strings.Contains(string(out), "unknown flag: --access-file") {
		t.Errorf("with the flag the first release ended with %v, want it to refuse the flag:\n%s", err, out)
	}
}

// Members turn away a client that names another cluster ID in ApiVersions 5, and a restore changes
// that ID. Release 0.9.0 is the last one from before this check.
func TestReleasedClientFollowsARestore(t *testing.T) {
	old := need.Release(t.Context(), t, "deffcaee", "quorum")
	q := start(t, 1)
	p, _ := q.settled()
	server := "--bootstrap-server=" + p.client()
	watch := runner.Start(t, filepath.Join(t.TempDir(), "watch.log"), exec.Command(old, "watch", server))
	putAndWatch := func(value string) {
		t.Helper()
		if out, err := exec.Command(old, "put", "key", value, server).CombinedOutput(); err != nil {
			t.Fatalf("put %s: %v\n%s", value, err, out)
		}
		watch.Says(t, "key\t"+value)
	}
	putAndWatch("before")

	backup := t.TempDir()
	command(t, "backup", "run", backup, "--once", "--bootstrap-controller", p.controller())
	p.kill()
	if err := os.RemoveAll(p.data()); err != nil {
		t.Fatal(err)
	}
	command(t, "restore", backup, "--config", p.config())
	p.start()
	q.settled()

	putAndWatch("after")
}
