package offline

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/internal/shellquote"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/internal/inspect"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

func newRecover(e *Env) *cobra.Command {
	var accept string
	var node int32
	cmd := &cobra.Command{
		Use:   "recover DIR…",
		Short: "Recover a quorum that has permanently lost a majority of its disks",
		Long: `Recover a quorum from the remaining directories (log.dirs) after most of its voters have permanently lost their disks.

Without --accept the command only reads. It prints a verdict: whose log would be kept, where it ends, and what is lost. With
--accept and the verdict's id, that directory becomes the only voter. Start it, then start the other members and add them
with quorum voter add. The cluster id and the records stay. New records get offsets at least 10^9 higher, so that a reader
that had seen lost records skips none of them.

The lost voters, and copies of their disks, must stay off. If a majority of them returned with records that this log lacks,
there would be two quorums, and each could acknowledge appends that the other never gets.

If a majority of the voters' disks remains, the command refuses: start those voters instead.

An observer's directory can also become the voter. With --node-id it takes the id of a lost voter; then set node.id and
remove observer.only in its properties file. After an interruption, run the same command again.`,
		Example: `  quorum recover /var/lib/quorum
  quorum recover /var/lib/quorum --accept b8tRS7h4TJ2Vt43Dp85v2A:7:1234`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return errors.New("no directory: expected log.dirs of each member that is left")
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&accept, "accept", "", "id of the verdict that you have read and accept: DIRECTORY-ID:EPOCH:OFFSET")
	cmd.Flags().Int32Var(&node, "node-id", -1, "node id that an observer's directory gets (default: its own)")
	o := program.OutputFlag(cmd)
	program.CheckFirst(cmd, func() error {
		if node < 0 && cmd.Flags().Changed("node-id") {
			return fmt.Errorf("--node-id %d: expected at least 0", node)
		}
		return nil
	})
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		dirs := make([]string, len(args))
		for i, arg := range args {
			dirs[i] = path.Clean(filepath.ToSlash(arg))
		}
		return recoverQuorum(e, dirs, accept, raft.NodeID(node), *o)
	}
	return cmd
}

// Verdict describes what a recovery would keep and lose. -o json prints it.
type Verdict struct {
	ID        string        `json:"id"` // the value to pass to --accept
	Kept      survivor      `json:"kept"`
	Committed *DumpPosition `json:"committed"` // newest position that any directory knows to be committed
	Lost      []string      `json:"lost"`      // voters whose directories were not given
	AtLeast   int64         `json:"atLeast"`   // number of offsets that are certainly lost; 0 if unknown
	Damaged   []string      `json:"damaged"`   // directories whose log cannot be kept, and why
	Recovered bool          `json:"recovered"` // the member is now the only voter

	topic string
}

// survivor is the data directory of a member that still has its disk.
type survivor struct {
	Directory   string     `json:"directory"`
	ClusterID   string     `json:"clusterId"`
	NodeID      int32      `json:"nodeId"`
	DirectoryID string     `json:"directoryId"`
	Epoch       raft.Epoch `json:"epoch"` // epoch of the last record
	End         int64      `json:"end"`   // offset after the last record
	Newest      *time.Time `json:"newest"`
	InUse       bool       `json:"inUse"`

	log    inspect.LogReport
	damage *inspect.Finding
}

func (s survivor) key() raft.ReplicaKey {
	id, _ := raft.ParseUUID(s.DirectoryID)
	return raft.ReplicaKey{ID: raft.NodeID(s.NodeID), DirectoryID: id}
}

func (s survivor) last() raft.OffsetAndEpoch {
	return raft.OffsetAndEpoch{Offset: s.End, Epoch: s.Epoch}
}

// voters returns the newest voter set in this log. Static voters have no directory id.
func (s survivor) voters() []raft.ReplicaKey {
	if len(s.log.Voters) > 0 || s.log.State == nil {
		return s.log.Voters
	}
	var all []raft.ReplicaKey
	for _, id := range s.log.State.Voters {
		all = append(all, raft.ReplicaKey{ID: id})
	}
	return all
}

