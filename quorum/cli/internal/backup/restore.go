package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup/store"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/inspect"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/state"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

const (
	// workDir is the subdirectory in which a restore builds the new directory. Its presence marks an unfinished restore.
	workDir  = "restore.tmp"
	metaFile = "meta.properties"
	lockFile = ".lock"
)

var (
	// ErrEmpty means that a complete listing of the location found no object.
	ErrEmpty = errors.New("the location is empty") // the operator matches this text
	// ErrFormatted means that the directory already belongs to a quorum that was not restored.
	ErrFormatted = errors.New("already formatted, and not by a restore: a restore needs an empty directory")
)

// RestoreOptions describe a restore.
type RestoreOptions struct {
	Store   store.Store
	Keys    Keys
	Request Request
	// Owner, if set, makes the restore safe to run unattended. The history must have this owner, and the
	// restore waits until no backup writes to the history. As a result, a copied Kubernetes manifest does
	// not clone a running quorum, and the restore includes the last object of a backup that is just
	// stopping. It ignores the histories of other owners and origins, and origins without records.
	Owner  string
	DryRun bool // only choose and confirm the point
	// Destination is where the new quorum will be backed up, if that is not Store. The offsets jump past those in it too.
	Destination store.Store

	FS          vfs.FS
	Config      *config.Config // the configuration of the member that becomes the only voter
	ClusterID   string         // if empty, a random one
	DirectoryID raft.UUID      // if zero, a random one

	Progress func(done, total int64) // reports bytes of objects restored and in total; may be nil
	Waiting  func(reason string)     // called while the restore waits for a backup to stop; may be nil
	Warn     func(text string)       // may be nil
}

// Result is the outcome of a restore.
type Result struct {
	status.Restored
	Directory   string `json:"directory"`
	ClusterID   string `json:"clusterId"`
	NodeID      int32  `json:"nodeId"`
	DirectoryID string `json:"directoryId"`
	Existed     bool   `json:"existed"` // an earlier run had already finished
}

// Restore makes an empty directory the only voter of a new quorum. meta.properties is written last, so no member starts on an
// unfinished restore, and running Restore again starts over.
func Restore(ctx context.Context, o RestoreOptions) (Result, error) {
	if o.DryRun {
		c, err := o.choose(ctx)
		if err != nil {
			return Result{}, err
		}
		return Result{Restored: c.points[0].restored(o.Request, c.next)}, nil
	}
	dir := o.Config.LogDir
	if formatted, err := vfs.Exists(o.FS, path.Join(dir, metaFile)); err != nil {
		return Result{}, err
	} else if formatted {
		return o.existing()
	}
	lock, resumed, err := o.claimDirectory()
	if err != nil {
		return Result{}, err
	}
	defer lock.Close()
	c, err := o.choose(ctx)
	if errors.Is(err, ErrEmpty) && resumed {
		return Result{}, fmt.Errorf("the location is empty now, but %s holds an unfinished restore: check the URL", dir)
	} else if err != nil {
		return Result{}, err
	}
	if slices.ContainsFunc(c.catalog.Histories, func(h *History) bool { return h.clusterID() == o.ClusterID }) {
		return Result{}, fmt.Errorf("cluster id %s already has a history in this location: a restore needs a new one", o.ClusterID)
	}
	var first error
	for _, p := range c.points {
		restored, err := o.restorePoint(ctx, c, p)
		if err == nil {
			return o.result(restored)
		}
		first = cmp.Or(first, err)
		if !isDamage(err) && !errors.Is(err, fs.ErrPermission) { // another chain may be intact, or not archived
			break
		}
	}
	// Free the space, but keep the work directory itself, which marks the restore as unfinished.
	return Result{}, errors.Join(first, emptyMemberDir(o.FS, path.Join(dir, workDir)))
}

// claimDirectory locks a directory that is empty or holds an unfinished restore, and reports which of the two it is.
func (o RestoreOptions) claimDirectory() (lock io.Closer, resumed bool, err error) {
	dir := o.Config.LogDir
	if err := o.FS.MkdirAll(dir); err != nil {
		return nil, false, err
	}
	if lock, err = o.FS.Lock(path.Join(dir, lockFile)); err != nil {
		return nil, false, fmt.Errorf("%s: %w", dir, err)
	}
	names, err := o.FS.List(dir)
	resumed = slices.Contains(names, workDir)
	for _, name := range names {
		if !o.mayOverwrite(name, resumed) {
			err = fmt.Errorf("%s contains %s: a restore needs an empty directory", dir, name)
		}
	}
	err = cmp.Or(err, checkRemovable(o.FS, path.Join(dir, workDir)), checkRemovable(o.FS, path.Join(dir, o.logDirName())))
	if err != nil {
		return nil, false, errors.Join(err, lock.Close())
	}
	return lock, resumed, nil
}

