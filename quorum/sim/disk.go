package sim

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// disk is one member's file system. It observes the calls of package storage, and so knows
// independently what the log contains, what would survive a power failure, and what quorum-state says.
type disk struct {
	vfs.FS
	mem *vfs.Mem
	log shadow

	// state is the content of quorum-state as it was last renamed into place. durableState is the content
	// that would survive a power failure.
	state, durableState *raft.ElectionState
	stateSynced         bool                     // the bytes of state are durable, though its directory entry may not be
	spareSynced         bool                     // the bytes of quorum-state.tmp are durable
	onState             func(raft.ElectionState) // called whenever durableState changes

	checkpoints  []raft.OffsetAndEpoch // the checkpoint files in the log directory
	onCheckpoint func(name string)     // called when a checkpoint is renamed into place
	covered      func(offset int64) []*batch

	lock io.Closer // the directory lock that the running process holds
	cuts int       // batches truncated since the oracle's last check
	cut  int       // the number of truncations that have removed batches

	// Faults that are about to happen.
	crashIn       int    // the process crashes at the crashIn-th modifying call from now; 0: never
	failSync      syncOf // the next fsync of this kind fails
	failed        syncOf // the kind of fsync that has failed; the process must then exit
	full          bool   // there is little or no free space
	wasFull       bool   // at any time
	hidesFullDisk bool   // FreeSpace reports plenty of space even while the disk is full

	syncs int // successful fsyncs
	// poison imitates Linux after a failed fsync. For each such file, it holds the position from which the
	// data was not written, although the kernel has marked its pages clean. Later fsyncs succeed without
	// making that data durable, until the process writes it again.
	poison map[string]int64

	// yield is set while a background job runs as a coroutine (see interleave.go). It suspends the job,
	// and returns false if the process has died meanwhile.
	yield func(struct{}) bool

	plant *plant
}

func newDisk(mem *vfs.Mem, p *plant) *disk {
	return &disk{FS: mem, mem: mem, poison: map[string]int64{}, plant: p}
}

// syncOf is the kind of file that an fsync makes durable.
type syncOf int

const (
	nothing    syncOf = iota
	aSegment          // a segment of the log
	aVote             // quorum-state.tmp
	aVotesName        // the directory, after quorum-state was renamed into it
)

// died is the panic value that crashes a process between two file system calls.
type died struct{ d *disk }

// change is called before each file system call that modifies the disk. It counts crashIn down, and
// crashes the process at zero.
func (d *disk) change() {
	if d.crashIn > 0 {
		d.crashIn--
		if d.crashIn == 0 {
			panic(died{d})
		}
	}
}

// fill limits the free space to the given bytes, until drain is called.
func (d *disk) fill(space int64) {
	const plenty = 1 << 40
	d.mem.SetCapacity(plenty)
	free, err := d.mem.FreeSpace("/")
	if err != nil {
		panic(err)
	}
	d.mem.SetCapacity(plenty - free + max(space, 1)) // a capacity of 0 would mean no limit
	d.full, d.wasFull = true, true
}

func (d *disk) drain() {
	d.mem.SetCapacity(0)
	d.full = false
}

// FreeSpace returns the free space. If hidesFullDisk is set, it overstates it, as happens under a
// quota.
func (d *disk) FreeSpace(name string) (int64, error) {
	free, err := d.FS.FreeSpace(name)
	if d.full && d.hidesFullDisk {
		free += 1 << 40
	}
	return free, err
}

// diskReserve is the free space that a member tries to keep.
const diskReserve = 4 << 10

// release frees the lock and the pending faults of a process that has exited.
func (d *disk) release() {
	if d.lock != nil {
		_ = d.lock.Close()
	}
	d.lock = nil
	d.crashIn = 0
	d.failSync = nothing
	d.failed = nothing
}

func (d *disk) Lock(name string) (io.Closer, error) {
	l, err := d.FS.Lock(name)
	d.lock = l
	return l, err
}

// powerCut simulates a power failure. Each unsynced sector or directory entry survives with the given
// probability.
func (d *disk) powerCut(dice dice, survives float64) {
	d.mem = d.mem.CrashClone(dice.Rand, survives)
	d.FS = d.mem
	d.rescan()
}

