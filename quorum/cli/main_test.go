package cli

import (
	"bufio"
	"bytes"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
)

// asQuorum makes the test binary act as the quorum binary.
const asQuorum = "QUORUM_TEST_IS_QUORUM"

func TestMain(m *testing.M) {
	if os.Getenv(asQuorum) != "" {
		os.Exit(Main())
	}
	os.Exit(m.Run())
}

// process starts quorum as a process of its own.
func process(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], args...)
	cmd.Env = append(os.Environ(), asQuorum+"=1", "TMPDIR="+t.TempDir())
	cmd.Stderr = new(bytes.Buffer)
	return cmd
}

// ends waits for a process's exit code.
func ends(t *testing.T, cmd *exec.Cmd) int {
	t.Helper()
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	select {
	case err := <-done:
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			return exit.ExitCode()
		}
		if err != nil {
			t.Fatal(err)
		}
		return 0
	case <-time.After(20 * time.Second):
		t.Fatalf("%s still runs after 20 s; standard error: %s", strings.Join(cmd.Args[1:], " "), cmd.Stderr)
		return 0
	}
}

// quorum dev removes its temporary files however it is stopped. A closed terminal sends SIGHUP.
func TestDevCleansUp(t *testing.T) {
	for _, sig := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM} {
		t.Run(sig.String(), func(t *testing.T) {
			if signal.Ignored(sig) {
				t.Skipf("%s is ignored here, as nohup and a shell's & have it, and children inherit that", sig)
			}
			cmd := process(t, "dev", "--voters", "1", "--observers", "0")
			stdout, err := cmd.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			if _, err := bufio.NewReader(stdout).ReadString('\n'); err != nil {
				t.Fatalf("%v; standard error: %s", err, cmd.Stderr)
			}
			stdout.Close() // as in `quorum dev | head -1`, the last output has no reader
			if err := cmd.Process.Signal(sig); err != nil {
				t.Fatal(err)
			}
			if code := ends(t, cmd); code != 0 || !strings.Contains(cmd.Stderr.(*bytes.Buffer).String(), "signal="+sig.String()) {
				t.Errorf("exit code %d, want 0 and the signal in the log: %s", code, cmd.Stderr)
			}
			tmp := strings.TrimPrefix(cmd.Env[len(cmd.Env)-1], "TMPDIR=")
			if left, err := filepath.Glob(filepath.Join(tmp, "*")); err != nil || len(left) > 0 {
				t.Errorf("left %v, %v", left, err)
			}
		})
	}
}

// An interrupt ends a command whatever it is blocked on. Here it waits for the rest of a file.
func TestInterruptEndsAStuckCommand(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	cmd := process(t, "format", "--config", "-", "-t", "c", "-s")
	cmd.Stdin = r
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(bytes.Repeat([]byte("#"), 100_000)); err != nil { // more than a pipe holds, so the command is reading when this returns
		t.Fatal(err)
	}
	if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if code := ends(t, cmd); code != 130 || cmd.Stderr.(*bytes.Buffer).String() != "quorum: interrupted\n" {
		t.Errorf("exit code %d: %s", code, cmd.Stderr)
	}
}

// A script can distinguish a usage error from an unreachable quorum.
func TestExitCodes(t *testing.T) {
	closed := closedAddress(t)
	for line, want := range map[string]int{
		"version":                          0,
		"--help":                           0,
		"fromat":                           program.BadUsage,
		"append key":                       program.BadUsage,
		"append key value":                 program.BadUsage, // no --bootstrap-server
		"append --timeout 0s":              program.BadUsage,
		"read --from x":                    program.BadUsage,
		"read --nope":                      program.BadUsage,
		"format":                           program.BadUsage,
		"run":                              program.BadUsage,
		"dev --voters 0":                   program.BadUsage,
		"dump":                             program.BadUsage,
		"voter add":                        program.BadUsage,
		"handoff --to -1":                  program.BadUsage,
		"append k v --bootstrap " + closed: 1,
		"dump /none":                       1,
		"run --config /none":               1,
	} {
		env, _, stderr := world(t, strings.Fields(line)...)
		if code := Run(t.Context(), env); code != want {
			t.Errorf("quorum %s: code %d, want %d: %s", line, code, want, stderr)
		}
	}
}
