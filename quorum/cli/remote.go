package cli

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
)

// Remote returns the commands that connect to a running quorum, for a program that can find quorums by
// name, such as the kubectl plugin. The commands take that name as their first argument, instead of
// --bootstrap-server or --bootstrap-controller. The function locate turns the name into the addresses
// of the CLIENT or CONTROLLER listeners.
func Remote(env *Env, locate func(cmd *cobra.Command, name, listener string) ([]string, error)) []*cobra.Command {
	commands := []*cobra.Command{
		newGet(env), newList(env), newWatch(env), newPut(env), newDelete(env), newAppend(env), newRead(env),
		newDescribe(env), newHandoff(env), newVoter(env), newTrace(env),
	}
	for _, cmd := range commands {
		takeName(cmd, locate)
	}
	return commands
}

// These patterns rewrite the examples in a command's help for the kubectl plugin, which takes a
// quorum's name instead of addresses: `kubectl quorum voter add orders --node-id 3`.
var (
	ofRemote  = regexp.MustCompile(`\bquorum (get|list|watch|put|delete|append|read|handoff|trace|(?:describe|voter) [a-z]+)`)
	atAddress = regexp.MustCompile(` --bootstrap[a-z-]* \S+`)
)

func takeName(cmd *cobra.Command, locate func(*cobra.Command, string, string) ([]string, error)) {
	for _, sub := range cmd.Commands() {
		takeName(sub, locate)
	}
	cmd.Example = ofRemote.ReplaceAllString(atAddress.ReplaceAllString(cmd.Example, ""), "kubectl quorum $1 orders")
	flag, listener := "bootstrap-controller", "CONTROLLER"
	if cmd.Flags().Lookup(flag) == nil {
		flag, listener = "bootstrap-server", "CLIENT"
	}
	if cmd.Flags().Lookup(flag) == nil {
		return // a command group such as "voter": only its subcommands connect
	}
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[ignoresEnvironment] = "true"
	name, rest, _ := strings.Cut(cmd.Use, " ")
	cmd.Use = strings.TrimSpace(name + " NAME " + rest)
	if err := cmd.Flags().MarkHidden(flag); err != nil {
		panic(err) // the flag was found above
	}
	accept, check, run := cmd.Args, cmd.PreRunE, cmd.RunE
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
