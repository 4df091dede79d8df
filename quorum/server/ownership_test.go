package server

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

func TestPanicInTheLoopEndsTheProcessAlthoughTheCallerRecovers(t *testing.T) {
	const inChild, why = "TEST_PANIC_IN_LOOP", "a planted bug"
	if os.Getenv(inChild) != "" {
		// Without runLoop, this goroutine is certain to run the event itself.
		p := newProcess(Options{FS: vfs.OS, Config: &config.Config{}})
		p.idle <- &ownedLoop{Loop: &Loop{server: p.server}, due: raft.Never}
		defer func() { fmt.Fprintln(os.Stderr, "the caller recovered:", recover()) }() // as net/http does
		if err := p.Post(func(*Loop) { panic(why) }); err != nil {
			t.Fatal(err)
		}
		return
	}

	binary, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	child := exec.CommandContext(t.Context(), binary, "-test.run=^"+t.Name()+"$", "-test.timeout=1m")
	child.Env = append(os.Environ(), inChild+"=1", "GOTRACEBACK=single")
	out, err := child.CombinedOutput()
	if code := child.ProcessState.ExitCode(); code != 2 {
		t.Fatalf("the process ended with code %d (%v), want 2, that of a panic:\n%s", code, err, out)
	}
	for _, want := range []string{"panic: " + why, "(*process).round"} { // the reason and the stack
		if !strings.Contains(string(out), want) {
			t.Errorf("the process did not say %q:\n%s", want, out)
		}
	}
}
