package keyfiles

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// identity is the directory that a Dir has open, and the file that it has locked. Programs read the
// name, which can come to lead elsewhere.
type identity struct {
	name      string
	dir, lock fs.FileInfo
}

func (d *Dir) identify() error {
	dir, err := d.root.Stat(".")
	if err != nil {
		return err
	}
	lock, err := d.root.Stat(lockFile)
	if err != nil {
		return err
	}

	d.identity.Store(&identity{name: d.root.Name(), dir: dir, lock: lock})
	return nil
}

// Replaced reports whether the name no longer leads to the locked directory, because that was
// deleted, emptied, moved or mounted over. The next Write or Repair takes over what has the name
// then. Unlike the other methods, any goroutine may call it.
func (d *Dir) Replaced() bool {
	id := d.identity.Load()
	return id == nil || !leadsTo(id.name, id.dir) || !leadsTo(filepath.Join(id.name, lockFile), id.lock)
}

func leadsTo(name string, file fs.FileInfo) bool {
	found, err := os.Stat(name)
	return err == nil && os.SameFile(found, file)
}

// Takeovers returns how often the Dir has taken over a directory that had replaced its own.
func (d *Dir) Takeovers() int { return d.takeovers }

// takeOver opens the name as a new process would, so it trusts no file of a copy and refuses a
// foreign directory, and writes the files there. After a failure that has changed no file, the Dir
// is still Replaced, and knows which files it should have. A success always counts as a change,
// because a program may have found other files meanwhile.
func (d *Dir) takeOver(files []File, origin Origin) (changed bool, err error) {
	d.unlock() // a copy made of hard links has the same lock file
	next, err := d.reopen(origin.Prefix)
	if err != nil {
		return false, err
	}
	if origin.Fallback && next.HasHadKeys() {
		next.Close()
		return false, fmt.Errorf("%s now has files from the quorum, which the fallback never replaces: "+
			"restart quorum sync to use them", d.root.Name())
	}

	changed, err = next.write(files, origin)
	if err != nil && !changed {
		next.Close()
		return false, err
	}

	d.Close()
	d.root, d.lock = next.root, next.lock
	d.current, d.spare = next.current, next.spare
	d.origin, d.knowsPrefix = next.origin, next.knowsPrefix
	d.identity.Store(next.identity.Load())
	d.takeovers++
	return true, err
}

// reopen opens and locks what has the name now, unless that has the files of another prefix.
func (d *Dir) reopen(prefix string) (*Dir, error) {
	mode := fs.FileMode(0o755)
	if info, err := d.root.Stat("."); err == nil {
		mode = info.Mode().Perm() // a deleted directory must not return with more permissions
	}
	next, err := d.openUnlocked(d.root.Name(), mode)
	if err != nil {
		return nil, err
	}

	next.loadOrigin()
	if !next.HasOtherPrefix(prefix) { // even a brief lock could keep that prefix's process from starting
		err = next.load()
	}
	if next.HasOtherPrefix(prefix) {
		err = fmt.Errorf("it now has the files of the prefix %q: "+
			"make the path lead to the directory of %q again, or to an empty one", next.origin.Prefix, prefix)
	}
	if err != nil {
		next.Close()
		return nil, fmt.Errorf("%s: %w", d.root.Name(), err)
	}
	return next, nil
}