// rescan rereads the disk while no process runs. Everything on it counts as durable.
func (d *disk) rescan() {
	d.log = shadow{}
	d.state = nil
	d.durableState = nil
	d.checkpoints = nil
	clear(d.poison)
	tops, err := d.mem.List(dataDir)
	if err != nil {
		return
	}
	for _, top := range tops {
		dir := path.Join(dataDir, top)
		names, err := d.mem.List(dir)
		if err != nil {
			continue // top is a file, not a directory
		}
		for _, name := range names { // sorted: segments in the order of their offsets
			switch full := path.Join(dir, name); {
			case isSegment(full):
				if b, err := vfs.ReadFile(d.mem, full); err == nil {
					if len(d.log.segments) == 0 {
						d.log.adopt(d.covered(segmentBase(full)))
					}
					d.log.rescan(full, b)
				}
			case isCheckpoint(full):
				d.checkpoints = append(d.checkpoints, checkpointID(full))
			case isState(full):
				d.readState(full)
				d.durableState = d.state
			}
		}
	}
	d.stateSynced, d.spareSynced = true, true
}

func isSegment(name string) bool { return strings.HasSuffix(name, ".log") && inLogDir(name) }
func isState(name string) bool   { return path.Base(name) == "quorum-state" && inLogDir(name) }
func isSpare(name string) bool   { return path.Base(name) == "quorum-state.tmp" && inLogDir(name) }

// inLogDir reports whether a file is in the log directory, and not in a quarantine directory.
func inLogDir(name string) bool { return strings.HasSuffix(path.Dir(name), "-0") }

// readState parses quorum-state on its own, so that a mistake in package storage is not repeated here.
func (d *disk) readState(name string) {
	b, err := vfs.ReadFile(d.mem, name)
	if err != nil {
		return
	}
	var f struct {
		LeaderID    raft.NodeID `json:"leaderId"`
		LeaderEpoch raft.Epoch  `json:"leaderEpoch"`
		VotedID     raft.NodeID `json:"votedId"`
		VotedDir    string      `json:"votedDirectoryId"`
	}
	if json.Unmarshal(b, &f) != nil {
		return
	}
	s := raft.ElectionState{Epoch: f.LeaderEpoch, Leader: f.LeaderID, Voted: raft.ReplicaKey{ID: f.VotedID}}
	if f.VotedDir != "" {
		s.Voted.DirectoryID, _ = raft.ParseUUID(f.VotedDir)
	}
	d.state = &s
}

func (d *disk) file(name string, f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &watchedFile{File: f, d: d, name: name}, nil
}

func (d *disk) Open(name string) (vfs.File, error) {
	f, err := d.FS.Open(name)
	return d.file(name, f, err)
}

func (d *disk) OpenReadWrite(name string) (vfs.File, error) {
	f, err := d.FS.OpenReadWrite(name)
	return d.file(name, f, err)
}

func (d *disk) Create(name string) (vfs.File, error) {
	d.change()
	f, err := d.FS.Create(name)
	if err == nil && isSegment(name) {
		// A segment that starts beyond the log's end means that a checkpoint has replaced the log.
		if base := segmentBase(name); base > d.log.end {
			d.log.adopt(d.covered(base))
		}
		d.log.create(name)
	}
	return d.file(name, f, err)
}

func (d *disk) Rename(from, to string) error {
	d.change()
	if err := d.FS.Rename(from, to); err != nil {
		return err
	}
	if isSegment(from) {
		d.log.remove(from)
	}
	if isSegment(to) {
		info, err := d.FS.Stat(to)
		if err != nil {
			return err
		}
		d.log.copyEnd(to, info.Size)
	}
	if isState(to) {
		d.replaceState(to)
	}
	if isCheckpoint(to) {
		d.checkpoints = append(d.checkpoints, checkpointID(to))
		if d.onCheckpoint != nil {
			d.onCheckpoint(to)
		}
	}
	return nil
}

func (d *disk) Exchange(a, b string) error {
	d.change()
	if err := d.FS.Exchange(a, b); err != nil {
		return err
	}
	if isState(b) {
		d.replaceState(b)
	}
	return nil
}

// replaceState records that quorum-state.tmp has become quorum-state.
func (d *disk) replaceState(name string) {
	d.readState(name)
	d.stateSynced, d.spareSynced = d.spareSynced, d.stateSynced
}

