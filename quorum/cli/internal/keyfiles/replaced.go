package keyfiles

import (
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

// takeOver opens the name as a new process would, so it trusts no file of a copy and refuses a
// foreign directory, and writes the files there. After a failure that has changed no file, the Dir
// is still Replaced, and knows which files it should have. A success always counts as a change,
// because a program may have found other files meanwhile.
func (d *Dir) takeOver(files []File, origin Origin) (changed bool, err error) {
	d.unlock() // a copy made of hard links has the same lock file
	next, err := Open(d.root.Name())
	if err != nil {
		return false, err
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
	return true, err
}
