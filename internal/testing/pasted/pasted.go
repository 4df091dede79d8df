// Package pasted runs a command from a message in a real shell, as a user who pastes it would, but against
// stubs that only record their arguments.
package pasted

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Hostile are names that a shell would interpret. The commands in them only create a file in the working
// directory, which Run notices.
var Hostile = []string{
	"a;>PASTED;b",
	"r&d",
	"two words",
	"$(>PASTED)",
	"`>PASTED`",
	"it's';>PASTED;'",
	`a\';>PASTED;\'"`,
	"a\n>PASTED\n'\x1b[2J\u202e",
}

// stubs print each call as its arguments, each ended by a NUL, and then a record separator.
const stubs = `PATH=
kubectl() { printf '%s\0' kubectl "$@"; printf '\036'; }
quorum() { printf '%s\0' quorum "$@"; printf '\036'; }
`

// Run runs command with bash in an empty directory, and returns the calls of kubectl and quorum, each with
// the program's name first. The test fails if the command does anything else.
func Run(t *testing.T, command string) [][]string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "bash", "--norc", "-ec", stubs+command) //nolint:gosec // running the command is the purpose
	cmd.Dir = t.TempDir()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil || stderr.Len() > 0 {
		t.Fatalf("the pasted command %q failed: %v\n%s", command, err, stderr.String())
	}
	if created, err := os.ReadDir(cmd.Dir); err != nil || len(created) > 0 {
		t.Fatalf("the pasted command %q created %v (%v), want nothing", command, created, err)
	}
	var calls [][]string
	for call := range strings.SplitSeq(string(out), "\x00\x1e") {
		if call != "" {
			calls = append(calls, strings.Split(call, "\x00"))
		}
	}
	return calls
}