// mayOverwrite reports whether an entry of the member's directory holds no records of an earlier quorum.
func (o RestoreOptions) mayOverwrite(name string, resumed bool) bool {
	switch name {
	case lockFile, "lost+found", workDir, metaFile + ".tmp":
		return true
	case o.logDirName():
		return resumed || !o.hasRun() // an interrupted restore with `--if-empty start` leaves an unfinished format
	default:
		return false
	}
}

func (o RestoreOptions) logDirName() string { return o.Config.TopicName + "-0" }

// hasRun reports whether the log directory may contain more than the bootstrap checkpoint.
func (o RestoreOptions) hasRun() bool {
	names, err := o.FS.List(path.Join(o.Config.LogDir, o.logDirName()))
	onlyBootstrap := len(names) == 1 && strings.HasPrefix(names[0], "00000000000000000000-0000000000.checkpoint")
	return err != nil || (len(names) > 0 && !onlyBootstrap)
}

func (p Point) restored(r Request, next raft.OffsetAndEpoch) status.Restored {
	return status.Restored{
		Origin: p.Chain.manifest.Origin, History: p.Chain.history, Chain: p.Chain.Name, Request: r.String(),
		Time: p.Time, Offset: p.Offset, NextOffset: next.Offset,
	}
}

func (o RestoreOptions) restorePoint(ctx context.Context, chosen choice, p Point) (status.Restored, error) {
	c, restored := o.Config, p.restored(o.Request, chosen.next)
	work, logDir := path.Join(c.LogDir, workDir), path.Join(c.LogDir, o.logDirName())
	if err := errors.Join(emptyMemberDir(o.FS, work), syncDirs(o.FS, path.Dir(c.LogDir), c.LogDir), removeMemberDir(o.FS, logDir)); err != nil {
		return restored, err
	}
	r := &replayer{
		store: o.Store, keys: o.Keys, progress: o.Progress, compact: c.TopicMode == config.Keyed, deleteRetention: c.DeleteRetention,
	}
	format := storage.FormatOptions{ClusterID: o.ClusterID, NodeID: c.NodeID, DirectoryID: o.DirectoryID, Topic: c.TopicName}
	options := storage.Options{TopicID: c.TopicID, SegmentBytes: min(c.SegmentBytes, 64<<20), Reserve: c.ReserveBytes}
	if err := chosen.catalog.build(ctx, r, p, restored, chosen.next.Epoch, target{o.FS, work, format, options}); err != nil {
		return restored, err
	}
	if err := o.FS.Rename(path.Join(work, o.logDirName()), logDir); err != nil {
		return restored, err
	}
	if err := syncDirs(o.FS, work, c.LogDir); err != nil {
		return restored, err
	}
	if err := o.FS.Rename(path.Join(work, metaFile), path.Join(c.LogDir, metaFile)); err != nil {
		return restored, err
	}
	if err := o.FS.SyncDir(c.LogDir); err != nil {
		return restored, err
	}
	return restored, removeMemberDir(o.FS, work)
}

// target is an empty directory, and the member that it is for.
type target struct {
	fs      vfs.FS
	dir     string
	format  storage.FormatOptions
	options storage.Options
}