func recoverQuorum(e *Env, dirs []string, accept string, node raft.NodeID, o program.Output) error {
	v, err := judge(e, dirs)
	if err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	if accept == "" && !v.Recovered {
		return v.print(e, o, dirs, node)
	}
	if err := v.recover(e, accept, node); err != nil {
		return fmt.Errorf("recover %s: %w", v.Kept.Directory, err)
	}
	if o == program.AsJSON {
		return program.PrintJSON(e.Stdout, v)
	}
	_, err = fmt.Fprintf(e.Stdout, `node %d (directory %s) is the only voter of cluster %s now, in %s
Start it: quorum run --config FILE
Then start the other members, and make each a voter again: quorum voter add --node-id ID
`, v.Kept.NodeID, v.Kept.DirectoryID, v.Kept.ClusterID, v.Kept.Directory)
	return err
}

// judge reads all directories and chooses the log to keep: the log of the member that Raft would
// elect.
func judge(e *Env, dirs []string) (*Verdict, error) {
	v := &Verdict{Lost: []string{}, Damaged: []string{}}
	var all []survivor
	progress := e.ProgressLine()
	defer progress.End()
	for _, dir := range dirs {
		s, err := readSurvivor(e, dir, progress)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(all, func(o survivor) bool { return o.ClusterID != s.ClusterID || o.log.Name != s.log.Name }); i >= 0 {
			return nil, fmt.Errorf("%s belongs to cluster %s (%s), and %s to cluster %s (%s): expected directories of one quorum",
				all[i].Directory, all[i].ClusterID, all[i].log.Name, dir, s.ClusterID, s.log.Name)
		}
		if i := slices.IndexFunc(all, func(o survivor) bool { return o.DirectoryID == s.DirectoryID }); i >= 0 {
			return nil, fmt.Errorf("%s and %s are the same directory or a copy of it: give each directory once", all[i].Directory, dir)
		}
		all = append(all, s)
	}
	whole := slices.DeleteFunc(slices.Clone(all), func(s survivor) bool { return s.damage != nil })
	if len(whole) == 0 {
		f := all[0].damage
		return nil, fmt.Errorf("%s is damaged: %s: %s. Nothing was changed. quorum dump --records shows what is still readable; "+
			"if there is a backup or another member's directory, recover from that",
			all[0].Directory, f.Place(), f.What)
	}
	v.Kept = slices.MaxFunc(whole, func(a, b survivor) int { return a.last().Compare(b.last()) })
	v.topic = strings.TrimSuffix(v.Kept.log.Name, "-0")
	v.ID = fmt.Sprintf("%s:%d:%d", v.Kept.DirectoryID, v.Kept.Epoch, v.Kept.End)
	if v.Kept.End == 0 {
		return nil, fmt.Errorf("%s holds no record: there is nothing to keep", v.Kept.Directory)
	}
	var committed raft.OffsetAndEpoch
	for _, s := range all {
		if s.damage != nil {
			v.Damaged = append(v.Damaged, fmt.Sprintf("%s: %s: %s", s.Directory, s.damage.Place(), s.damage.What))
		}
		for _, c := range []*raft.OffsetAndEpoch{s.log.Committed, s.log.Lacks} {
			if c != nil && c.Compare(committed) > 0 {
				committed = *c
				v.Committed = &DumpPosition{c.Epoch, c.Offset}
			}
		}
	}
	if v.Kept.last().Compare(committed) < 0 {
		v.AtLeast = max(1, committed.Offset-v.Kept.End)
	}
	return v, v.findLost(whole)
}

// findLost lists the voters whose directories are missing. It fails if the remaining voters can still
// elect a leader.
func (v *Verdict) findLost(whole []survivor) error {
	voters := v.Kept.voters()
	var here []string
	// electors counts the voters that would vote for the kept log. A voter would not if it knows of
	// committed records beyond that log.
	electors := 0
	for _, k := range voters {
		i := slices.IndexFunc(whole, func(s survivor) bool {
			return s.key() == k || k.DirectoryID.IsZero() && s.key().ID == k.ID
		})
		if i < 0 {
			v.Lost = append(v.Lost, k.String())
		} else {
			here = append(here, fmt.Sprintf("%s (%s)", k, whole[i].Directory))
			if lacks := whole[i].log.Lacks; lacks == nil || v.Kept.last().Compare(*lacks) >= 0 {
				electors++
			}
		}
	}
	if len(voters) == 1 && len(here) == 1 {
		v.Recovered = true
		return nil
	}
	if electors > len(voters)/2 {
		return fmt.Errorf("%d of the %d voters have their disks, a majority: %s. Start them, and nothing is lost", len(here), len(voters),
			strings.Join(here, ", "))
	}
	return nil
}

