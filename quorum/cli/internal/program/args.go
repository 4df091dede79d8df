package program

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// negative matches a negative number, which looks like a flag. No flag starts with a digit.
var negative = regexp.MustCompile(`^-\.?[0-9]`).MatchString

// numbersAreValues keeps a negative number, as in `quorum append offset -5`, from being parsed as a
// flag. If there is one, it reorders the arguments: first the flags, then "--", then the values.
func numbersAreValues(root *cobra.Command, args []string) []string {
	cmd, rest, err := root.Find(args)
	if err != nil || !takesValues(cmd) {
		return args
	}
	flags := []string{cmd.Name()}
	values := []string{"--"}
	found := false
	for i := 0; i < len(rest); i++ {
		a := rest[i]
		switch {
		case a == "--":
			values = append(values, rest[i+1:]...)
			i = len(rest)
		case negative(a), a == "-", !strings.HasPrefix(a, "-"):
			found = found || negative(a)
			values = append(values, a)
		default:
			flags = append(flags, a)
			if takesNext(cmd.Flags(), a) && i+1 < len(rest) {
				i++
				flags = append(flags, rest[i])
			}
		}
	}
	if !found {
		return args
	}
	return append(flags, values...)
}

// TakesValues is the annotation of a command whose arguments are keys and values, which may start with a dash.
const TakesValues = "takes keys and values"

func takesValues(cmd *cobra.Command) bool { return cmd.Annotations[TakesValues] != "" }

// Annotate sets an annotation of a command, and returns the command.
func Annotate(cmd *cobra.Command, annotation string) *cobra.Command {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[annotation] = "true"
	return cmd
}

// takesNext reports whether the argument after a flag is its value.
func takesNext(flags *pflag.FlagSet, a string) bool {
	if name, long := strings.CutPrefix(a, "--"); long {
		f := flags.Lookup(name) // nil for --name=value, which already has its value
		return f != nil && f.NoOptDefVal == ""
	}
	// Short flags can be combined, as in -fo. The first one that takes a value uses the rest of the
	// argument, or the next argument if nothing is left.
	for i := 1; i < len(a); i++ {
		if f := flags.ShorthandLookup(a[i : i+1]); f != nil && f.NoOptDefVal == "" {
			return i+1 == len(a)
		}
	}
	return false
}

// FlagError adds advice to an error about a flag. It is for cobra's SetFlagErrorFunc.
func FlagError(cmd *cobra.Command, err error) error {
	if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 {
		return cobra.NoArgs(cmd, args) // report the unknown subcommand instead of its flag
	}
	if takesValues(cmd) && strings.HasSuffix(err.Error(), "unknown flag: --prefix") {
		return fmt.Errorf("%w (list and watch take a PREFIX as their argument)", err)
	}
	if takesValues(cmd) {
		return fmt.Errorf("%w (see %s --help; put values that start with a dash at the end, after --)", err, cmd.CommandPath())
	}
	return fmt.Errorf("%w (see %s --help)", err, cmd.CommandPath())
}

// WhenSuggested is the annotation with a sentence for users who have typed a name in the command's SuggestFor.
const WhenSuggested = "when suggested"

// withSuggestion adds to the error about an unknown subcommand which one the user may have meant.
func withSuggestion(cmd *cobra.Command, err error) error {
	args := cmd.Flags().Args()
	if len(args) == 0 || args[0] == "" {
		return err
	}
	names := cmd.SuggestionsFor(args[0])
	if len(names) == 0 {
		return withSubcommands(cmd, err)
	}
	err = fmt.Errorf("%w; did you mean %s?", err, strings.Join(names, " or "))
	for _, sub := range cmd.Commands() {
		if advice := sub.Annotations[WhenSuggested]; advice != "" && slices.Contains(sub.SuggestFor, args[0]) {
			err = fmt.Errorf("%w %s", err, advice)
		}
	}
	return err
}

// withSubcommands names the few subcommands of a command such as describe. The root has too many for one line.
func withSubcommands(cmd *cobra.Command, err error) error {
	if !cmd.HasParent() || !cmd.HasAvailableSubCommands() {
		return err
	}
	var names []string
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			names = append(names, sub.Name())
		}
	}
	return fmt.Errorf("%w; first give a subcommand: %s", err, strings.Join(names, " or "))
}

// OneArg requires exactly one argument.
func OneArg(what string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) != 1 {
			return fmt.Errorf("%d arguments: expected one, %s", len(args), what)
		}
		return nil
	}
}
