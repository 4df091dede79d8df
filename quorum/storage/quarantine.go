package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// Suffixes of directories next to the log directory <topic>-0.
const (
	quarantineSuffix  = ".damaged-" // followed by a number: corrupt files, kept for a user to examine
	replacementSuffix = ".new"      // the next log directory, while Quarantine runs
)

// Quarantine renames a corrupt log directory and puts an empty one in its place, so that the member
// can copy the log from the leader again. It returns the new name of the old directory. Call it when
// Open has failed with a Repairable error. timestamp is in milliseconds since 1970.
//
// The member keeps its identity and its vote. It may have acknowledged records of any epoch up to the
// one in quorum-state, and it no longer has them. So Quarantine writes the following epoch to the file
// "lacks". Until a leader reports what is really committed, the member then votes only for candidates
// whose log reaches that epoch.
//
// After a crash, Open finds either the old directory or the complete new one.
func Quarantine(fsys vfs.FS, dir string, o Options, timestamp int64) (kept string, err error) {
	o = o.withDefaults()
	lock, err := acquire(fsys, path.Join(dir, LockFile), o)
	if err != nil {
		return "", err
	}
	defer func() { err = ioFault(errors.Join(err, lock.Close())) }()

	logDir := path.Join(dir, o.Topic+"-0")
	files, err := replacementFiles(fsys, logDir, timestamp)
	if err != nil {
		return "", err
	}
	// The ballast holds no data, and its space may be needed now.
	if err := fsys.Remove(path.Join(logDir, BallastFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	fresh := logDir + replacementSuffix
	if err := removeLogDir(fsys, fresh); err != nil {
		return "", err
	}
	if err := makeDirs(fsys, dir, fresh); err != nil {
		return "", err
	}
	for _, f := range files {
		if err := vfs.WriteFileAtomic(fsys, path.Join(fresh, f.name), f.content); err != nil {
			return "", err
		}
	}
	if kept, err = nextQuarantine(fsys, logDir); err != nil {
		return "", err
	}
	if err := renameDir(fsys, logDir, kept); err != nil {
		return "", err
	}
	return kept, renameDir(fsys, fresh, logDir)
}

type smallFile struct {
	name    string
	content []byte
}

// replacementFiles returns the files of an empty log directory that replaces logDir.
func replacementFiles(fsys vfs.FS, logDir string, timestamp int64) ([]smallFile, error) {
	name := path.Join(logDir, StateFile)
	state, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fault(StateFileCorrupt, "%s is missing, and other files are corrupt: this member needs a new directory", name)
	}
	if err != nil {
		return nil, err
	}
	election, err := DecodeQuorumState(state)
	if err != nil {
		return nil, fault(StateFileCorrupt, "%s: %v", name, err)
	}

	// Only the epoch of this position affects votes, because every log with a later epoch also reaches the
	// committed offset. That offset is included to make the position meaningful in messages.
	lacks := raft.OffsetAndEpoch{Offset: 1, Epoch: min(election.Epoch, math.MaxInt32-1) + 1}
	raw, _ := vfs.ReadFile(fsys, path.Join(logDir, CommittedFile))
	if committed, err := DecodeCommitted(raw); err == nil {
		lacks.Offset = max(lacks.Offset, committed.Offset)
	}

	name = checkpointName(raft.OffsetAndEpoch{})
	bootstrap := readBootstrap(fsys, path.Join(logDir, name))
	if bootstrap == nil {
		bootstrap = bootstrapCheckpoint(timestamp, stateVersion(state), nil) // the member learns the voters from the leader's log
	}
	return []smallFile{{StateFile, state}, {LacksFile, EncodeCommitted(lacks)}, {name, bootstrap}, {SegmentName(0), nil}}, nil
}

// readBootstrap returns the content of the bootstrap checkpoint, or nil if it is missing or corrupt.
func readBootstrap(fsys vfs.FS, name string) []byte {
	c, err := openCheckpoint(fsys, name, raft.OffsetAndEpoch{}, false)
	if err != nil {
		return nil
	}
	c.file.release()
	if raw, err := vfs.ReadFile(fsys, name); err == nil {
		return raw
	}
	return nil
}

// finishQuarantine completes a Quarantine that crashed between its two renames.
func finishQuarantine(fsys vfs.FS, logDir string) error {
	if there, err := vfs.Exists(fsys, logDir); there || err != nil {
		return err
	}
	if there, err := vfs.Exists(fsys, logDir+replacementSuffix); !there || err != nil {
		return err
	}
	return renameDir(fsys, logDir+replacementSuffix, logDir)
}

// quarantineFiles moves single files that the log can do without to a new quarantine directory. Each
// move is durable before the next.
func (d *Dir) quarantineFiles(files []Damaged) error {
	if len(files) == 0 {
		return nil
	}
	kept, err := nextQuarantine(d.fs, d.Log.dir)
	if err != nil {
		return err
	}
	unmade := makeDirs(d.fs, d.path, kept)
	for _, f := range files {
		if isNoSpace(unmade) {
			err = d.fs.Remove(f.File) // free space is more urgent than keeping the file for inspection
		} else if err = unmade; err == nil {
			err = d.fs.Rename(f.File, path.Join(kept, path.Base(f.File)))
		}
		if err == nil {
			err = d.syncLogDir()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Quarantined lists the paths of the quarantine directories.
func (d *Dir) Quarantined() ([]string, error) {
	names, err := d.fs.List(d.path)
	names = slices.DeleteFunc(names, func(name string) bool { return !IsQuarantine(name) })
	for i, name := range names {
		names[i] = path.Join(d.path, name)
	}
	return names, ioFault(err)
}

// DeleteQuarantined deletes all quarantine directories, but no file that a user has put there.
// Any goroutine may call it.
func (d *Dir) DeleteQuarantined() error {
	dirs, err := d.Quarantined()
	for _, dir := range dirs {
		err = errors.Join(err, removeLogDir(d.fs, dir))
	}
	return err
}

// nextQuarantine returns an unused path for a quarantine directory.
func nextQuarantine(fsys vfs.FS, logDir string) (string, error) {
	for n := 1; ; n++ {
		name := fmt.Sprint(logDir, quarantineSuffix, n)
		if there, err := vfs.Exists(fsys, name); !there || err != nil {
			return name, err
		}
	}
}

func renameDir(fsys vfs.FS, from, to string) error {
	if err := fsys.Rename(from, to); err != nil {
		return err
	}
	if err := fsys.SyncDir(path.Dir(to)); err != nil {
		return &vfs.SyncError{Path: path.Dir(to), Err: err}
	}
	return nil
}

// removeLogDir removes the member's files from a former or unfinished log directory, and then the
// directory. That fails if it has other files, which stay. It does not follow a link.
func removeLogDir(fsys vfs.FS, dir string) error {
	info, err := fsys.Stat(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if info.Link {
		return fmt.Errorf("%s is a symbolic link: remove it", dir)
	}

	names, err := fsys.List(dir)
	for _, name := range names {
		if IsMemberFile(name) {
			err = errors.Join(err, fsys.Remove(path.Join(dir, name)))
		}
	}
	if err != nil {
		return err
	}
	return fsys.Remove(dir)
}