func readSurvivor(e *Env, dir string, progress *program.ProgressLine) (s survivor, err error) {
	r, err := inspect.Verify(e.FS, dir, func(done, total int64) { progress.Show("read %d of %d MiB of %s", done>>20, total>>20, dir) })
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			err = program.Cause(err)
		}
		return s, fmt.Errorf("%s: %w", dir, err)
	}
	if len(r.Logs) != 1 {
		return s, fmt.Errorf("%s holds %d logs of a quorum: expected one", dir, len(r.Logs))
	}
	s = survivor{
		Directory: dir, ClusterID: r.Meta.ClusterID, NodeID: int32(r.Meta.NodeID), DirectoryID: r.Meta.DirectoryID.String(), InUse: r.InUse,
		log: r.Logs[0], damage: r.Lost(),
	}
	last := s.log.Last
	s.Epoch, s.End = last.Epoch, last.Offset
	if s.log.Newest > 0 {
		s.Newest = new(time.UnixMilli(s.log.Newest).UTC())
	}
	return s, nil
}

// recover carries out an accepted verdict.
func (v *Verdict) recover(e *Env, accept string, node raft.NodeID) error {
	k := v.Kept
	switch {
	case v.Recovered && accept == "":
		return fmt.Errorf("node %d is the only voter already: start it with quorum run --config FILE", k.NodeID)
	case v.Recovered && !strings.HasPrefix(accept, k.DirectoryID+":"), !v.Recovered && accept != v.ID:
		return fmt.Errorf("--accept %s: the verdict is %s now: run the command without --accept, and read it again", accept, v.ID)
	case k.InUse:
		return errors.New("a process runs on this directory: stop it first")
	case node != raft.None && node != k.key().ID && slices.ContainsFunc(k.voters(), func(voter raft.ReplicaKey) bool { return voter.ID == k.key().ID }):
		return fmt.Errorf("--node-id %d: this is the directory of voter %d, which keeps its id: leave the option out", node, k.NodeID)
	}
	done, err := storage.RecoverQuorum(e.FS, k.Directory, storage.QuorumRecovery{
		Topic: v.topic, Last: k.last(), NodeID: node, Timestamp: time.Now().UnixMilli(),
	})
	if err != nil {
		return err
	}
	v.Recovered, v.Kept.NodeID = true, int32(done.Voter.ID)
	return nil
}

func (v *Verdict) print(e *Env, o program.Output, dirs []string, node raft.NodeID) error {
	if o == program.AsJSON {
		return program.PrintJSON(e.Stdout, v)
	}
	var b strings.Builder
	line := func(name, format string, args ...any) {
		fmt.Fprintf(&b, "%-11s%s\n", name+":", fmt.Sprintf(format, args...))
	}
	k := v.Kept
	newest := ""
	if k.Newest != nil {
		newest = ", the newest of " + k.Newest.Format(time.RFC3339)
	}
	line("kept", "the log of node %d in %s: all records before offset %d, epoch %d%s", k.NodeID, k.Directory, k.End, k.Epoch, newest)
	if v.Committed != nil {
		line("committed", "all before offset %d, as far as these directories show", v.Committed.Offset)
	}
	line("no disk", "voters %s", cmp.Or(strings.Join(v.Lost, ", "), "that this log does not name"))
	for _, d := range v.Damaged {
		line("damaged", "%s", d)
	}
	if v.AtLeast > 0 {
		line("lost", "the committed records of at least %d offsets, and possibly more", v.AtLeast)
	} else {
		line("lost", "possibly the newest records, if only the lost voters had them")
	}
	if k.InUse {
		line("in use", "a process runs on %s: stop it before you accept", k.Directory)
	}
	again := shellquote.Command("quorum recover %s", dirs)
	if node != raft.None {
		again += fmt.Sprintf(" --node-id %d", node)
	}
	fmt.Fprintf(&b, `
Nothing was changed. If another member's directory is left, name it, too: the best log is kept. The voters without a disk must stay
off for good. If you accept this:

  %s --accept %s
`, again, shellquote.Word(v.ID))
	_, err := e.Stdout.Write([]byte(b.String()))
	return err
}
