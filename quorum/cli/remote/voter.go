package remote

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

func newVoter(e *Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "voter add|remove",
		Short: "Add or remove a voter",
		Example: `  quorum voter add --node-id 3 --bootstrap-controller 127.0.0.1:9093
  quorum voter remove --node-id 0 --bootstrap-controller 127.0.0.1:9093`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newVoterAdd(e), newVoterRemove(e))
	return cmd
}

const voterOutcomes = `
The command retries until the change is committed, or until --timeout. Exit code 1 means that nothing was changed. Exit code 3
means that the outcome was unknown at the timeout or interrupt: check with quorum describe status.`

// voterFlags are the flags that add and remove share.
type voterFlags struct {
	remote    *remote
	out       *program.Output
	node      int32
	directory string
}

func addVoterFlags(e *Env, cmd *cobra.Command) *voterFlags {
	f := &voterFlags{
		remote: remoteFlags(e, cmd, "bootstrap-controller", "CONTROLLER addresses of one or more members: HOST:PORT,…"),
		out:    program.OutputFlag(cmd),
	}
	f.remote.timeout = 30 * time.Second // a member may have to catch up first
	cmd.Flags().Lookup("timeout").DefValue = f.remote.timeout.String()
	cmd.Flags().Int32Var(&f.node, "node-id", -1, "node id of the member")
	cmd.Flags().StringVar(&f.directory, "directory-id", "", "directory id of the member (default: as the quorum knows it)")
	return f
}

// voter reads --node-id and --directory-id.
func (f *voterFlags) voter() (v client.Voter, err error) {
	switch {
	case f.node == -1:
		return v, errors.New("--node-id is missing: expected the node id of the member, at least 0")
	case f.node < 0:
		return v, fmt.Errorf("--node-id %d: expected the node id of the member, at least 0", f.node)
	}
	v.NodeID = f.node
	if f.directory != "" {
		if v.DirectoryID, err = raft.ParseUUID(f.directory); err != nil {
			return v, fmt.Errorf("--directory-id: %w", err)
		}
	}
	return v, nil
}

func newVoterAdd(e *Env) *cobra.Command {
	var file string
	var endpoints []string
	cmd := &cobra.Command{
		Use:   "add",
		Short: "Promote an observer to a voter",
		Long: `Promote a running observer (quorum format --no-initial-controllers, quorum run) to a voter, as soon as it has caught up.
If you omit the directory id or the endpoints, the command looks them up.
` + voterOutcomes,
		Example: `  quorum voter add --node-id 3 --bootstrap-controller 127.0.0.1:9093
  quorum voter add --config member.properties --bootstrap-controller 127.0.0.1:9093
  quorum voter add --node-id 3 --directory-id 4l9dYQEMTIiR0pzmRNAbvg --endpoint CONTROLLER://q-3:9093 --bootstrap-controller q-0:9093`,
		Args: cobra.NoArgs,
	}
	f := addVoterFlags(e, cmd)
	cmd.Flags().StringVarP(&file, "config", "c", "", "the member's properties file, on the machine where its directory is")
	cmd.Flags().StringSliceVar(&endpoints, "endpoint", nil, "the member's listeners, at least the one for peers: NAME://HOST:PORT,…")
	cmd.MarkFlagsMutuallyExclusive("config", "node-id")
	cmd.MarkFlagsMutuallyExclusive("config", "directory-id")
	cmd.MarkFlagsMutuallyExclusive("config", "endpoint")
	var voter client.Voter
	program.CheckFirst(cmd, func() (err error) {
		if file != "" {
			return nil
		}
		if voter, err = f.voter(); err != nil {
			return err
		}
		voter.Endpoints, err = parseEndpoints(endpoints)
		return err
	})
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if file != "" {
			var err error
			if voter, err = voterOfFile(e, file); err != nil {
				return err
			}
		}
		return changeVoters(cmd.Context(), e, f, "is a voter", func(ctx context.Context, c *client.Client, servers []string,
			tell func(string),
		) (*client.Changed, error) {
			return c.AddVoter(ctx, servers, voter, tell)
		})
	}
	return cmd
}

