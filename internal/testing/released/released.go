// Package released compares the names that users rely on with golden files. A name that is missing from the code fails the
// test, and so does one that is missing from the file. Every new public name therefore shows in a diff, and a release needs no
// step to record it.
package released

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Check compares the current names with the lines of a file. With update, it adds the new names to the file. It never removes a
// line: delete one by hand, once the previous release has announced that its name goes.
func Check(t testing.TB, file string, current []string, update bool) {
	t.Helper()
	recorded := map[string]bool{}
	for _, name := range Read(t, file) {
		recorded[name] = true
	}
	for _, name := range slices.Sorted(maps.Keys(recorded)) {
		if !slices.Contains(current, name) {
			t.Errorf("%s records a name that is gone or has changed; keep its old form too: %s", file, name)
		}
	}
	for _, name := range current {
		if !recorded[name] && !update {
			t.Errorf("%s does not record a new name; run this package's tests with -run %s -update: %s", file, t.Name(), name)
		}
		recorded[name] = true
	}
	if !update {
		return
	}
	lines := strings.Join(slices.Sorted(maps.Keys(recorded)), "\n") + "\n"
	if err := os.WriteFile(file, []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
}

// CheckCommands is Check for the commands below root, with their aliases and flags.
func CheckCommands(t testing.TB, file string, root *cobra.Command, update bool) {
	t.Helper()
	current := commands(root)
	for _, line := range Read(t, file) {
		if accepts(root, line) {
			current = append(current, line)
		}
	}
	Check(t, file, current, update)
}

// Read returns the names in a file.
func Read(t testing.TB, file string) (names []string) {
	t.Helper()
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(raw)) {
		names = append(names, strings.TrimSuffix(line, "\n"))
	}
	return names
}

// accepts reports whether a command takes the flag of that line. A renamed flag is not listed under its old name.
func accepts(root *cobra.Command, line string) bool {
	words := strings.Fields(line)
	name, isFlag := strings.CutPrefix(words[len(words)-1], "--")
	if !isFlag {
		return false
	}
	cmd, rest, err := root.Find(words[1 : len(words)-1])
	return err == nil && len(rest) == 0 && cmd.Flags().Lookup(name) != nil
}

func commands(root *cobra.Command) (names []string) {
	for _, cmd := range root.Commands() {
		if cmd.HasSubCommands() {
			names = append(names, commands(cmd)...)
			continue
		}
		path := strings.TrimPrefix(cmd.CommandPath(), cmd.Root().CommandPath()+" ")
		names = append(names, "command "+path)
		for _, alias := range cmd.Aliases {
			names = append(names, "command "+path+" or "+alias)
		}
		cmd.InitDefaultHelpFlag() // also merges the inherited flags
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			names = append(names, "flag "+path+" --"+f.Name)
			if f.Shorthand != "" {
				names = append(names, "flag "+path+" -"+f.Shorthand)
			}
		})
	}
	return names
}
