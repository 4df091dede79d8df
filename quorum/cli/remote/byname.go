package remote

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
)

// ByName returns the commands that connect to a running quorum, for a program that can find quorums by
// name, such as the kubectl plugin. The commands take that name as their first argument, instead of
// --bootstrap-server or --bootstrap-controller. The function locate turns the name into the addresses
// of the CLIENT or CONTROLLER listeners.
func ByName(env *Env, locate func(cmd *cobra.Command, name, listener string) ([]string, error)) []*cobra.Command {
	commands := Commands(env)
	var paths []string
	for _, cmd := range commands {
		if cmd.HasSubCommands() {
			paths = append(paths, cmd.Name()+" [a-z]+")
		} else {
			paths = append(paths, cmd.Name())
		}
	}
	invocation := regexp.MustCompile(`\bquorum (` + strings.Join(paths, "|") + `)`)
	for _, cmd := range commands {
		takeName(cmd, invocation, locate)
	}
	return commands
}

// atAddress matches the flag in a command's examples that the quorum's name replaces.
var atAddress = regexp.MustCompile(` --bootstrap[a-z-]* \S+`)

// takeName makes a command take a quorum's name, and rewrites its examples: `kubectl quorum voter add orders --node-id 3`.
func takeName(cmd *cobra.Command, invocation *regexp.Regexp, locate func(*cobra.Command, string, string) ([]string, error)) {
	for _, sub := range cmd.Commands() {
		takeName(sub, invocation, locate)
	}
	cmd.Example = invocation.ReplaceAllString(atAddress.ReplaceAllString(cmd.Example, ""), "kubectl quorum $1 orders")
	flag, listener := "bootstrap-controller", "CONTROLLER"
	if cmd.Flags().Lookup(flag) == nil {
		flag, listener = "bootstrap-server", "CLIENT"
	}
	if cmd.Flags().Lookup(flag) == nil {
		return // a command group such as "voter": only its subcommands connect
	}
	program.Annotate(cmd, program.IgnoresEnvironment)
	name, rest, _ := strings.Cut(cmd.Use, " ")
	cmd.Use = strings.TrimSpace(name + " NAME " + rest)
	if err := cmd.Flags().MarkHidden(flag); err != nil {
		panic(err) // the flag was found above
	}
	accept := cmd.Args
	check := cmd.PreRunE
	run := cmd.RunE
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return fmt.Errorf("no quorum is named: usage: %s", cmd.UseLine())
		}
		return accept(cmd, args[1:])
	}
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		addresses, err := locate(cmd, args[0], listener)
		if err != nil {
			return err
		}
		if err := cmd.Flags().Set(flag, strings.Join(addresses, ",")); err != nil {
			return err
		}
		return check(cmd, args[1:])
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return run(cmd, args[1:]) }
}
