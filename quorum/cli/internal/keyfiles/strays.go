package keyfiles

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
)

// A stray is a file or directory that another program has created, such as Python's __pycache__. A Dir never deletes one.
// A stray at the top stays where it is. One in a folder is inside a version, and moves to the next version. A stray whose
// name a key needs, or that cannot be moved, is set aside under a name that starts with strayPrefix. The exception is a
// version that a killed process has replaced: the next process removes it whole, with any stray that was not moved yet.

// moveStrays moves the strays of a replaced version into the current one, and reports whether it could move all of them.
func (d *Dir) moveStrays(replaced *version) bool {
	all := true
	for _, name := range replaced.strays(".", Directories(maps.Keys(replaced.files))) {
		target := path.Join(d.current.name, name)
		_, err := d.root.Lstat(target)
		free := errors.Is(err, fs.ErrNotExist)
		if !free || d.root.Rename(path.Join(replaced.name, name), target) != nil {
			all = false
		}
	}
	return all
}

// strays returns the entries below a directory of the version that are neither its files nor its directories.
func (v *version) strays(dir string, directories map[string]bool) []string {
	var found []string
	entries, _ := os.ReadDir(filepath.Join(v.root.Name(), v.name, dir)) // a missing directory has no strays
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		_, isFile := v.files[name]
		ownFile := isFile && !e.IsDir()
		ownDirectory := directories[name] && e.IsDir()
		switch {
		case ownDirectory:
			found = append(found, v.strays(name, directories)...)
		case !ownFile:
			found = append(found, name)
		}
	}
	return found
}

// setAside renames a top-level entry. The new name has no extension, so that programs no longer load a file.
func (d *Dir) setAside(name string) error {
	return d.root.Rename(name, fmt.Sprint(strayPrefix, rand.Uint64()))
}

// setAsideVersion removes the own files of a version, and sets the rest aside.
func (d *Dir) setAsideVersion(v *version) error {
	for name := range v.files {
		_ = d.root.Remove(path.Join(v.name, name)) // it may be gone, or a stray directory may have its name
	}
	return d.setAside(v.name)
}
