//go:build e2e && linux

package e2e

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/runner"
)

// block is an sh block of a page, with the text block that shows its output.
type block struct {
	section        string // the heading of the second level above it
	script, output string
}

var (
	fencedBlock    = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```\n")
	sectionHeading = regexp.MustCompile(`(?m)^## (.*)`)
	listIndent     = regexp.MustCompile(`(?m)^    `)
	// varying matches IDs and offsets.
	varying = regexp.MustCompile(`directory [\w-]{22}|offset \d+`)
)

// blocksOf returns the blocks of a page in docs, from a heading on if that is not empty.
func blocksOf(t *testing.T, name, from string) []block {
	t.Helper()
	content, err := os.ReadFile(filepath.Join("../../docs", name))
	if err != nil {
		t.Fatal(err)
	}
	page := listIndent.ReplaceAllString(string(content), "")
	start := strings.Index(page, from)
	if start < 0 {
		t.Fatalf("%s has no heading %q", name, from)
	}
	page = page[start:]
	var blocks []block
	for _, at := range fencedBlock.FindAllStringSubmatchIndex(page, -1) {
		headings := sectionHeading.FindAllStringSubmatch(page[:at[0]], -1)
		switch language, text := page[at[2]:at[3]], page[at[4]:at[5]]; language {
		case "sh":
			blocks = append(blocks, block{section: headings[len(headings)-1][1], script: text})
		case "text":
			blocks[len(blocks)-1].output += text
		case "ini": // see TestPageStandaloneUnit
		default:
			t.Fatalf("%s has a block that the test would not use:\n%s", name, text)
		}
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no commands", name)
	}
	return blocks
}

// terminal is a shell into which a test pastes commands. It keeps its variables, functions and background jobs.
type terminal struct {
	name  string
	dir   string // for its scripts and its log
	shell *runner.Process
	input io.Writer
}

// openTerminal starts a shell after the words of launcher. The shell has its own namespaces for mounts, the host name and
// processes, so its background jobs end with it.
func openTerminal(t *testing.T, name, home string, launcher ...string) *terminal {
	t.Helper()
	term := &terminal{name: name, dir: t.TempDir()}
	words := slices.Concat(launcher, strings.Fields("unshare --mount --uts --pid --fork --kill-child bash --norc -eo pipefail"))
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir = home
	cmd.Env = []string{"HOME=" + home, "PATH=" + filepath.Dir(binary) + ":" + os.Getenv("PATH"), "TMPDIR=" + term.dir}
	var err error
	if term.input, err = cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	term.shell = runner.Start(t, filepath.Join(term.dir, name+".log"), cmd)
	return term
}

// close ends the shell, and with it all its jobs.
func (term *terminal) close(t *testing.T) {
	t.Helper()
	if _, err := io.WriteString(term.input, "exit\n"); err != nil {
		t.Fatal(err)
	}
	<-term.shell.Done
}

// paste runs a script, and returns its output. The test fails if one of its commands does.
func (term *terminal) paste(t *testing.T, script string) string {
	t.Helper()
	const done = "--- the script has ended\n"
	file := filepath.Join(term.dir, "script")
	if err := os.WriteFile(file, []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	before := len(term.shell.Text())
	if _, err := fmt.Fprintf(term.input, ". %q </dev/null\nprintf -- %q\n", file, done); err != nil {
		t.Fatal(err)
	}
	for deadline := time.After(2 * time.Minute); ; {
		output, _, ended := strings.Cut(term.shell.Text()[before:], done)
		if ended {
			t.Logf("on %s:\n%s--\n%.1000s", term.name, script, output)
			return output
		}
		select {
		case <-term.shell.Done:
			t.Fatalf("on %s, a command has failed:\n%s--\n%s", term.name, script, term.shell.Text()[before:])
		case <-deadline:
			t.Fatalf("on %s, the commands do not end:\n%s--\n%s", term.name, script, output)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// follow pastes a block, and expects each line that the page shows among its output.
func (term *terminal) follow(t *testing.T, b block) string {
	t.Helper()
	output := term.paste(t, b.script)
	stable := varying.ReplaceAllString("\n"+output, "#")
	for line := range strings.Lines(b.output) {
		if !strings.Contains(stable, "\n"+varying.ReplaceAllString(line, "#")) {
			t.Fatalf("on %s, the output lacks the line %q:\n%s", term.name, line, output)
		}
	}
	return output
}
