package offline

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/internal/inspect"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func newVerify(e *Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify DIR",
		Short: "Check the integrity of a member's directory",
		Long: `Check the integrity of a member's directory (log.dirs): each file, and the consistency between them. It also reads the
directories of Apache Kafka's controllers.

Damage is reported with file, position, offset and a remedy, and the exit code is 1. A warning is something unusual that is not
damage. A note is something that a crash or a running member normally leaves behind, such as a torn write after the last
committed record, which the next start truncates.

It locks and changes nothing, so the member may be running. It cannot detect everything: Kafka's quorum-state and
meta.properties have no checksum, so a value in them may have changed to another valid one.`,
		Example: `  quorum verify /var/lib/quorum
  quorum verify -o json /var/lib/quorum | jq '.findings[]'`,
		Args: program.OneArg("DIR"),
	}
	o := program.OutputFlag(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		return runVerify(e, path.Clean(filepath.ToSlash(args[0])), *o)
	}
	return cmd
}

// Verified is what -o json prints.
type Verified struct {
	Directory string            `json:"directory"`
	Whole     bool              `json:"whole"`
	InUse     bool              `json:"inUse"`
	Meta      DumpMeta          `json:"meta"`
	Logs      []VerifiedLog     `json:"logs"`
	Findings  []inspect.Finding `json:"findings"`
	Unlisted  int               `json:"unlisted"` // number of findings that are not listed
}

type VerifiedLog struct {
	Name        string         `json:"name"`
	State       *DumpState     `json:"state"`
	Start       int64          `json:"start"`
	End         int64          `json:"end"`
	Epochs      []DumpPosition `json:"epochs"`
	Segments    int            `json:"segments"`
	Batches     int64          `json:"batches"`
	Records     int64          `json:"records"`
	Bytes       int64          `json:"bytes"`
	Committed   *DumpPosition  `json:"committed"`
	Checkpoints []DumpPosition `json:"checkpoints"`
	Voters      []string       `json:"voters"`
}

func runVerify(e *Env, dir string, o program.Output) error {
	progress := e.ProgressLine()
	r, err := inspect.Verify(e.FS, dir, func(done, total int64) { progress.Show("verified %d of %d MiB", done>>20, total>>20) })
	progress.End()
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			err = program.Cause(err)
		}
		return fmt.Errorf("verify %s: %w", dir, err)
	}
	if o == program.AsJSON {
		err = program.PrintJSON(e.Stdout, reportOf(dir, r))
	} else {
		err = printReport(e.Stdout, dir, r)
	}
	if err != nil || r.Whole() {
		return err
	}
	damage := slices.DeleteFunc(slices.Clone(r.Findings), func(f inspect.Finding) bool { return f.Severity != inspect.Damage })
	return fmt.Errorf("verify %s: damaged in %s, the first: %s: %s", dir, places(len(damage)+r.Unlisted), damage[0].Place(), damage[0].What)
}

func reportOf(dir string, r *inspect.Report) Verified {
	v := Verified{
		Directory: dir, Whole: r.Whole(), InUse: r.InUse, Findings: append([]inspect.Finding{}, r.Findings...), Unlisted: r.Unlisted,
		Meta: DumpMeta{r.Meta.ClusterID, r.Meta.NodeID, r.Meta.DirectoryID.String()}, Logs: []VerifiedLog{},
	}
	for _, l := range r.Logs {
		out := VerifiedLog{
			Name: l.Name, Start: l.Start, End: l.End, Epochs: positions(l.Epochs), Segments: l.Segments, Batches: l.Batches,
			Records: l.Records, Bytes: l.Bytes, Checkpoints: positions(l.Checkpoints), Voters: []string{},
		}
		if l.State != nil {
			s := *l.State
			out.State = &DumpState{s.Version, s.Epoch, s.Leader, s.Voted.ID, s.Voted.DirectoryID.String(), s.Voters}
		}
		if l.Committed != nil {
			out.Committed = &DumpPosition{l.Committed.Epoch, l.Committed.Offset}
		}
		for _, k := range l.Voters {
			out.Voters = append(out.Voters, k.String())
		}
		v.Logs = append(v.Logs, out)
	}
	return v
}

func positions(ps []raft.OffsetAndEpoch) []DumpPosition {
	all := []DumpPosition{}
	for _, p := range ps {
		all = append(all, DumpPosition{p.Epoch, p.Offset})
	}
	return all
}

func printReport(w io.Writer, dir string, r *inspect.Report) error {
	var b strings.Builder
	line := func(name, format string, args ...any) {
		fmt.Fprintf(&b, "%-13s%s\n", name+":", fmt.Sprintf(format, args...))
	}
	line("directory", "%s: cluster %s, node %d, directory id %s", dir, r.Meta.ClusterID, r.Meta.NodeID, r.Meta.DirectoryID)
	if r.InUse {
		line("in use", "a member runs on it")
	}
	for _, l := range r.Logs {
		line("log", "%s: offsets %d to %d, records: %d, batches: %d, segments: %d, bytes: %d", l.Name, l.Start, l.End, l.Records, l.Batches,
			l.Segments, l.Bytes)
		if l.State != nil {
			line("election", "epoch %d, leader %s, voted for %s", l.State.Epoch, nodeOrNone(raft.ReplicaKey{ID: l.State.Leader}), nodeOrNone(l.State.Voted))
		}
		if len(l.Epochs) > 0 {
			line("epochs", "%s", joined(l.Epochs, "%d from offset %d"))
		}
		if l.Committed != nil {
			line("committed", "all before offset %d", l.Committed.Offset)
		}
		if len(l.Checkpoints) > 0 {
			line("checkpoints", "%s", joined(l.Checkpoints, "epoch %d up to offset %d"))
		}
		if len(l.Voters) > 0 {
			line("voters", "%s", strings.Trim(fmt.Sprint(l.Voters), "[]"))
		}
	}
	for _, f := range r.Findings {
		line(string(f.Severity), "%s: %s", f.Place(), f.What)
		if f.Do != "" && f.Severity != inspect.Note {
			line("what helps", "%s", f.Do)
		}
	}
	if r.Unlisted > 0 {
		fmt.Fprintf(&b, "and %d more\n", r.Unlisted)
	}
	if r.Whole() {
		b.WriteString("whole\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func joined(ps []raft.OffsetAndEpoch, format string) string {
	var all []string
	for _, p := range ps {
		all = append(all, fmt.Sprintf(format, p.Epoch, p.Offset))
	}
	return strings.Join(all, ", ")
}