func (d *disk) Remove(name string) error {
	d.change()
	if err := d.FS.Remove(name); err != nil {
		return err
	}
	if isSegment(name) {
		d.log.remove(name)
	}
	if isCheckpoint(name) {
		d.checkpoints = slices.DeleteFunc(d.checkpoints, func(id raft.OffsetAndEpoch) bool { return id == checkpointID(name) })
	}
	return nil
}

func (d *disk) SyncDir(dir string) error {
	d.change()
	if d.plant.keepsDirUnsynced(dir, d.state != d.durableState) {
		return nil
	}
	if d.failSync == aVotesName && d.state != d.durableState {
		d.failSync, d.failed = nothing, aVotesName
		return syscall.EIO
	}
	if err := d.FS.SyncDir(dir); err != nil {
		return err
	}
	d.syncs++
	d.log.syncDir(dir)
	if d.state != d.durableState && d.stateSynced && strings.HasSuffix(dir, "-0") {
		d.durableState = d.state
		if d.onState != nil {
			d.onState(*d.state)
		}
	}
	return nil
}

// watchedFile is an open file.
type watchedFile struct {
	vfs.File
	d    *disk
	name string
}

func (f *watchedFile) WriteAt(p []byte, off int64) (int, error) {
	f.d.change()
	if from, ok := f.d.poison[f.name]; ok && off <= from {
		delete(f.d.poison, f.name) // the pages are dirty again
	}
	if isSpare(f.name) {
		f.d.spareSynced = false
	}
	same := isSegment(f.name) && f.holds(p, off)
	n, err := f.File.WriteAt(p, off)
	if isSegment(f.name) && !same {
		f.d.log.write(f.name, off, p[:n])
	}
	return n, err
}

// holds reports whether the file already has the bytes p at off. Crash recovery writes the last
// batches of the log again, with the same bytes and in pieces of any size. The shadow log must ignore
// those writes, because they change neither the content nor its durability.
func (f *watchedFile) holds(p []byte, off int64) bool {
	if size, err := f.Size(); err != nil || off+int64(len(p)) > size {
		return false
	}
	old := make([]byte, len(p))
	_, err := f.ReadAt(old, off)
	return (err == nil || errors.Is(err, io.EOF)) && bytes.Equal(old, p)
}

func (f *watchedFile) Truncate(size int64) error {
	f.d.change()
	if f.d.plant.skipsTruncate(f.name) {
		return nil
	}
	if err := f.File.Truncate(size); err != nil {
		return err
	}
	if isSegment(f.name) {
		if n := len(f.d.log.batches); n > 0 {
			f.d.log.truncate(f.name, size)
			f.d.cut += min(1, n-len(f.d.log.batches)) // truncating preallocated zeros does not count
			f.d.cuts += n - len(f.d.log.batches)
		}
	}
	return nil
}

func (f *watchedFile) Allocate(size int64) error {
	f.d.change()
	return f.File.Allocate(size)
}

func (f *watchedFile) Sync() error {
	f.d.change()
	switch {
	case f.d.failSync == aSegment && isSegment(f.name):
		f.d.poison[f.name] = f.d.log.segment(f.name).synced
		f.d.failSync, f.d.failed = nothing, aSegment
		return syscall.EIO
	case f.d.failSync == aVote && isSpare(f.name):
		f.d.poison[f.name] = 0
		f.d.failSync, f.d.failed = nothing, aVote
		return syscall.EIO
	}
	if _, ok := f.d.poison[f.name]; ok {
		return nil
	}
	if f.d.plant.skipsSync(f.name) {
		return nil
	}
	if err := f.File.Sync(); err != nil {
		return err
	}
	f.d.syncs++
	if isSpare(f.name) {
		f.d.spareSynced = true
	}
	if isSegment(f.name) {
		size, err := f.Size()
		if err != nil {
			return err
		}
		f.d.log.sync(f.name, size)
	}
	return nil
}

// dataDir is the path of every member's data directory.
const dataDir = "/data"

// where describes a batch for error messages.
func (b *batch) where() string {
	return fmt.Sprintf("batch %d..%d of epoch %d", b.base, b.last, b.epoch)
}

// find returns the batch that holds offset, or nil.
func find(batches []*batch, offset int64) *batch {
	i, ok := slices.BinarySearchFunc(batches, offset, func(b *batch, o int64) int {
		switch {
		case b.last < o:
			return -1
		case b.base > o:
			return 1
		}
		return 0
	})
	if !ok {
		return nil
	}
	return batches[i]
}
