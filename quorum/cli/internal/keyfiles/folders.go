package keyfiles

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
)

// node is a name below a root, before any link in its last part is followed.
type node struct {
	path  string      // from the root, without links above it
	entry fs.DirEntry // nil for the top of a walk
}

// target is what a node leads to.
type target struct {
	fs.FileInfo
	path string // of a folder, from the root and without links
}

// folders follows links and lists folders for one walk. Links can lead to a folder many times, so it remembers what lies
// behind them.
type folders struct {
	root   *os.Root
	links  map[string]target
	listed map[string][]fs.DirEntry
}

func newFolders(root *os.Root) *folders {
	return &folders{root: root, links: map[string]target{}, listed: map[string][]fs.DirEntry{}}
}

// follow needs no system call for an entry that is no link, because an os.Root has made that call when it listed the folder.
func (f *folders) follow(n node) (target, error) {
	if n.entry != nil && (n.entry.IsDir() || n.entry.Type().IsRegular()) {
		info, err := n.entry.Info()
		return target{FileInfo: info, path: n.path}, err
	}
	if known, ok := f.links[n.path]; ok {
		return known, nil
	}
	info, err := f.root.Stat(n.path)
	if err != nil {
		return target{}, err
	}
	t := target{FileInfo: info, path: n.path}
	if info.IsDir() {
		t.path = f.withoutLinks(n.path)
	}
	f.links[n.path] = t
	return t, nil
}

// withoutLinks returns another path of the same folder, or the given one if it finds none.
func (f *folders) withoutLinks(name string) string {
	resolved, err := filepath.EvalSymlinks(filepath.Join(f.root.Name(), name))
	if err != nil {
		return name
	}
	if fromRoot, err := filepath.Rel(f.root.Name(), resolved); err == nil && filepath.IsLocal(fromRoot) {
		return filepath.ToSlash(fromRoot)
	}
	return name
}

// list returns the entries of a folder that the walk has reached by a path.
func (f *folders) list(folder target, reachedBy string) ([]fs.DirEntry, error) {
	if entries, ok := f.listed[folder.path]; ok {
		return entries, nil
	}
	entries, err := fs.ReadDir(f.root.FS(), folder.path)
	if behindLink := folder.path != path.Clean(reachedBy); behindLink && err == nil {
		f.listed[folder.path] = entries
	}
	return entries, err
}
