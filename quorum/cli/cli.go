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
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/clientconfig"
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
	// OutliveReaders is called by a command that must keep running when its output is closed. Otherwise
	// the process exits on its next write, as it should before `| head`. It may be nil.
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
		code = badUsage // cobra's own checks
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
	return strings.Join(strings.FieldsFunc(err.Error(), func(r rune) bool { return r == '\n' || r == '\r' }), " ")
}

func newRoot(e *Env) *cobra.Command {
	root := &cobra.Command{
		Use:   "quorum",
		Short: "A replicated metadata log: KRaft, Kafka's pull-based Raft",
		Long: `Run and administer a quorum: a small replicated log for consistent data.

Any Kafka client can append to the log and read it, and Kafka's quorum tools can describe it.`,
		Example: `  quorum dev                                                  # a whole quorum on loopback, to try things out
  quorum append greeting hello --bootstrap-server 127.0.0.1:9092
  quorum read --bootstrap-server 127.0.0.1:9092
  quorum describe status --bootstrap-controller 127.0.0.1:9093`,
		Version:           version.Number,
		Args:              cobra.NoArgs,
		SilenceErrors:     true, // Run prints them, once, in one line
		SilenceUsage:      true,
		CompletionOptions: cobra.CompletionOptions{HiddenDefaultCmd: true},
		RunE:              func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SetIn(e.Stdin)
	root.SetOut(e.Stdout)
	root.SetErr(e.Stderr)
	root.SetFlagErrorFunc(flagError)
	root.AddCommand(newDev(e), newRandomUUID(e), newFormat(e), newRun(e), newDescribe(e), newAppend(e), newRead(e), newHandoff(e), newVoter(e), newTrace(e), newDump(e), newVerify(e), newRecover(e), newCertificate(e), newVersion(e))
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
		return errors.New("want table or json")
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
				return nil, fmt.Errorf("--%s %q: want HOST:PORT,…", flag, a)
			}
			out = append(out, strings.TrimSpace(a))
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("--%s is missing: want HOST:PORT,…", flag)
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

// remote holds the flags of commands that connect to a running quorum.
type remote struct {
	env       *Env
	bootstrap []string
	topic     string
	timeout   time.Duration
	security  *client.Security // nil: plaintext
}

func (e *Env) remoteFlags(cmd *cobra.Command, flag, usage string) *remote {
	r := &remote{env: e}
	if flag == "bootstrap-server" { // the name that Kafka's tools use
		usage += " (or --bootstrap)"
		cmd.Flags().SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
			if name == "bootstrap" {
				name = "bootstrap-server"
			}
			return pflag.NormalizedName(name)
		})
	}
	cmd.Flags().StringSliceVar(&r.bootstrap, flag, nil, usage)
	cmd.Flags().StringVar(&r.topic, "topic", "__cluster_metadata", "name of the quorum's topic (topic.name)")
	cmd.Flags().DurationVar(&r.timeout, "timeout", 10*time.Second, "fail after this long without a response")
	var file string
	cmd.Flags().StringVar(&file, "command-config", "", "properties file with certificates and credentials, as for Kafka's tools (default: plaintext)")
	checkFirst(cmd, func() (err error) {
		if r.timeout <= 0 {
			return fmt.Errorf("--timeout %s: it must be above 0, e.g. 10s", r.timeout)
		}
		if r.bootstrap, err = servers(flag, r.bootstrap); err == nil && file != "" {
			var s clientconfig.Settings
			if s, err = e.readCommandConfig(file); s.TLS != nil {
				r.security = &client.Security{TLS: s.TLS, User: s.User, Password: s.Password}
			}
		}
		return err
	})
	return r
}

func (r *remote) client() *client.Client {
	return &client.Client{Dial: r.env.Dial, Topic: r.topic, Timeout: min(r.timeout, 3*time.Second), Security: r.security}
}
