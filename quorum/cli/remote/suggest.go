package remote

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/internal/shellquote"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
)

// target is how the command line has chosen its quorum. A command that a message suggests must repeat that, or it would fail, or
// reach another quorum that the environment names.
type target struct {
	program string
	args    []string
}

// targetOf must be called before flags are set from the environment. It leaves out kubectl's flags that hold credentials.
func targetOf(cmd *cobra.Command, bootstrapFlag string) target {
	t := target{program: cmd.Root().DisplayName()}
	flags := []string{bootstrapFlag, "topic", "command-config"}
	if byName := cmd.Annotations[program.IgnoresEnvironment] != ""; byName {
		t.args = []string{cmd.Flags().Arg(0)}
		flags = []string{"namespace", "context", "kubeconfig"}
	}
	for _, name := range flags {
		f := cmd.Flags().Lookup(name)
		if f == nil || !f.Changed {
			continue
		}
		values, err := cmd.Flags().GetStringSlice(name)
		if err != nil {
			values = []string{f.Value.String()}
		}
		t.args = append(t.args, "--"+name+"="+strings.Join(values, ","))
	}
	return t
}

// command returns the command line of a subcommand for the same quorum.
func (t target) command(subcommand string, args ...string) string {
	return strings.TrimSpace(t.program + " " + subcommand + " " + shellquote.Command("%s", slices.Concat(t.args, args)))
}

// deleteInSteps returns a pipeline that deletes the keys of a prefix without a transaction.
func (t target) deleteInSteps(prefix string) string {
	return t.command("list", "--keys-only", "--", prefix) + " | " + t.command("append", "--input", "keys")
}
