package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/internal/shellquote"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// newDev is `quorum dev`: the quick start.
func newDev(env *Env) *cobra.Command {
	var o devOptions
	c := &cobra.Command{
		Use:   "dev",
		Short: "Run a whole quorum on loopback in this process",
		Long: `Run voters and observers on loopback in this process. Once they have a leader, print how to connect to them.
Ctrl-C stops them.

With --tls the connections are encrypted, and the printed commands use the credentials of a generated user.

Without --dir the data is in a temporary directory, which is removed on exit. With --dir the data is kept, and the next
quorum dev with the same --dir continues with it, on the same ports.`,
		Example: `  quorum dev
  quorum dev --voters 5 --observers 2 --dir ./data --port-base 9092`,
		Args:        cobra.NoArgs,
		Annotations: map[string]string{program.HandlesShutdown: "members stop, files are removed"},
		RunE:        func(c *cobra.Command, _ []string) error { return runDev(c.Context(), env, o) },
	}
	program.CheckFirst(c, o.check)
	o.form = program.OutputFlag(c)
	c.Flags().IntVar(&o.voters, "voters", 3, "number of voters, 1 to 9")
	c.Flags().IntVar(&o.observers, "observers", 1, "number of observers, 0 to 16")
	c.Flags().StringVar(&o.dir, "dir", "", "directory in which to keep the data (default: a temporary directory)")
	c.Flags().IntVar(&o.portBase, "port-base", 0, "first of the ports to use, four for each member (default: any free ports)")
	c.Flags().StringVar(&o.topic, "topic", "", "name of the topic (default: __cluster_metadata)")
	c.Flags().BoolVar(&o.tls, "tls", false, "use TLS, and require the credentials of a generated user")
	c.Flags().StringVar(&o.level, "log-level", "warn", "the members' log level: debug, info, warn or error")
	return c
}

type devOptions struct {
	voters, observers int
	dir               string
	topic             string
	portBase          int
	tls               bool
	level             string
	form              *program.Output
}

func (o *devOptions) check() error {
	members := o.voters + o.observers
	switch {
	case o.voters < 1 || o.voters > 9:
		return fmt.Errorf("--voters is %d: expected 1 to 9", o.voters)
	case o.observers < 0 || o.observers > 16:
		return fmt.Errorf("--observers is %d: expected 0 to 16", o.observers)
	case o.topic != "" && !config.ValidTopicName(o.topic):
		return fmt.Errorf("--topic is %q: expected 1 to 249 characters of a-z A-Z 0-9 . _ -", o.topic)
	case o.portBase != 0 && (o.portBase < 1024 || o.portBase+members*len(devListeners) > 65536):
		return fmt.Errorf("--port-base is %d: expected 1024 to %d for %d members", o.portBase, 65536-members*len(devListeners), members)
	}
	return nil
}

