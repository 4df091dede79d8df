package remote

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

func newTrace(e *Env) *cobra.Command {
	var health string
	cmd := &cobra.Command{
		Use:   "trace",
		Short: "Show where the last appends spent their time",
		Long: `Show when the last 1000 appends passed each step in the leader. Times count from when the leader had read the whole
request. An append is one batch of records. With -o json every append is listed.

  checked    the records are validated, and the event loop has picked them up
  appended   they are in the leader's log, after waiting for the previous fsync
  sent       they were sent to the first follower
  fsynced    they are on the leader's disk
  committed  a majority has them on disk, which can be before the leader has
  answered   the response is being sent

If "fsynced" is late, the leader's disk is slow. If only "committed" is late, the network or the followers' disks are slow.
If "checked" or only "answered" is late, the leader is short of CPU.`,
		Example: `  quorum trace --bootstrap-controller 127.0.0.1:9093`,
		Args:    cobra.NoArgs,
	}
	r := remoteFlags(e, cmd, "bootstrap-controller", "CONTROLLER addresses of one or more members: HOST:PORT,…")
	cmd.Flags().StringVar(&health, "health", "", "HEALTH address of the leader; with it, no other address or certificate is needed")
	o := program.OutputFlag(cmd)
	check := cmd.PreRunE
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if health != "" && len(r.bootstrap) == 0 && r.timeout > 0 {
			return nil
		}
		return check(cmd, args)
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		t, err := fetchTrace(cmd.Context(), r, health)
		switch {
		case err != nil:
			return err
		case *o == program.AsJSON:
			return program.PrintJSON(e.Stdout, t)
		}
		return showTrace(e.Stdout, t)
	}
	return cmd
}

func fetchTrace(ctx context.Context, r *remote, health string) (*status.Trace, error) {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	c := r.client()
	if health != "" {
		return c.Trace(ctx, health)
	}
	q, err := c.DescribeQuorum(ctx, r.bootstrap)
	if err != nil {
		return nil, err
	}
	address, ok := q.Endpoint(q.LeaderID, config.Health)
	if !ok {
		return nil, fmt.Errorf("node %d leads and publishes no HEALTH address: use --health HOST:PORT", q.LeaderID)
	}
	return c.Trace(ctx, address.Address())
}

var traceSteps = []struct {
	name string
	of   func(status.TracedAppend) status.Duration
}{
	{"checked", func(a status.TracedAppend) status.Duration { return a.Checked }},
	{"appended", func(a status.TracedAppend) status.Duration { return a.Appended }},
	{"sent", func(a status.TracedAppend) status.Duration { return a.Sent }},
	{"fsynced", func(a status.TracedAppend) status.Duration { return a.Fsynced }},
	{"committed", func(a status.TracedAppend) status.Duration { return a.Committed }},
	{"answered", func(a status.TracedAppend) status.Duration { return a.Answered }},
}

// traceBar is the width, in characters, of the longest bar in the chart: that of the last step.
const traceBar = 30

func showTrace(w io.Writer, t *status.Trace) error {
	if len(t.Appends) == 0 {
		_, err := fmt.Fprintf(w, "node %d has acknowledged no append yet. Only a leader has a trace, and it starts a new one when it is elected.\n", t.NodeID)
		return err
	}
	within := func(percent int, of func(status.TracedAppend) status.Duration) status.Duration {
		sorted := slices.SortedFunc(slices.Values(t.Appends), func(a, b status.TracedAppend) int { return cmp.Compare(of(a), of(b)) })
		return of(sorted[(len(sorted)*percent-1)/100])
	}
	slowest := slices.MaxFunc(t.Appends, func(a, b status.TracedAppend) int { return cmp.Compare(a.Answered, b.Answered) })
	whole := max(within(50, traceSteps[len(traceSteps)-1].of), 1)
	ms := func(d status.Duration) string { return fmt.Sprintf("%.3f ms", d.Std().Seconds()*1000) }

	fmt.Fprintf(w, "node %d; appends: %d, the oldest %s ago; times count from their arrival\n\n", t.NodeID, len(t.Appends),
		t.Appends[0].Age.Std().Round(time.Millisecond))
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "STEP\tMEDIAN\t\t99 %\tSLOWEST APPEND")
	for _, s := range traceSteps {
		if within(100, s.of) == 0 {
			continue // no append passed this step; for example, a sole voter sends to no follower
		}
		median := within(50, s.of)
		bar := strings.Repeat("█", int(traceBar*min(float64(median)/float64(whole), 1)))
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", s.name, ms(median), bar, ms(within(99, s.of)), ms(s.of(slowest)))
	}
	return table.Flush()
}
