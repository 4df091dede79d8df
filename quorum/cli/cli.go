// Package cli implements the commands of the quorum binary. Their file system, network and streams come from an Env, so a
// test can run a Pod's command line unchanged in its own process.
//
// Do not rely on this package: it may change with any release.
package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
	"github.com/kraft-operator/kraft-operator/quorum/version"
)

// Env holds everything outside the process that a command may use.
type Env struct {
	Called         string   // how the user invokes this program; empty: quorum
	Args           []string // without the program's name
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	LookupEnv      func(name string) (string, bool)
	FS             vfs.FS // configuration, data, termination log: every path goes through it
	Listen         func(ctx context.Context, network, address string) (net.Listener, error)
	Dial           func(ctx context.Context, network, address string) (net.Conn, error)
	Kill           <-chan struct{} // when closed, stop at once as if by SIGKILL; nil in production
	// OutliveReaders makes the process ignore SIGPIPE. A command calls it if it must keep running after
	// its output is closed. Other commands exit on their next write, as `quorum read | head` should. It
	// may be nil.
	OutliveReaders func()
}

// Run runs one command line and returns the exit code. Canceling ctx is like a signal that asks the
// process to stop.
func Run(ctx context.Context, env Env) int {
	return run(ctx, &env, newRoot(&env)) //nolint:contextcheck // commands get the context from ExecuteContext
}

func run(ctx context.Context, env *Env, root *cobra.Command) int {
	fitHelp(root, env.Stdout)
	root.SetArgs(numbersAreValues(root, env.Args))
	begun := false
	for cmd := range leaves(root) { //nolint:contextcheck // as above
		run := cmd.RunE
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			begun = true
			if cmd.Annotations[handlesShutdown] == "" {
				return interruptible(cmd, args, run)
			}
			return run(cmd, args)
		}
	}
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return 0
	}
	code := 1
	if exit, ok := errors.AsType[exitCode](err); ok {
		code = exit.code
	} else if by, ok := errors.AsType[interrupted](context.Cause(ctx)); ok {
		code = signalled + int(by.signal)
		if _, says := errors.AsType[interrupted](err); !says {
			err = by // report the signal, not the error that it caused
		}
	} else if !begun {
		code = badUsage // the command never started, so its flags or arguments were rejected
	}
	fmt.Fprintf(env.Stderr, "%s: %s\n", root.DisplayName(), fitConfigHint(cmd, oneLine(err)))
	return code
}

// leaves yields the commands that have no subcommands.
func leaves(cmd *cobra.Command) iter.Seq[*cobra.Command] {
	return func(yield func(*cobra.Command) bool) {
		if !cmd.HasSubCommands() {
			yield(cmd)
			return
		}
		for _, sub := range cmd.Commands() {
			for leaf := range leaves(sub) {
				if !yield(leaf) {
					return
				}
			}
		}
	}
}

// oneLine joins the lines of an error, so that a log collector keeps it together.
func oneLine(err error) string {
	line := strings.Join(strings.FieldsFunc(err.Error(), func(r rune) bool { return r == '\n' || r == '\r' }), " ")
	const keep = 1000 // a very long message is cut to this many bytes at each end
	if len(line) > 3*keep {
		line = strings.ToValidUTF8(line[:keep]+" … "+line[len(line)-keep:], "")
	}
	return line
}

func newRoot(e *Env) *cobra.Command {
	root := &cobra.Command{
		Use:   "quorum",
		Short: "A replicated metadata log: KRaft, Kafka's pull-based Raft",
		Long: `Run and administer a quorum: a small replicated log for consistent data.

Any Kafka client can append to the log and read it, and Kafka's quorum tools can describe it.`,
		Example: `  quorum dev                                                  # a whole quorum on loopback, to try things out
  quorum put greeting hello --bootstrap-server 127.0.0.1:9092
  quorum get greeting --bootstrap-server 127.0.0.1:9092
  quorum describe status --bootstrap-controller 127.0.0.1:9093`,
		Version:           version.Number,
		Args:              cobra.NoArgs,
		SilenceErrors:     true, // the function run prints each error once, on one line
		SilenceUsage:      true,
		CompletionOptions: cobra.CompletionOptions{HiddenDefaultCmd: true},
		RunE:              func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetIn(e.Stdin)
	root.SetOut(e.Stdout)
	root.SetErr(e.Stderr)
	root.SetFlagErrorFunc(FlagError)
	root.AddCommand(newDev(e), newRandomUUID(e), newFormat(e), newRun(e), newDescribe(e),
		newGet(e), newList(e), newWatch(e), newPut(e), newDelete(e), newAppend(e), newRead(e),
		newHandoff(e), newVoter(e), newTrace(e), newDump(e), newVerify(e), newRecover(e), newCertificate(e), newVersion(e))
	root.AddCommand(newBackup(e), newRestore(e))
	return root
}

// output is the flag -o, which every command has.
type output string

const (
	table  output = "table"
	asJSON output = "json"
)

// outputFlag adds -o to a command.
func outputFlag(cmd *cobra.Command) *output {
	o := table
	cmd.Flags().VarP(&o, "output", "o", "output format: table or json")
	return &o
}

// JSONFlag adds -o to a command of another program. The function that it returns reports whether JSON
// was requested.
func JSONFlag(cmd *cobra.Command) func() bool {
	o := outputFlag(cmd)
	return func() bool { return *o == asJSON }
}

func (o *output) String() string { return string(*o) }
func (o *output) Type() string   { return "FORM" }
func (o *output) Set(s string) error {
	if s != string(table) && s != string(asJSON) {
		return errors.New("expected table or json")
	}
	*o = output(s)
	return nil
}

// PrintJSON writes v as one indented JSON value.
func PrintJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// servers reads a list of HOST:PORT flags.
func servers(flag string, values []string) ([]string, error) {
	var out []string
	for _, v := range values {
		for a := range strings.SplitSeq(v, ",") {
			if host, port, err := config.ParseHostPort(strings.TrimSpace(a)); err != nil || host == "" || port == 0 {
				return nil, fmt.Errorf("--%s %q: expected HOST:PORT,…", flag, a)
			}
			out = append(out, strings.TrimSpace(a))
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("--%s is missing: expected HOST:PORT,…", flag)
	}
	return out, nil
}

// checkFirst adds a check of the flags that runs before the command; the check added last runs first.
// A failure is a usage error.
func checkFirst(cmd *cobra.Command, check func() error) {
	next := cmd.PreRunE
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if err := check(); err != nil || next == nil {
			return err
		}
		return next(cmd, args)
	}
}