func parseEndpoints(list []string) ([]client.Endpoint, error) {
	if len(list) == 0 {
		return nil, nil
	}
	parsed, err := config.ParseEndpoints(strings.Join(list, ","))
	if err != nil {
		return nil, fmt.Errorf("--endpoint: %w: expected for example CONTROLLER://q-3:9093", err)
	}
	all := make([]client.Endpoint, len(parsed))
	for i, e := range parsed {
		all[i] = client.Endpoint{Name: e.Name, Host: e.Host, Port: e.Port}
	}
	return all, nil
}

// voterOfFile reads a member's identity and endpoints from its configuration and directory.
func voterOfFile(e *Env, file string) (v client.Voter, err error) {
	cfg, err := e.ReadConfig(file)
	if err != nil {
		return v, err
	}
	if cfg.ObserverOnly {
		return v, fmt.Errorf("%s sets observer.only=true: such a member cannot become a voter", file)
	}
	meta, err := storage.ReadMeta(e.FS, cfg.LogDir)
	if err != nil {
		return v, err
	}
	v = client.Voter{NodeID: int32(cfg.NodeID), DirectoryID: meta.DirectoryID, ClusterID: meta.ClusterID}
	for _, a := range cfg.Advertised {
		if a.Port == 0 {
			return v, fmt.Errorf("%s advertises %s with port 0: use a fixed port, because it is stored in the voter set", file, a.Name)
		}
		v.Endpoints = append(v.Endpoints, client.Endpoint{Name: a.Name, Host: a.Host, Port: a.Port})
	}
	return v, nil
}

func newVoterRemove(e *Env) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "remove",
		Short: "Demote a voter to an observer",
		Long: `Demote a voter to an observer, whether it is running or not. You can remove the leader: it resigns once that is committed.

The command fails unless a majority of the remaining voters is in sync, because the quorum would lose its leader. --force
skips this check.
` + voterOutcomes,
		Example: `  quorum voter remove --node-id 0 --bootstrap-controller 127.0.0.1:9093
  quorum voter remove --node-id 3 --directory-id 4l9dYQEMTIiR0pzmRNAbvg --bootstrap-controller q-0:9093`,
		Args: cobra.NoArgs,
	}
	f := addVoterFlags(e, cmd)
	cmd.Flags().BoolVar(&force, "force", false, "remove it even if the quorum would lose its leader")
	var voter client.Voter
	program.CheckFirst(cmd, func() (err error) {
		voter, err = f.voter()
		return err
	})
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return changeVoters(cmd.Context(), e, f, "is no voter", func(ctx context.Context, c *client.Client, servers []string,
			tell func(string),
		) (*client.Changed, error) {
			return c.RemoveVoter(ctx, servers, voter, force, tell)
		})
	}
	return cmd
}

// progressInterval is the minimum time between progress lines.
const progressInterval = time.Second

func changeVoters(ctx context.Context, e *Env, f *voterFlags, is string, change func(context.Context, *client.Client, []string,
	func(string)) (*client.Changed, error),
) error {
	ctx, cancel := context.WithTimeout(ctx, f.remote.timeout)
	defer cancel()
	var told time.Time
	did, err := change(ctx, f.remote.client(), f.remote.bootstrap, func(why string) {
		if *f.out == program.AsTable && time.Since(told) >= progressInterval {
			told = time.Now()
			fmt.Fprintf(e.Stderr, "waiting: %s\n", why)
		}
	})
	switch {
	case errors.Is(err, client.ErrUnsettled):
		return program.WithExitCode(err, program.UnknownOutcome)
	case err != nil:
		return err
	case *f.out == program.AsJSON:
		return program.PrintJSON(e.Stdout, did)
	}
	when := "now"
	switch {
	case !did.Changed:
		when = "already"
	case did.AnswerLost:
		when = "now, by an attempt whose response was lost"
	}
	voters := make([]string, len(did.Voters))
	for i, v := range did.Voters {
		voters[i] = fmt.Sprint(v.NodeID)
	}
	_, err = fmt.Fprintf(e.Stdout, "node %d (directory %s) %s %s; voters: %s\n", did.NodeID, did.DirectoryID, is, when, strings.Join(voters, ", "))
	return err
}