// build writes a complete, verified member directory. Restores and checks share it.
func (c *Catalog) build(ctx context.Context, r *replayer, p Point, restored status.Restored, epoch raft.Epoch, t target) error {
	if t.format.ClusterID == "" {
		id, err := storage.NewDirectoryID(nil)
		if err != nil {
			return err
		}
		t.format.ClusterID = id.String()
	}
	now := time.Now().UnixMilli()
	t.format.KRaftVersion, t.format.Timestamp = 1, now
	if err := storage.Format(t.fs, t.dir, t.format); err != nil {
		return err
	}
	t.options.NodeID, t.options.Topic = t.format.NodeID, t.format.Topic
	dir, err := storage.Open(t.fs, t.dir, t.options)
	if err != nil {
		return err
	}
	good, err := r.replay(ctx, dir, p)
	if err == nil {
		value, _ := json.Marshal(restored) // cannot fail: strings, numbers and a time
		next := raft.OffsetAndEpoch{Offset: restored.NextOffset, Epoch: epoch}
		mode := record.Opaque
		if r.compact {
			mode = record.Keyed
		}
		err = dir.BecomeSoleVoter(next, mode, now, record.GroupRecord{Key: []byte(status.RestoredKey), Value: value})
	}
	if err != nil {
		dir.Abandon()
		return c.withLastGoodPoint(p.Chain, good, err)
	}
	dir.MarkCommitted(0, restored.NextOffset) // so that later damage is not mistaken for a torn tail
	if err := dir.Close(); err != nil {
		return err
	}
	report, err := inspect.Verify(t.fs, t.dir, nil)
	if err != nil {
		return err
	}
	if finding := report.Lost(); finding != nil {
		return damaged(p.Chain.path(), "restores to an invalid directory: %s: %s", finding.Place(), finding.What)
	}
	return nil
}

// existing handles a directory that is already formatted. It succeeds only if the directory is the
// result of the same restore.
func (o RestoreOptions) existing() (Result, error) {
	c := o.Config
	dir, err := storage.Open(o.FS, c.LogDir, storage.Options{ClusterID: o.ClusterID, NodeID: c.NodeID, Topic: c.TopicName, TopicID: c.TopicID})
	if err != nil {
		return Result{}, fmt.Errorf("the directory is not empty: %w", err)
	}
	var snapshot storage.CheckpointInfo
	if all := dir.Checkpoints(); len(all) > 0 {
		snapshot = all[len(all)-1]
	}
	restored, err := readRestored(dir, snapshot, dir.Log.End())
	switch err = errors.Join(err, dir.Close()); {
	case err != nil:
		return Result{}, err
	case cmp.Or(o.DirectoryID, dir.Meta().DirectoryID) != dir.Meta().DirectoryID:
		return Result{}, fmt.Errorf("%s is already formatted with directory id %s, not %s", c.LogDir, dir.Meta().DirectoryID, o.DirectoryID)
	case restored == nil:
		return Result{}, fmt.Errorf("%s is %w", c.LogDir, ErrFormatted)
	case restored.Request != o.Request.String(), cmp.Or(o.Request.History, restored.History) != restored.History,
		cmp.Or(o.Request.Chain, restored.Chain) != restored.Chain:
		return Result{}, fmt.Errorf("%s already holds another restore (%s of %s/%s): a restore needs an empty directory",
			c.LogDir, restored.Request, restored.History, restored.Chain)
	}
	result, err := o.result(*restored)
	result.Existed = true
	_ = removeMemberDir(o.FS, path.Join(c.LogDir, workDir)) // the member ignores what remains
	return result, err
}

func (o RestoreOptions) result(restored status.Restored) (Result, error) {
	meta, err := storage.ReadMeta(o.FS, o.Config.LogDir)
	return Result{
		Restored: restored, Directory: o.Config.LogDir,
		ClusterID: meta.ClusterID, NodeID: int32(meta.NodeID), DirectoryID: meta.DirectoryID.String(),
	}, err
}

// readRestored returns the record that a restore left in the quorum's consumer group state, or nil if
// the quorum was not restored. It reads the snapshot, and the log up to the offset upTo.
func readRestored(dir *storage.Dir, snapshot storage.CheckpointInfo, upTo int64) (*status.Restored, error) {
	groups := state.NewGroups()
	groups.Begin(snapshot.ID.Offset, snapshot.Groups)
	err := dir.Log.Walk(snapshot.ID.Offset, upTo, func(b record.Batch) error {
		groups.Append(b)
		groups.Committed(b.NextOffset())
		return nil
	})
	value := groups.Value(status.RestoredKey)
	if err != nil || value == nil {
		return nil, err
	}
	restored := &status.Restored{}
	return restored, json.Unmarshal(value, restored)
}

func syncDirs(fsys vfs.FS, dirs ...string) error {
	for _, dir := range dirs {
		// The parent of a mount point may be unreadable.
		if err := fsys.SyncDir(dir); err != nil && !errors.Is(err, fs.ErrPermission) && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Unfinished reports whether a restore into dir is running or was interrupted.
func Unfinished(fsys vfs.FS, dir string) bool {
	there, _ := vfs.Exists(fsys, path.Join(dir, workDir))
	return there
}
