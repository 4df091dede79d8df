package keyfiles

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// The entries of a directory, besides one link NAME -> ..data/NAME for each top-level name.
const (
	dataLink      = "..data"  // links to the current version
	ownPrefix     = "..sync"  // all other entries start with it
	versionPrefix = "..sync_" // a version: ..sync_RANDOM_CHECKSUM
	originFile    = "..sync.origin"
	lockFile      = "..sync.lock"
	spareDir      = "..sync.spare"
	tempFile      = "..sync.tmp"
)

// recycleAbove is the number of files above which a replaced version is renamed and reused, because linking each file into a
// new directory would take too long. The price is that a reader which keeps the directory itself open, instead of using its
// path, can later see newer files in it.
const recycleAbove = 1000

// Origin is the state of a quorum that the files show.
type Origin struct {
	ClusterID string `json:"clusterId"`
	Offset    int64  `json:"offset"`
}

// Dir is a directory in the layout of a mounted ConfigMap. These invariants hold wherever the process is killed:
//
//   - ..data links to a complete version, or does not exist yet.
//   - The files below a version's name never change, and the name is not used again. It disappears once it is replaced.
//   - The stored origin is not older than the files.
//
// Nothing is synced to disk, which would delay every change. After a power failure, the checksum in the version's name tells
// whether its files are intact.
type Dir struct {
	root    *os.Root
	lock    io.Closer
	origin  Origin
	current *version // the target of ..data; nil if there is none, or if its files are damaged
	spare   *version // nil, or a subset of the current files from which the next version is built
}

// Open creates or opens a directory, and locks it. It fails if the directory has entries that a Dir did not create.
func Open(name string) (*Dir, error) {
	if err := os.MkdirAll(name, 0o755); err != nil { //nolint:gosec // for programs of other users
		return nil, err
	}
	root, err := os.OpenRoot(name)
	if err != nil {
		return nil, err
	}
	d := &Dir{root: root}
	if err := d.load(); err != nil {
		d.Close()
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return d, nil
}

func (d *Dir) load() error {
	entries, err := d.entries()
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !d.owns(e) && e.Name() != "lost+found" {
			return fmt.Errorf("it contains %q, which quorum sync did not create: use an empty directory", e.Name())
		}
	}
	d.lock, err = vfs.OS.Lock(filepath.Join(d.root.Name(), lockFile))
	if errors.Is(err, vfs.ErrLocked) {
		return errors.New("another quorum sync is using it")
	}
	if err != nil {
		return err
	}
	_ = d.root.Chmod(lockFile, 0o644) // so that other users can copy the whole directory
	if text, err := d.root.ReadFile(originFile); err == nil {
		_ = json.Unmarshal(text, &d.origin) // a power failure may have emptied it
	}
	name, _ := d.root.Readlink(dataLink)
	if name == "" {
		return nil
	}
	files, err := readTree(d.root, name)
	if err == nil && strings.HasSuffix(name, checksum(files)) {
		d.current = &version{root: d.root, name: name, files: contentsOf(files)}
		return d.tidy(nil)
	}
	return nil
}

// entries lists the directory by its name, because an os.Root would also stat each entry.
func (d *Dir) entries() ([]fs.DirEntry, error) { return os.ReadDir(d.root.Name()) }

// owns reports whether a Dir created an entry.
func (d *Dir) owns(e fs.DirEntry) bool {
	if e.Type() != fs.ModeSymlink {
		return strings.HasPrefix(e.Name(), ownPrefix)
	}
	target, _ := d.root.Readlink(e.Name())
	if e.Name() == dataLink || e.Name() == tempFile {
		return strings.HasPrefix(target, versionPrefix)
	}
	return target == filepath.Join(dataLink, e.Name()) && !strings.HasPrefix(e.Name(), "..")
}

// Close unlocks the directory. The files stay.
func (d *Dir) Close() {
	if d.lock != nil {
		_ = d.lock.Close()
	}
	_ = d.root.Close()
}

// Origin returns the origin of the files, which is zero if it is unknown.
func (d *Dir) Origin() Origin { return d.origin }

// Written reports whether the directory has an intact version, which may have no files.
func (d *Dir) Written() bool { return d.current != nil }

// Len returns the number of files.
func (d *Dir) Len() int {
	if d.current == nil {
		return 0
	}
	return len(d.current.files)
}

