package cli

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// openTerminal returns a pseudo-terminal with input that is already typed, and a function that closes it and returns what it has shown.
func openTerminal(t *testing.T, typed string) (terminal *os.File, shown func() string) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		need.Missing(t, "no pseudo-terminals: %v", err)
	}
	t.Cleanup(func() { _ = master.Close() })
	number, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err == nil {
		terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err == nil {
		_, err = master.WriteString(typed)
	}
	if err != nil {
		t.Fatal(err)
	}
	return terminal, func() string {
		_ = terminal.Close()
		text, _ := io.ReadAll(master) // it ends with EIO
		return string(text)
	}
}

// No command has to remember to escape its output.
func TestControlCharactersReachOnlyAPipeOnStandardOutput(t *testing.T) {
	const name, escaped = "a\x1b[2J\u009b\u202e", `a\u001b[2J\u009b\u202e`
	dir := filepath.Join(t.TempDir(), name)
	config := filepath.Join(t.TempDir(), "quorum.properties")
	properties := "node.id=0\nlisteners=CONTROLLER://127.0.0.1:1\ncontroller.quorum.bootstrap.servers=127.0.0.1:1\nlog.dirs=" + filepath.Dir(dir) + "/" + escaped
	if err := os.WriteFile(config, []byte(properties), 0o600); err != nil {
		t.Fatal(err)
	}
	if format := process(t, "format", "--config", config, "--cluster-id", "CLU5TERidAAAAAAAAAAAAA", "--standalone"); format.Run() != nil {
		t.Fatalf("format: %s", format.Stderr)
	}
	inPipe := map[string]string{"standard output": name, "standard error": escaped}
	for stream, arg := range map[string]string{"standard output": dir, "standard error": dir + "/missing"} {
		terminal, shown := openTerminal(t, "")
		cmd := process(t, "verify", arg)
		cmd.Stdout, cmd.Stderr = terminal, terminal
		_ = cmd.Run()
		if got := shown(); !strings.Contains(got, escaped) || strings.ContainsAny(got, "\x1b\u009b\u202e") {
			t.Errorf("%s on a terminal: %q", stream, got)
		}
		cmd = process(t, "verify", arg)
		cmd.Stderr = nil
		if got, _ := cmd.CombinedOutput(); !strings.Contains(string(got), inPipe[stream]) {
			t.Errorf("%s in a pipe: %q", stream, got)
		}
	}
}