func runDev(ctx context.Context, env *Env, o devOptions) (err error) {
	env.IgnoreSIGPIPE()
	defer env.RunsUntilSignal(ctx, slog.New(slog.NewTextHandler(env.Stderr, nil)))() // --log-level is only for the members
	dir, kept := o.dir, o.dir != ""
	if !kept {
		dir = path.Join(filepath.ToSlash(os.TempDir()), fmt.Sprintf("quorum-dev-%d-%d", os.Getpid(), time.Now().UnixNano()))
		defer func() { err = errors.Join(err, vfs.RemoveAll(env.FS, dir)) }()
	} else {
		if dir, err = filepath.Abs(dir); err != nil {
			return err
		}
		dir = filepath.ToSlash(dir)
	}
	q, err := openDevQuorum(ctx, env, dir, o)
	if err != nil {
		return err
	}
	if o.tls {
		if err := q.secure(); err != nil {
			q.release()
			return err
		}
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() {
		defer stop()
		ended <- q.run(ctx, o.level)
	}()
	// Scripts connect as soon as they have read the addresses, and some Kafka clients fail if no leader is known.
	if q.awaitLeader(ctx) {
		if err = q.printUsage(kept, *o.form); err != nil {
			stop()
		}
	}
	if err := errors.Join(err, <-ended); err != nil {
		return err
	}
	if kept && *o.form == program.AsTable {
		fmt.Fprintf(env.Stdout, "\nstopped; the data is in %s\n", dir)
	}
	return nil
}

// followerGrace is how long quorum dev waits for the other members once it has a leader. In a kept directory, one of
// them may be unable to follow.
const followerGrace = 3 * time.Second

// awaitLeader waits until there is a leader and the other members follow it. It returns false if ctx ends first.
func (q *devQuorum) awaitLeader(ctx context.Context) bool {
	progress := q.env.ProgressLine()
	defer progress.End()
	c, health := client.Client{Dial: q.env.Dial}, q.addresses(config.Health)
	leads := func(m *status.Member) bool { return m != nil && m.Role == raft.Leader.String() && m.Ready }
	unready := func(m *status.Member) bool { return m == nil || !m.Ready }
	var elected time.Time
	for ctx.Err() == nil {
		members := c.Look(ctx, health)
		if slices.ContainsFunc(members, leads) {
			elected = cmp.Or(elected, time.Now())
			if !slices.ContainsFunc(members, unready) || time.Since(elected) > followerGrace {
				return true
			}
		}
		progress.Show("waiting for a leader; the status page is http://%s/", health[0])
		sleep.For(ctx, 20*time.Millisecond)
	}
	return false
}

// printUsage prints how to connect to the quorum.
func (q *devQuorum) printUsage(kept bool, form program.Output) error {
	if form == program.AsJSON {
		return program.PrintJSON(q.env.Stdout, devAddresses{
			Client: q.addresses(config.Client), Controller: q.addresses(config.Controller),
			Admin: q.addresses(config.Admin), Health: q.addresses(config.Health), Dir: q.dir, Topic: q.topic,
			ClientProperties: q.userFile(identity.ClientFile), AdminProperties: q.userFile(identity.AdminFile),
		})
	}
	first, fate := q.members[0], "removed at the end"
	if kept {
		fate = "kept"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s, %s; data in %s (%s)\n\n", program.Plural(q.count(false), "voter"), program.Plural(q.count(true), "observer"), q.dir, fate)
	for _, listener := range []string{config.Client, config.Controller, config.Health} {
		fmt.Fprintf(&b, "  %-10s  %s\n", listener, strings.Join(q.addresses(listener), ","))
	}
	fmt.Fprintf(&b, "\nStatus page: http://%s/\n", q.address(first, config.Health))

	variables := [][2]string{
		{program.EnvServer, strings.Join(q.addresses(config.Client), ",")}, {program.EnvController, strings.Join(q.addresses(config.Controller), ",")},
	}
	kcat := "kcat"
	if q.access != "" {
		variables = append(variables, [2]string{program.EnvConfig, q.userFile(identity.ClientFile)},
			[2]string{program.EnvControllerConfig, q.userFile(identity.AdminFile)})
		kcat += " -F " + shellquote.Word(q.userFile(identity.LibrdkafkaFile))
		fmt.Fprintf(&b, "\nClient credentials for TLS: %s\n", q.userFile(identity.ClientFile))
	}
	commands := []string{"put flags/checkout on", "get flags/checkout", "watch flags/", "describe status", "handoff"}
	if q.count(true) > 0 {
		commands = append(commands, fmt.Sprintf("voter add --node-id %d", firstObserver))
	}
	b.WriteString("\nThings to try, in another terminal:\n")
	for _, v := range variables {
		fmt.Fprintf(&b, "  export %s=%s\n", v[0], shellquote.Word(v[1]))
	}
	for _, c := range commands {
		fmt.Fprintf(&b, "  %s %s\n", cmp.Or(q.env.Called, "quorum"), c)
	}
	fmt.Fprintf(&b, `
The same over HTTP, with curl or a client for Consul:
  %s serve flags/ &
  curl --retry 5 --retry-connrefused '127.0.0.1:8500/v1/kv/flags/checkout?raw'
`, cmp.Or(q.env.Called, "quorum"))
	fmt.Fprintf(&b, `
The same with a Kafka client:
  echo greeting:hello | %[3]s -b %[1]s -t %[2]s -p 0 -P -K :
  %[3]s -b %[1]s -t %[2]s -p 0 -C -o beginning -e

Ctrl-C ends it.
`, q.address(first, config.Client), q.topic, kcat)
	_, err := io.WriteString(q.env.Stdout, b.String())
	return err
}

// devAddresses is what quorum dev -o json prints: the members' listeners, voters first.
type devAddresses struct {
	Client     []string `json:"client"`
	Controller []string `json:"controller"`
	Admin      []string `json:"admin"`
	Health     []string `json:"health"`
	Dir        string   `json:"dir"`
	Topic      string   `json:"topic"`
	// These are set only with --tls. They name the files to pass as --command-config: ClientProperties for
	// CLIENT listeners, and AdminProperties for CONTROLLER and ADMIN.
	ClientProperties string `json:"clientProperties,omitempty"`
	AdminProperties  string `json:"adminProperties,omitempty"`
}