// Write replaces all files atomically, and reports whether they changed. It can fail after they have changed. The files must
// come from FromEntries.
func (d *Dir) Write(files []File, origin Origin) (changed bool, err error) {
	size := 0
	for _, f := range files {
		size += len(f.Data)
	}
	if err := checkLimits(len(files), size); err != nil {
		return false, err
	}
	wanted := contentsOf(files)
	if d.current != nil && d.Len() == len(wanted) && d.current.files.lacks(wanted) == 0 {
		d.current.files = wanted // share the caller's memory
		return false, errors.Join(d.storeOrigin(origin), d.tidy(nil))
	}
	name := fmt.Sprint(versionPrefix, rand.Uint64(), checksum(files))
	next, err := d.publish(name, wanted, origin)
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		err = fmt.Errorf("%s: %w", d.root.Name(), failed.Err) // without the version's name, so that a retry has the same error
	}
	if err != nil {
		return false, errors.Join(err, d.root.RemoveAll(name))
	}
	replaced := d.current
	d.current = next
	return true, d.tidy(replaced)
}

// publish builds a version, from the spare if there is one, and points ..data to it.
func (d *Dir) publish(name string, wanted contents, origin Origin) (next *version, err error) {
	next, d.spare = d.spare, nil
	if next == nil || next.rename(name) != nil {
		next, err = newVersion(d.root, name)
	}
	if err != nil {
		return nil, err
	}
	if err := next.fill(wanted, d.current); err != nil {
		return nil, err
	}
	if err := d.storeOrigin(origin); err != nil {
		return nil, err
	}
	return next, d.replace(dataLink, func() error { return d.root.Symlink(name, tempFile) })
}

func (d *Dir) storeOrigin(origin Origin) error {
	if origin == d.origin {
		return nil
	}
	text, err := json.Marshal(origin)
	if err != nil {
		return err
	}
	if err := d.replace(originFile, func() error { return createFile(d.root, tempFile, text) }); err != nil {
		return err
	}
	d.origin = origin
	return nil
}

// replace atomically replaces an entry by the tempFile that the function creates.
func (d *Dir) replace(name string, createTemp func() error) error {
	if err := d.root.RemoveAll(tempFile); err != nil {
		return err
	}
	if err := createTemp(); err != nil {
		return err
	}
	return d.root.Rename(tempFile, name)
}

// tidy makes the top-level links match the files, and then disposes of all other versions. That must happen last, but at
// once: a program that watches a single file reads it again when the old file is removed.
func (d *Dir) tidy(replaced *version) error {
	entries, err := d.entries()
	if err != nil {
		return err
	}
	err = d.updateLinks(entries)
	wanted := d.current.files
	large := len(wanted) > recycleAbove
	if large && replaced != nil && replaced.files.lacks(wanted) <= recycleAbove {
		if replaced.rename(spareDir) == nil && replaced.strip(wanted) == nil {
			d.spare = replaced
		}
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), versionPrefix) && e.Name() != d.current.name {
			err = errors.Join(err, d.root.RemoveAll(e.Name()))
		}
	}
	if d.spare != nil {
		return err
	}
	err = errors.Join(err, d.root.RemoveAll(spareDir))
	if large && err == nil {
		d.makeSpare()
	}
	return err
}

func (d *Dir) updateLinks(entries []fs.DirEntry) error {
	missing := map[string]bool{}
	for name := range d.current.files {
		top, _, _ := strings.Cut(name, "/")
		missing[top] = true
	}
	for _, e := range entries {
		switch name := e.Name(); {
		case missing[name] && e.Type() == fs.ModeSymlink:
			delete(missing, name)
		case !strings.HasPrefix(name, "..") && d.owns(e):
			if err := d.root.Remove(name); err != nil {
				return err
			}
		}
	}
	for name := range missing {
		if err := d.root.Symlink(filepath.Join(dataLink, name), name); err != nil {
			return err
		}
	}
	return nil
}

// makeSpare copies the current version. A failure only makes the next change slower.
func (d *Dir) makeSpare() {
	spare, err := newVersion(d.root, spareDir)
	if err == nil && spare.fill(d.current.files, d.current) == nil {
		d.spare = spare
		return
	}
	_ = d.root.RemoveAll(spareDir)
}
