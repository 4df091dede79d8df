package remote

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

type handoffFlags struct {
	to       int32
	dryRun   bool
	maxPause time.Duration
	admin    string
	health   []string
}

func newHandoff(e *Env) *cobra.Command {
	f := handoffFlags{}
	cmd := &cobra.Command{
		Use:   "handoff",
		Short: "Hand off leadership, and measure the write pause",
		Long: `Hand off leadership to the voter given by --to, or else to the caught-up voter that has run for longest. The leader holds appends
while the target fetches the end of the log, and they continue on the new leader. The command waits for that and prints the write pause.

It uses the ADMIN and HEALTH addresses that the voters publish. If ADMIN is on loopback, run it on the leader's machine.`,
		Example: `  quorum handoff --bootstrap-controller 127.0.0.1:9093
  quorum handoff --to 2 --dry-run --bootstrap-controller 127.0.0.1:9093`,
		Args: cobra.NoArgs,
	}
	r := remoteFlags(e, cmd, "bootstrap-controller", "CONTROLLER addresses of one or more members: HOST:PORT,…")
	cmd.Flags().Int32Var(&f.to, "to", -1, "node id of the new leader (default: the caught-up voter that has run for longest)")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "only print whether it is possible, and the target")
	cmd.Flags().DurationVar(&f.maxPause, "max-pause", 0, "abort if appends would be held for longer (default: the leader's handoff.max.pause.ms)")
	cmd.Flags().StringVar(&f.admin, "admin", "", "ADMIN address of a member, if the voters do not publish theirs")
	cmd.Flags().StringSliceVar(&f.health, "health", nil, "HEALTH addresses of members, if the voters do not publish theirs")
	o := program.OutputFlag(cmd)
	program.CheckFirst(cmd, func() (err error) {
		if f.to < 0 && cmd.Flags().Changed("to") {
			return fmt.Errorf("--to %d: expected a node id of at least 0", f.to)
		}
		if f.maxPause < 0 {
			return fmt.Errorf("--max-pause %s: expected a duration of at least 0", f.maxPause)
		}
		if len(f.health) > 0 {
			f.health, err = program.Servers("health", f.health)
		}
		return err
	})
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return runHandoff(cmd.Context(), e, r, f, *o) }
	return cmd
}

func runHandoff(ctx context.Context, e *Env, r *remote, f handoffFlags, o program.Output) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	c := r.client()
	q, err := c.DescribeQuorum(ctx, r.bootstrap)
	if err != nil {
		return err
	}
	admin := f.admin
	if admin == "" {
		address, ok := q.Endpoint(q.LeaderID, config.Admin)
		if !ok {
			return fmt.Errorf("node %d leads and publishes no ADMIN address: use --admin HOST:PORT", q.LeaderID)
		}
		admin = address.Address()
	}
	request := status.HandoffRequest{ExpectEpoch: q.LeaderEpoch, MaxPause: status.Duration(f.maxPause), DryRun: f.dryRun}
	if f.to >= 0 {
		request.Target = &status.ReplicaKey{NodeID: f.to}
	}
	accepted, err := requestHandoff(ctx, c, admin, request)
	if problem, ok := errors.AsType[*status.Problem](err); ok {
		return fmt.Errorf("node %d refuses to hand over: %s", q.LeaderID, problem.Message)
	}
	if err != nil && f.admin == "" {
		return withLoopbackAdvice(err, q)
	}
	if err != nil {
		return err
	}
	if f.dryRun {
		if o == program.AsJSON {
			return program.PrintJSON(e.Stdout, accepted)
		}
		_, err = fmt.Fprintf(e.Stdout, "node %d would hand over to node %d\n", accepted.From, accepted.Target.NodeID)
		return err
	}
	health, err := healthAddresses(q, f.health)
	if err != nil {
		return err
	}
	return awaitHandoff(ctx, e, c, accepted, health, o)
}

