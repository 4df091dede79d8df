package offline

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// FormatFlags holds the flags of kafka-storage format, including their short forms, plus
// --directory-id.
type FormatFlags struct {
	ClusterID, File    string
	Standalone         bool
	initialControllers string
	noInitial          bool
	IgnoreFormatted    bool
	DirectoryID        string
	features           []string
}

// Formatted is what -o json prints.
type Formatted struct {
	Directory   string `json:"directory"`
	ClusterID   string `json:"clusterId"`
	NodeID      int32  `json:"nodeId"`
	DirectoryID string `json:"directoryId"`
	Voters      int    `json:"voters"`  // number of initial voters
	Existed     bool   `json:"existed"` // the directory was already formatted
}

func newFormat(e *Env) *cobra.Command {
	var f FormatFlags
	cmd := &cobra.Command{
		Use:   "format --cluster-id ID --config FILE (--standalone | --initial-controllers LIST | --no-initial-controllers)",
		Short: "Initialize a member's empty directory",
		Long: `Initialize a member's empty directory, as kafka-storage format does: write the cluster id, node id and directory id, and
the initial voters of a new quorum. Each quorum needs its own cluster id: "quorum random-uuid" prints one.

Format the first voters of a new quorum with the same --initial-controllers (or a single voter with --standalone), and members
that join later with --no-initial-controllers. With controller.quorum.voters in the configuration, none of the three
is allowed. Formatting again succeeds and changes nothing if the ids are the same, and fails otherwise. Until a member has run,
it can also drop initial voters.`,
		Example: `  quorum format -t "$(quorum random-uuid)" -c quorum.properties --standalone
  CLUSTER_ID=$(quorum random-uuid)    # for three voters: make these two once, and take them to each machine
  VOTERS=0@q-0:9093:$(quorum random-uuid),1@q-1:9093:$(quorum random-uuid),2@q-2:9093:$(quorum random-uuid)
  quorum format -t "$CLUSTER_ID" -c quorum.properties -I "$VOTERS"`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().StringVarP(&f.ClusterID, "cluster-id", "t", "", "the quorum's id (required unless the configuration sets cluster.id)")
	cmd.Flags().StringVarP(&f.File, "config", "c", "", "the member's properties file (required)")
	cmd.Flags().BoolVarP(&f.Standalone, "standalone", "s", false, "a new quorum whose only voter is this member")
	cmd.Flags().StringVarP(&f.initialControllers, "initial-controllers", "I", "", "a new quorum with these voters: ID@HOST:PORT:DIRECTORY-ID,…")
	cmd.Flags().BoolVarP(&f.noInitial, "no-initial-controllers", "N", false, "join an existing quorum as an observer")
	cmd.Flags().BoolVarP(&f.IgnoreFormatted, "ignore-formatted", "g", false, "leave a formatted directory alone, whatever its ids")
	cmd.Flags().StringSliceVarP(&f.features, "feature", "f", nil, "level of a feature: kraft.version=1, or 0 with controller.quorum.voters")
	cmd.Flags().StringVar(&f.DirectoryID, "directory-id", "", "id of this directory (default: from --initial-controllers, else random)")
	o := program.OutputFlag(cmd)
	program.CheckFirst(cmd, func() error {
		if f.File == "" {
			return errors.New("--config is missing: expected the member's properties file")
		}
		return nil
	})
	cmd.RunE = func(*cobra.Command, []string) error {
		err := Format(e, f, *o)
		if fault, ok := errors.AsType[*storage.Fault](err); ok {
			e.WriteTerminationLog(fault)
		} else if errors.Is(err, storage.ErrDiskFull) {
			e.WriteTerminationLog(fmt.Errorf("%s: %w", replica.DiskFull, err))
		}
		return err
	}
	return cmd
}

func Format(e *Env, f FormatFlags, o program.Output) error {
	c, err := e.ReadConfig(f.File)
	if err != nil {
		return err
	}
	if f.ClusterID, err = f.clusterID(e, c); err != nil {
		return err
	}
	options, err := f.options(c)
	if err != nil {
		return err
	}
	options.Timestamp = time.Now().UnixMilli()
	if err := dropInitialVoters(e, c, options); err != nil {
		return err
	}
	_, err = storage.ReadMeta(e.FS, c.LogDir)
	existed := err == nil
	if !existed && backup.Unfinished(e.FS, c.LogDir) {
		return fmt.Errorf("%s holds an unfinished restore: run the same `quorum restore` again, or empty the directory", c.LogDir)
	}
	if err := storage.Format(e.FS, c.LogDir, options); err != nil {
		return err
	}
	meta, err := storage.ReadMeta(e.FS, c.LogDir)
	if err != nil {
		return err
	}
	if o == program.AsJSON {
		return program.PrintJSON(e.Stdout, Formatted{
			c.LogDir, meta.ClusterID, int32(meta.NodeID), meta.DirectoryID.String(),
			len(options.InitialVoters), existed,
		})
	}
	did := "formatted"
	if existed {
		did = "is formatted already:"
	}
	if existed {
		_, err = fmt.Fprintf(e.Stdout, "%s %s cluster %s, node %d, directory %s\n", c.LogDir, did, meta.ClusterID, meta.NodeID, meta.DirectoryID)
	} else {
		_, err = fmt.Fprintf(e.Stdout, "%s %s: cluster %s, node %d, directory %s\n", did, c.LogDir, meta.ClusterID, meta.NodeID, meta.DirectoryID)
	}
	return err
}

// clusterID returns the ID that the flag or the configuration gives the directory.
func (f FormatFlags) clusterID(e *Env, c *config.Config) (string, error) {
	switch {
	case c.RandomClusterID && f.ClusterID != "":
		return "", fmt.Errorf("--cluster-id %s: %s sets cluster.id=%s: remove one of them", f.ClusterID, c.File, config.RandomID)
	case c.RandomClusterID:
		if meta, err := storage.ReadMeta(e.FS, c.LogDir); err == nil {
			return meta.ClusterID, nil
		}
		drawn, err := storage.NewDirectoryID(nil)
		return drawn.String(), err
	case f.ClusterID == "" && c.ClusterID == "":
		return "", errors.New("--cluster-id is missing: expected the quorum's id")
	case f.ClusterID == "":
		return c.ClusterID, nil
	case c.ClusterID != "" && c.ClusterID != f.ClusterID:
		return "", fmt.Errorf("--cluster-id %s: %s sets cluster.id=%s: they must be the same", f.ClusterID, c.File, c.ClusterID)
	}
	return f.ClusterID, CheckClusterID(f.ClusterID)
}

// CheckClusterID checks the value of --cluster-id for a new quorum.
func CheckClusterID(id string) error {
	switch {
	case id == config.RandomID:
		return fmt.Errorf("--cluster-id %s: only a single voter's cluster.id can have this value: choose another id", id)
	case !config.ValidClusterID(id):
		return fmt.Errorf("--cluster-id %q: expected 1 to 128 printable ASCII characters without spaces", id)
	}
	return nil
}

// options validates the flags against each other and the configuration, as kafka-storage does, and
// returns what to write.
func (f FormatFlags) options(c *config.Config) (storage.FormatOptions, error) {
	o := storage.FormatOptions{ClusterID: f.ClusterID, NodeID: c.NodeID, Topic: c.TopicName, KRaftVersion: 1, IgnoreFormatted: f.IgnoreFormatted}
	if f.DirectoryID != "" {
		var err error
		if o.DirectoryID, err = raft.ParseUUID(f.DirectoryID); err != nil {
			return o, fmt.Errorf("--directory-id: %w", err)
		}
	}
	chosen := 0
	for _, set := range []bool{f.Standalone, f.initialControllers != "", f.noInitial} {
		if set {
			chosen++
		}
	}
	static := len(c.StaticVoters) > 0
	switch {
	case chosen > 1:
		return o, errors.New("use only one of --standalone, --initial-controllers and --no-initial-controllers")
	case static && (f.Standalone || f.initialControllers != ""):
		return o, fmt.Errorf("%s sets controller.quorum.voters: use neither --standalone nor --initial-controllers, or there would be two voter sets", c.File)
	case !static && chosen == 0:
		return o, errors.New("use one of --standalone, --initial-controllers and --no-initial-controllers")
	case c.ObserverOnly && (f.Standalone || f.initialControllers != ""):
		return o, fmt.Errorf("%s sets observer.only=true: use --no-initial-controllers", c.File)
	case static:
		o.KRaftVersion = 0
	case f.Standalone:
		if o.DirectoryID.IsZero() {
			var err error
			if o.DirectoryID, err = storage.NewDirectoryID(nil); err != nil {
				return o, err
			}
		}
		self, _ := raft.Find(c.Advertised, c.ControllerListener)
		if self.Port == 0 {
			return o, fmt.Errorf("%s advertises %s with port 0: use a fixed port, because it is stored in the voter set", c.File, c.ControllerListener)
		}
		o.InitialVoters = raft.VoterSet{{
			Key: raft.ReplicaKey{ID: c.NodeID, DirectoryID: o.DirectoryID}, Endpoints: []raft.Endpoint{self}, KRaft: raft.VersionRange{Max: 1},
		}}
	case f.initialControllers != "":
		voters, err := parseControllers(f.initialControllers, c.ControllerListener)
		if err != nil {
			return o, fmt.Errorf("--initial-controllers: %w", err)
		}
		self, ok := voters.ByID(c.NodeID)
		if !ok {
			return o, fmt.Errorf("--initial-controllers has no entry for node.id=%d of %s", c.NodeID, c.File)
		}
		if !o.DirectoryID.IsZero() && o.DirectoryID != self.Key.DirectoryID {
			return o, fmt.Errorf("--directory-id %s: --initial-controllers has %s for node %d: they must be the same", o.DirectoryID,
				self.Key.DirectoryID, c.NodeID)
		}
		o.DirectoryID, o.InitialVoters = self.Key.DirectoryID, voters
	}
	return o, f.checkFeatures(o.KRaftVersion, c.File)
}

// checkFeatures rejects a kraft.version that does not match the voters: 0 for static voters, else 1.
func (f FormatFlags) checkFeatures(kraftVersion int16, file string) error {
	for _, feature := range f.features {
		name, level, _ := strings.Cut(feature, "=")
		switch {
		case name != "kraft.version":
			return fmt.Errorf("--feature %s: expected kraft.version=LEVEL, there is no other feature", feature)
		case level == strconv.Itoa(int(kraftVersion)):
		case kraftVersion == 0:
			return fmt.Errorf("--feature %s: %s sets controller.quorum.voters: expected kraft.version=0", feature, file)
		default:
			return fmt.Errorf("--feature %s: %s has no controller.quorum.voters: expected kraft.version=1", feature, file)
		}
	}
	return nil
}

// parseControllers reads ID@HOST:PORT:DIRECTORY-ID,… (IPv6 in brackets).
func parseControllers(list, listener string) (raft.VoterSet, error) {
	var voters []raft.Voter
	for entry := range strings.SplitSeq(list, ",") {
		entry = strings.TrimSpace(entry)
		bad := func(why string) error {
			return fmt.Errorf("%q: %s: expected ID@HOST:PORT:DIRECTORY-ID", entry, why)
		}
		id, rest, ok := strings.Cut(entry, "@")
		n, err := strconv.ParseInt(id, 10, 32)
		if !ok || err != nil || n < 0 {
			return nil, bad("no node id")
		}
		cut := strings.LastIndexByte(rest, ':')
		if cut < 0 {
			return nil, bad("no directory id")
		}
		directory, err := raft.ParseUUID(rest[cut+1:])
		if err != nil || directory.IsZero() {
			return nil, bad(fmt.Sprintf("%q is no directory id", rest[cut+1:]))
		}
		host, port, err := config.ParseAddress(rest[:cut])
		if err != nil {
			return nil, bad(err.Error())
		}
		for _, v := range voters {
			if v.Key.DirectoryID == directory {
				return nil, bad(fmt.Sprintf("node %d has the same directory id", v.Key.ID))
			}
		}
		voters = append(voters, raft.Voter{
			Key:       raft.ReplicaKey{ID: raft.NodeID(n), DirectoryID: directory},
			Endpoints: []raft.Endpoint{{Name: listener, Host: host, Port: port}},
			KRaft:     raft.VersionRange{Max: 1},
		})
	}
	return raft.NewVoterSet(voters...)
}
