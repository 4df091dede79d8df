package keyfiles

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// Read returns the files below dir, sorted by path. It follows links within dir, and fails on any other link. Of a directory
// in the kubelet's layout it reads one version, and fails on any file beside that.
func Read(dir string) ([]File, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	if err := checkUnedited(root); err != nil {
		return nil, err
	}
	for range 10 {
		version, _ := root.Readlink(dataLink) // empty in an ordinary directory
		files, err := readTree(root, path.Join(".", version))
		if now, _ := root.Readlink(dataLink); now == version {
			return files, err
		}
	}
	return nil, errors.New("the files keep changing while they are read")
}

// checkUnedited fails if a directory in the kubelet's layout has a file outside its versions, which Read would miss. Editors
// create one when they save over a link.
func checkUnedited(root *os.Root) error {
	if version, _ := root.Readlink(dataLink); version == "" {
		return nil
	}
	entries, err := os.ReadDir(root.Name())
	for _, e := range entries {
		if name := e.Name(); e.Type() != fs.ModeSymlink && !strings.HasPrefix(name, "..") && !ignored(name) {
			return fmt.Errorf("%q was added or replaced, but only the files below ..data are read: "+
				"edit and apply a copy (cp -RL DIR/..data COPY)", name)
		}
	}
	return err
}

func readTree(root *os.Root, top string) ([]File, error) {
	resolved, err := filepath.EvalSymlinks(root.Name())
	if err != nil {
		return nil, err
	}
	r := &treeReader{root: root, resolved: resolved, top: top}
	if err := r.visit(".", nil); err != nil {
		return nil, err
	}
	slices.SortFunc(r.files, func(a, b File) int { return strings.Compare(a.Path, b.Path) })
	return r.files, nil
}

type treeReader struct {
	root     *os.Root
	resolved string // the root's name without links
	top      string // the paths of files are relative to it
	files    []File
	bytes    int
}

// visit reads the file or directory with a name. Parents are the directories above it.
func (r *treeReader) visit(name string, parents []fs.FileInfo) error {
	full := path.Join(r.top, name)
	info, err := r.root.Stat(full)
	if err != nil {
		if target, linkErr := r.root.Readlink(full); linkErr == nil {
			return fmt.Errorf("%q links to %q: a link must be relative, and lead to a file within the directory", name, target)
		}
		return err
	}
	switch {
	case info.Mode().IsRegular():
		return r.read(name)
	case !info.IsDir():
		return fmt.Errorf("%q is neither a file nor a directory", name)
	case slices.ContainsFunc(parents, func(p fs.FileInfo) bool { return os.SameFile(p, info) }):
		return fmt.Errorf("%q links to a directory above itself", name)
	}
	entries, err := fs.ReadDir(r.root.FS(), full)
	if err != nil {
		return err
	}
	parents = append(parents, info)
	// A ConfigMap may be mounted further down. Its files are then read through their links.
	mounted := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == dataLink })
	for _, e := range entries {
		if ignored(e.Name()) || mounted && strings.HasPrefix(e.Name(), "..") {
			continue
		}
		inner := path.Join(name, e.Name())
		if err := checkPath(inner); err != nil {
			return fmt.Errorf("%q: %w", inner, err)
		}
		if err := r.visit(inner, parents); err != nil {
			return err
		}
	}
	return nil
}

// isInGit reports whether links lead from a name into .git, where a pipeline's checkout often has a token.
func (r *treeReader) isInGit(name string) bool {
	target, _ := filepath.EvalSymlinks(filepath.Join(r.resolved, r.top, name)) // after an error, opening the file fails too
	relative, _ := filepath.Rel(r.resolved, target)
	return slices.Contains(strings.Split(filepath.ToSlash(relative), "/"), ".git")
}

func (r *treeReader) read(name string) error {
	if r.isInGit(name) {
		return fmt.Errorf("%q leads into .git, which may hold credentials: remove the link", name)
	}
	f, err := r.root.Open(path.Join(r.top, name))
	if err != nil {
		return err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, int64(MaxBytes-r.bytes)+1))
	if err != nil {
		return err
	}
	r.files = append(r.files, File{name, data})
	r.bytes += len(data)
	return checkLimits(len(r.files), r.bytes)
}