// requestHandoff retries while the leader commits a voter change. One follows right after a voter has been added or has
// started, when it publishes its addresses.
func requestHandoff(ctx context.Context, c *client.Client, admin string, r status.HandoffRequest) (*status.HandoffAccepted, error) {
	for attempt := 1; ; attempt++ {
		accepted, err := c.Handoff(ctx, admin, r, false)
		problem, refused := errors.AsType[*status.Problem](err)
		busy := refused && strings.Contains(problem.Message, "a voter change is under way")
		if !busy || attempt == 50 || !sleep.For(ctx, 100*time.Millisecond) {
			return accepted, err
		}
	}
}

// withLoopbackAdvice explains a failed request to an ADMIN address that only the leader's machine can reach.
func withLoopbackAdvice(err error, q *client.Quorum) error {
	isLoopback := func(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
	admin, _ := q.Endpoint(q.LeaderID, config.Admin)
	controller, known := q.Endpoint(q.LeaderID, config.Controller)
	if !known || !isLoopback(admin.Host) || isLoopback(controller.Host) {
		return err
	}
	return fmt.Errorf("%w; node %d leads, and its ADMIN listener is on loopback: run this command on %s", err, q.LeaderID, controller.Host)
}

// healthAddresses returns the given HEALTH addresses, or else those of all voters. Any voter may win
// the election, not only the handoff's target.
func healthAddresses(q *client.Quorum, given []string) ([]string, error) {
	if len(given) > 0 {
		return given, nil
	}
	var out []string
	for _, v := range q.Voters {
		if a, ok := q.Endpoint(v.NodeID, config.Health); ok {
			out = append(out, a.Address())
		}
	}
	if len(out) == 0 {
		return nil, errors.New("the handoff has begun, but no voter publishes a HEALTH address to watch it: use --health HOST:PORT,…")
	}
	return out, nil
}

func awaitHandoff(ctx context.Context, e *Env, c *client.Client, accepted *status.HandoffAccepted, health []string, o program.Output) error {
	h, err := c.AwaitHandoff(ctx, accepted, health, func(h status.Handoff) {
		if o == program.AsTable && !h.Done() {
			fmt.Fprint(e.Stderr, phaseLines(h))
		}
	})
	if err != nil {
		return err
	}
	if o == program.AsJSON {
		if err := program.PrintJSON(e.Stdout, h); err != nil {
			return err
		}
	}
	switch {
	case h.Phase == status.Aborted:
		return fmt.Errorf("the handoff to node %d was aborted, node %d still leads: %s", h.Target, h.From, h.Message)
	case h.Phase == status.Failed:
		return fmt.Errorf("node %d resigned, but node %d leads epoch %d instead of node %d", h.From, h.To, h.ToEpoch, h.Target)
	case o == program.AsJSON:
		return nil
	}
	gap := "was not measured"
	if h.WriteGap > 0 {
		gap = fmt.Sprintf("%s (measured by the %s)", h.WriteGap.Std().Round(10*time.Microsecond), strings.ReplaceAll(h.MeasuredBy, "-", " "))
	}
	_, err = fmt.Fprintf(e.Stdout, "node %d (epoch %d) handed over to node %d (epoch %d); write pause %s\n", h.From, h.FromEpoch, h.To, h.ToEpoch, gap)
	return err
}

// phaseLines returns the name of a handoff's phase, followed by an explanation. The name has its own
// line, because scripts may wait for that line.
func phaseLines(h status.Handoff) string {
	word := strings.ToLower(h.Phase) + "\n"
	switch h.Phase {
	case status.Converging:
		return word + fmt.Sprintf("  node %d catches up with node %d; appends go on\n", h.Target, h.From)
	case status.Pausing:
		return word + fmt.Sprintf("  node %d holds appends back until node %d has the whole log\n", h.From, h.Target)
	case status.Resigned:
		return word + fmt.Sprintf("  node %d no longer leads, and has asked node %d to stand for election\n", h.From, h.Target)
	default:
		return word
	}
}
