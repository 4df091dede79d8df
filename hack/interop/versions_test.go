//go:build interop

package interop

import (
	"flag"
	"fmt"
	"syscall"
	"testing"
	"time"
)

var versions = flag.Bool("versions", false, "run the tests with old versions of the clients")

func needVersions(t *testing.T) []clientVersion {
	t.Helper()
	if !*versions {
		t.Skip("it installs and builds old clients: run make interop-versions")
	}
	return installVersions(t)
}

// Each client version reads where docs/kafka-compatibility.md says, while observers come and go.
func TestVersionsReadAtTheDocumentedMembers(t *testing.T) {
	all := needVersions(t)
	t.Parallel()
	a := startAudience(t, all)
	redirected := 0
	for _, v := range all {
		if v.redirected {
			redirected++
		}
	}
	first, second := a.newObserver(1000), a.newObserver(1001)
	for _, step := range []struct {
		name     string
		do       func()
		observer *member // that runs afterwards
	}{
		{"add an observer", func() { a.start(first) }, first},
		{"hand off", func() { dev{controller: a.controllers()}.handOff(t) }, first},
		{"stop it", func() { first.process.Send(syscall.SIGTERM) }, nil},
		{"add another", func() { a.start(second) }, second},
		{"kill it", func() { second.process.Kill() }, nil},
	} {
		step.do()
		want := placement{atVoters: len(all)}
		if step.observer != nil {
			want = placement{atVoters: len(all) - redirected, atObserver: redirected}
		}
		time.Sleep(10 * time.Second) // a member counts a reader for six seconds after it has left
		until(t, 2*time.Minute, time.Second, func() string {
			if got := (placement{countReaders(a.voters...), countReaders(step.observer)}); got != want {
				return fmt.Sprintf("the readers to be %+v after the step %q, not %+v", want, step.name, got)
			}
			return ""
		})
		if behind := a.await(a.written.last(), time.Minute); behind != nil {
			t.Fatalf("after the step %q, %s gets no records. Its log ends:\n%s", step.name, behind[0].name, behind[0].lastLines())
		}
	}
	a.checkOrder()
}

type placement struct{ atVoters, atObserver int }

func countReaders(members ...*member) (n int) {
	for _, m := range members {
		if m == nil {
			continue
		}
		if s, err := m.status(); err == nil && s.Readers != nil {
			n += int(*s.Readers)
		}
	}
	return n
}
