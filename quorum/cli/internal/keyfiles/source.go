package keyfiles

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Source is the directory that a name leads to at one time.
type Source struct {
	Dir     string // the name without links
	Version string // the target of its ..data; empty in an ordinary directory
	// Swappable is set if a link is on the way to the files, so that they can be replaced all at once. A link above a Git
	// work tree, such as a linked /home, does not count, because Git still rewrites the files in place.
	Swappable bool
}

// Resolve follows the links in the name of a directory, and its ..data.
func Resolve(dir string) (Source, error) {
	resolved, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return Source{}, err
	}
	if info, err := os.Stat(resolved); err == nil && !info.IsDir() { // opening a FIFO would block
		return Source{}, errors.New("it is not a directory")
	}
	version, _ := os.Readlink(filepath.Join(resolved, dataLink))
	dir = filepath.Clean(dir)
	return Source{Dir: resolved, Version: version, Swappable: version != "" || (resolved != dir && hasSwappableLink(dir))}, nil
}

// hasSwappableLink reports whether a name with links has one that is not above its Git work tree.
func hasSwappableLink(dir string) bool {
	root := workTreeOf(realPath(dir))
	if root == "" {
		return true
	}
	for name := dir; name != filepath.Dir(name); name = filepath.Dir(name) {
		info, err := os.Lstat(name)
		if err != nil || info.Mode().Type() != fs.ModeSymlink {
			continue
		}
		if fromRoot, err := filepath.Rel(root, realPath(name)); err == nil && filepath.IsLocal(fromRoot) {
			return true
		}
	}
	return false
}

// workTreeOf returns the root of the nearest Git work tree that contains a directory, or "" if there is none.
func workTreeOf(dir string) string {
	for ; ; dir = filepath.Dir(dir) {
		if _, err := os.Lstat(filepath.Join(dir, ".git")); err == nil {
			return dir
		}
		if dir == filepath.Dir(dir) {
			return ""
		}
	}
}

// realPath returns an absolute name without links. After an error the name has just changed, which Read notices.
func realPath(name string) string {
	resolved, _ := filepath.EvalSymlinks(name)
	if filepath.IsAbs(resolved) {
		return resolved
	}
	cwd, _ := os.Getwd()
	cwd, _ = filepath.EvalSymlinks(cwd)
	return filepath.Join(cwd, resolved)
}

// Overlap reports whether two directories are the same, or one is inside the other. They need not
// exist yet.
func Overlap(a, b string) bool {
	contains := func(outer, inner string) bool {
		relative, err := filepath.Rel(futurePath(outer), futurePath(inner))
		return err == nil && filepath.IsLocal(relative)
	}
	return contains(a, b) || contains(b, a)
}

// futurePath is realPath for a name whose last elements may not exist.
func futurePath(name string) string {
	if _, err := os.Stat(name); err == nil || name == filepath.Dir(name) {
		return realPath(name)
	}
	name = filepath.Clean(name)
	return filepath.Join(futurePath(filepath.Dir(name)), filepath.Base(name))
}
