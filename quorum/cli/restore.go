package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/spf13/cobra"

	"github.com/kraft-operator/kraft-operator/internal/shellquote"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup/store"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/offline"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// restoreRun holds the flags of `quorum restore`.
type restoreRun struct {
	*location
	options                            backup.RestoreOptions
	file, toTime, ifEmpty, directoryID string
	destinationURL                     string
	destination                        store.Options
	out                                *program.Output
}

func newRestore(e *Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore URL --config FILE",
		Short: "Create the first voter of a new quorum from a backup",
		Long: `Restore a backup into the empty directory of a member, which becomes the only voter of a new quorum with a new cluster id.
The original quorum is not affected, and may still run. Without --to-time or --to-offset, the latest point is restored.
An unused format with the same ids is discarded first, even if the restore then fails.

Records keep their offsets, and consumer groups their positions. New records get offsets that the original never used. If the
point is damaged, not covered or ambiguous, the command fails and names the alternatives. After an interruption, run it again.

` + locationHelp,
		Example: `  quorum restore /mnt/backups/orders --dry-run
  quorum restore /mnt/backups/orders --config quorum.properties
  quorum restore s3://backups/orders --config quorum.properties --to-time 2026-12-26T10:00:00Z --key-file backup.key`,
	}
	r := &restoreRun{location: locationFlags(e, cmd), out: program.OutputFlag(cmd)}
	f, o := cmd.Flags(), &r.options
	f.StringVarP(&r.file, "config", "c", "", "the member's properties file (required, except with --dry-run)")
	f.StringVar(&r.toTime, "to-time", "", "restore the state at this time, in RFC 3339 with a time zone")
	f.Int64Var(&o.Request.ToOffset, "to-offset", 0, "restore all records before this offset (default: all)")
	f.StringVar(&o.Request.History, "history", "", "the history to restore, if the location holds several")
	f.StringVar(&o.Request.Chain, "chain", "", "the chain to restore, if chains contradict each other")
	f.StringVar(&o.Owner, "own", "", "restore only a history with this --name, and wait until no backup writes to it")
	f.StringVarP(&o.ClusterID, "cluster-id", "t", "", "id of the new quorum (default: cluster.id of the configuration, or random)")
	f.StringVar(&r.directoryID, "directory-id", "", "id of the new directory (default: random)")
	f.StringVar(&r.ifEmpty, "if-empty", "fail", "what to do if the location holds no object at all: fail, or start an empty quorum (start)")
	f.BoolVar(&o.DryRun, "dry-run", false, "only check the key, and print which point would be restored")
	r.destination = r.location.options
	f.StringVar(&r.destinationURL, "backup-url", "", "where the new quorum will be backed up, if not at URL; its offsets are not reused")
	for name, value := range map[string]*string{
		"endpoint": &r.destination.Endpoint, "region": &r.destination.Region, "addressing": &r.destination.Addressing,
		"ca-file": &r.destination.CAFile, "credentials-dir": &r.destination.CredentialsDir,
	} {
		f.StringVar(value, "backup-"+name, "", "--"+name+" for --backup-url")
	}
	program.CheckFirst(cmd, func() error { return r.check(f.Changed("to-time"), f.Changed("to-offset")) })
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		err := r.run(cmd)
		if err != nil {
			err = fmt.Errorf("restore %s: %w", r.location, err)
			reportFailure(e, "RESTORE_FAILED", err)
		}
		return err
	}
	return cmd
}

func (r *restoreRun) check(hasTime, hasOffset bool) (err error) {
	o := &r.options
	switch {
	case r.file == "" && !o.DryRun:
		return errors.New("--config is missing: expected the member's properties file")
	case hasTime && hasOffset:
		return errors.New("use only one of --to-time and --to-offset")
	case hasOffset && o.Request.ToOffset < 1:
		return fmt.Errorf("--to-offset %d: expected at least 1", o.Request.ToOffset)
	case r.ifEmpty != "fail" && r.ifEmpty != "start":
		return fmt.Errorf("--if-empty %q: expected fail or start", r.ifEmpty)
	case r.ifEmpty == "start" && (hasTime || hasOffset || o.Request != backup.Request{}):
		return errors.New("--if-empty start cannot be combined with a time, an offset, a history or a chain")
	}
	if o.ClusterID != "" {
		if err := offline.CheckClusterID(o.ClusterID); err != nil {
			return err
		}
	}
	if hasTime {
		if o.Request.ToTime, err = parseRestoreTime(r.toTime); err != nil {
			return err
		}
	}
	if r.directoryID != "" {
		if o.DirectoryID, err = raft.ParseUUID(r.directoryID); err != nil {
			return fmt.Errorf("--directory-id: %w", err)
		}
	}
	return nil
}

