package offline

import (
	"path"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/inspect"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// This file takes back the format of a directory on which no member has run. Such a directory has no vote and no record, so
// it may start with other voters. That happens when a quorum that waits for its volumes is reduced, or restored instead.

// Unformat turns an unused directory with exactly these ids into an unfinished format, which format and restore accept. It
// leaves any other directory alone.
func Unformat(e *Env, c *config.Config, ids storage.Meta) error {
	if !unused(e, c, ids) {
		return nil
	}
	if err := e.FS.Remove(path.Join(c.LogDir, storage.MetaFile)); err != nil {
		return err
	}
	return e.FS.SyncDir(c.LogDir)
}

// dropInitialVoters unformats an unused directory whose initial voters are those of o and more. It never adds voters, so a
// delayed run of the earlier command cannot undo it.
func dropInitialVoters(e *Env, c *config.Config, o storage.FormatOptions) error {
	ids := storage.Meta{ClusterID: o.ClusterID, NodeID: o.NodeID, DirectoryID: o.DirectoryID}
	if o.IgnoreFormatted || len(o.InitialVoters) == 0 || !unused(e, c, ids) {
		return nil
	}
	report, err := inspect.Verify(e.FS, c.LogDir, nil)
	if err != nil || len(report.Logs) != 1 {
		return err
	}
	earlier := report.Logs[0].Voters
	adds := slices.ContainsFunc(o.InitialVoters, func(v raft.Voter) bool { return !slices.Contains(earlier, v.Key) })
	if adds || len(o.InitialVoters) == len(earlier) {
		return nil
	}
	return Unformat(e, c, ids)
}

// unused reports whether the directory has exactly these ids, and its log holds nothing but the initial voters.
func unused(e *Env, c *config.Config, ids storage.Meta) bool {
	meta, err := storage.ReadMeta(e.FS, c.LogDir)
	if err != nil || meta != ids {
		return false
	}
	// A member creates the lock file before it does anything else.
	top, err := e.FS.List(c.LogDir)
	if err != nil || slices.Contains(top, storage.LockFile) {
		return false
	}
	names, err := e.FS.List(path.Join(c.LogDir, c.TopicName+"-0"))
	if err != nil || len(names) != 1 {
		return false
	}
	id, isCheckpoint := storage.ParseCheckpointName(names[0])
	return isCheckpoint && id.Offset == 0
}
