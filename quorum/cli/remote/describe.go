package remote

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func newDescribe(e *Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "describe status|replication",
		Short: "Show the leader and the replication progress",
		Example: `  quorum describe status --bootstrap-controller 127.0.0.1:9093
  quorum describe replication --bootstrap-controller 127.0.0.1:9093 -o json`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	describe := func(use, short string, show func(io.Writer, *client.Quorum, target) error) *cobra.Command {
		sub := &cobra.Command{Use: use, Short: short, Example: "  quorum describe " + use + " --bootstrap-controller 127.0.0.1:9093", Args: cobra.NoArgs}
		r := remoteFlags(e, sub, "bootstrap-controller", "CONTROLLER addresses of one or more members: HOST:PORT,…")
		o := program.OutputFlag(sub)
		sub.RunE = func(cmd *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(cmd.Context(), r.timeout)
			defer cancel()
			q, err := r.client().DescribeQuorum(ctx, r.bootstrap)
			if err != nil {
				return err
			}
			if *o == program.AsJSON {
				return program.PrintJSON(e.Stdout, q)
			}
			return show(e.Stdout, q, r.target)
		}
		return sub
	}
	cmd.AddCommand(
		describe("status", "Show the leader, the high watermark and the members", showStatus),
		describe("replication", "Show the replication progress of each member", showReplication),
	)
	return cmd
}

// showStatus prints the same fields as kafka-metadata-quorum describe --status.
func showStatus(w io.Writer, q *client.Quorum, at target) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, line := range []struct {
		name  string
		value any
	}{
		{"ClusterId", q.ClusterID},
		{"LeaderId", q.LeaderID},
		{"LeaderEpoch", q.LeaderEpoch},
		{"HighWatermark", q.HighWatermark},
		{"MaxFollowerLag", q.MaxFollowerLag},
		{"MaxFollowerLagTimeMs", q.MaxFollowerLagTimeMs},
		{"CurrentVoters", formatMembers(q.Voters)},
		{"CurrentObservers", formatMembers(q.Observers)},
	} {
		fmt.Fprintf(t, "%s:\t%v\n", line.name, line.value)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	return showLostDisks(w, q, at)
}

// lostAfter is the threshold for reporting a lost disk. A member with a new disk is listed twice: as a
// voter with its old directory, and as an observer with the new one. The voter's last fetch must be at
// least this much older than the observer's, because if two processes run with the same node id,
// either may have fetched last.
const lostAfter = 2 * time.Second

// showLostDisks reports voters that run with a directory other than the one in the voter set, and how
// to make them vote again.
func showLostDisks(w io.Writer, q *client.Quorum, at target) error {
	for _, v := range q.Voters {
		for _, o := range q.Observers {
			if o.NodeID != v.NodeID || o.LastFetchTimestamp-v.LastFetchTimestamp < lostAfter.Milliseconds() {
				continue
			}
			doubt := ""
			// The voter has never fetched from this leader. That is normal right after an election, and the
			// response does not say how long ago the election was.
			if v.LastFetchTimestamp < 0 {
				doubt = "This may be temporary after an election: check again in a few seconds.\n"
			}
			id := fmt.Sprint(v.NodeID)
			_, err := fmt.Fprintf(w, `
Node %d votes with directory %s and runs with directory %s: its disk was lost, or is not mounted.
%sTo let it vote with its current directory:
  %s
  %s
`, v.NodeID, v.DirectoryID, o.DirectoryID, doubt, at.command("voter remove", "--node-id", id, "--directory-id", v.DirectoryID), at.command("voter add", "--node-id", id))
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// formatMembers formats members as Kafka's tool does: JSON on one line, and static voters without a
// directory id.
func formatMembers(replicas []client.Replica) string {
	type brief struct {
		ID          int32    `json:"id"`
		DirectoryID string   `json:"directoryId,omitempty"`
		Endpoints   []string `json:"endpoints,omitempty"`
	}
	out := make([]brief, 0, len(replicas))
	for _, r := range replicas {
		b := brief{ID: r.NodeID}
		if r.DirectoryID != (raft.UUID{}).String() {
			b.DirectoryID = r.DirectoryID
		}
		for _, e := range r.Endpoints {
			b.Endpoints = append(b.Endpoints, e.String())
		}
		out = append(out, b)
	}
	text, err := json.Marshal(out)
	if err != nil {
		panic(err) // cannot happen: the value has only strings and numbers
	}
	return string(text)
}

// showReplication prints a line for each replica, with ages instead of Kafka's raw timestamps. The
// timestamps are from the leader's clock, which may differ from ours. The newest one is the leader's
// own, and stands for the current time.
func showReplication(w io.Writer, q *client.Quorum, _ target) error {
	now := int64(0)
	for _, r := range slices.Concat(q.Voters, q.Observers) {
		now = max(now, r.LastFetchTimestamp, r.LastCaughtUpTimestamp)
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "NODE ID\tDIRECTORY ID\tLOG END OFFSET\tLAG\tLAST FETCH\tLAST CAUGHT UP\tSTATUS")
	for _, r := range slices.Concat(q.Voters, q.Observers) {
		fmt.Fprintf(t, "%d\t%s\t%d\t%d\t%s\t%s\t%s\n", r.NodeID, r.DirectoryID, r.LogEndOffset, r.Lag,
			age(r.LastFetchTimestamp, now), caughtUpAge(r, now), r.Status)
	}
	return t.Flush()
}

// caughtUpAge says when a replica was last caught up. The leader reports no time for a voter that is
// stopping, so "never" may be wrong for a follower that has fetched.
func caughtUpAge(r client.Replica, now int64) string {
	if r.Status == "Follower" && r.LastCaughtUpTimestamp < 0 && r.LastFetchTimestamp >= 0 {
		return "unknown"
	}
	return age(r.LastCaughtUpTimestamp, now)
}

// age says how long before now a timestamp was.
func age(millis, now int64) string {
	if millis < 0 {
		return "never"
	}
	return (time.Duration(now-millis) * time.Millisecond).String() + " ago"
}
