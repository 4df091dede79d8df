package cli

import (
	"flag"
	"os"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
)

var update = flag.Bool("update", false, "rewrite docs/cli.md, and add new names to testdata/commands.txt")

// TestReference checks that docs/cli.md matches the commands.
func TestReference(t *testing.T) {
	const file = "../../docs/cli.md"
	want := Markdown()
	if *update {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("%s is not what the commands say: run make generate", file)
	}
}

func TestHelpListsEveryCommandUnderATask(t *testing.T) {
	for _, cmd := range newRoot(&Env{}).Commands() {
		if cmd.Name() != "version" && cmd.GroupID == "" {
			t.Errorf("quorum %s is in no group: add it to one in newRoot", cmd.Name())
		}
	}
}

func TestHelpFitsANarrowTerminal(t *testing.T) {
	for cmd := range program.Leaves(newRoot(&Env{})) {
		text := program.Wrap(cmd.Long, 60)
		for line := range strings.Lines(text) {
			if line = strings.TrimSpace(line); utf8.RuneCountInString(line) > 60 && strings.Contains(line, " ") {
				t.Errorf("%s: %q is longer than 60", cmd.CommandPath(), line)
			}
		}
		if strings.Join(strings.Fields(text), " ") != strings.Join(strings.Fields(cmd.Long), " ") {
			t.Errorf("%s: the text has changed", cmd.CommandPath())
		}
	}
}