// parseRestoreTime parses --to-time: RFC 3339, or the forms that `date --rfc-3339` and git print. The
// text must include a time zone.
func parseRestoreTime(text string) (time.Time, error) {
	for _, layout := range []string{time.RFC3339, "2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05 -0700", "2006-01-02T15:04Z07:00"} {
		if t, err := time.Parse(layout, text); err == nil && t.Unix() > 0 {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("--to-time %q: expected a time with a zone, such as 2026-12-26T10:00:00Z or 2026-12-26T11:00:00+01:00", text)
}

func (r *restoreRun) run(cmd *cobra.Command) (err error) {
	e, o := r.env, r.options
	if o.Store, o.Keys, err = r.open(cmd); err != nil {
		return err
	}
	if r.destinationURL != "" {
		r.destination.InstanceRole = r.location.options.InstanceRole
		if o.Destination, err = store.Open(r.destinationURL, r.destination); err != nil {
			return fmt.Errorf("--backup-url: %w", err)
		}
	}
	if !o.DryRun {
		if err := r.readMember(&o); err != nil {
			return err
		}
		if err := offline.Unformat(e, o.Config, storage.Meta{ClusterID: o.ClusterID, NodeID: o.Config.NodeID, DirectoryID: o.DirectoryID}); err != nil {
			return err
		}
	}
	progress := e.ProgressLine()
	o.Progress = func(done, total int64) { progress.Show("restored %d of %d MiB", done>>20, total>>20) }
	o.Waiting = func(reason string) { fmt.Fprintln(e.Stderr, "waiting:", reason) }
	o.Warn = func(text string) { fmt.Fprintln(e.Stderr, "warning:", text) }
	result, err := backup.Restore(cmd.Context(), o)
	progress.End()
	switch {
	case r.ifEmpty == "start" && !o.DryRun && (errors.Is(err, backup.ErrEmpty) || errors.Is(err, backup.ErrFormatted)):
		return r.startEmpty(o, errors.Is(err, backup.ErrFormatted))
	case err != nil:
		return err
	case *r.out == program.AsJSON:
		return program.PrintJSON(e.Stdout, result)
	}
	point := fmt.Sprintf("all records before offset %d, as of %s (%s ago), from %s/%s", result.Offset, backup.FormatTime(result.Time),
		time.Since(result.Time).Round(time.Second), result.History, result.Chain)
	if o.DryRun {
		_, err = fmt.Fprintln(e.Stdout, "would restore", point)
		return err
	}
	self, _ := raft.Find(o.Config.Advertised, o.Config.ControllerListener)
	did := "restored"
	if result.Existed {
		did = "an earlier run already restored"
		point += "\nNothing was changed, and records that were appended since then are still there. To restore again, empty the directory."
	}
	_, err = fmt.Fprintf(e.Stdout, `%s %s
Node %d in %s is the only voter of the new cluster %s. New records start at offset %d.
Next, start it: %s
Then format and start each other member, with its own FILE, and add it as a voter:
  %s
  quorum run --config FILE
  %s
Restart every client, so that none keeps values that the restore has undone.
`, did, point, result.NodeID, result.Directory, result.ClusterID, result.NextOffset, shellquote.Command("quorum run --config %s", r.file),
		shellquote.Command("quorum format --cluster-id %s --no-initial-controllers --config FILE", result.ClusterID),
		shellquote.Command("quorum voter add --config FILE --bootstrap-controller %s", net.JoinHostPort(self.Host, fmt.Sprint(self.Port))))
	return err
}

func (r *restoreRun) readMember(o *backup.RestoreOptions) error {
	c, err := r.env.ReadConfig(r.file)
	switch {
	case err != nil:
		return err
	case c.ObserverOnly || len(c.StaticVoters) > 0:
		return fmt.Errorf("%s sets observer.only or controller.quorum.voters: remove it, because the member becomes the only voter", c.File)
	case o.ClusterID != "" && c.ClusterID != "" && o.ClusterID != c.ClusterID:
		return fmt.Errorf("--cluster-id %s: %s sets cluster.id=%s: they must be the same", o.ClusterID, c.File, c.ClusterID)
	}
	o.FS = r.env.FS
	o.Config = c
	o.ClusterID = cmp.Or(o.ClusterID, c.ClusterID)
	return nil
}

func (r *restoreRun) startEmpty(o backup.RestoreOptions, formatted bool) error {
	if !formatted {
		fmt.Fprintf(r.env.Stderr, "%s is empty, so the quorum starts empty\n", r.location)
	}
	id, err := storage.NewDirectoryID(nil)
	if err != nil {
		return err
	}
	// If the directory is already formatted, backup.Restore has checked its ids, so format may leave it
	// alone.
	flags := offline.FormatFlags{
		ClusterID: cmp.Or(o.ClusterID, id.String()), File: r.file, Standalone: true, DirectoryID: r.directoryID, IgnoreFormatted: formatted,
	}
	return offline.Format(r.env, flags, *r.out)
}
