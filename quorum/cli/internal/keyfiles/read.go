package keyfiles

import (
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// Tree is the content of a directory.
type Tree struct {
	Files   []File   // sorted by path
	Skipped []string // the files and directories of tools that were left out
	Source  Source
}

// Source is the directory that a name leads to at one time.
type Source struct {
	Dir     string // the name without links
	Version string // the target of its ..data; empty in an ordinary directory
	// Swappable is set if a link is on the way to the files, so that they can be replaced all at once.
	Swappable bool
}

// Resolve follows the links in the name of a directory, and its ..data.
func Resolve(dir string) (Source, error) {
	resolved, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return Source{}, err
	}
	version, _ := os.Readlink(filepath.Join(resolved, dataLink))
	return Source{Dir: resolved, Version: version, Swappable: version != "" || resolved != filepath.Clean(dir)}, nil
}

// Read returns the selected files below dir. It follows links within dir, and fails on any other link. Of a directory in the
// kubelet's layout it reads one version, and fails on any file beside that. It starts again if the directory is swapped meanwhile.
func Read(dir string, s Selection) (Tree, error) {
	return walk(dir, s, (*treeReader).read)
}

var stampSeed = maphash.MakeSeed()

// Stamp returns a number that changes with the names, sizes and times of the selected files. It does not read their content.
func Stamp(dir string, s Selection) (uint64, error) {
	var sum maphash.Hash
	sum.SetSeed(stampSeed)
	_, err := walk(dir, s, func(_ *treeReader, name string, info fs.FileInfo) error {
		fmt.Fprintf(&sum, "%s\x00%d %d\x00", name, info.Size(), info.ModTime().UnixNano())
		return nil
	})
	return sum.Sum64(), err
}

type fileFunc func(r *treeReader, name string, info fs.FileInfo) error

func walk(dir string, s Selection, onFile fileFunc) (Tree, error) {
	for range 10 {
		before, err := Resolve(dir)
		if err != nil {
			return Tree{}, err
		}
		tree, err := walkSource(before, s, onFile)
		if after, _ := Resolve(dir); after == before {
			return tree, err
		}
	}
	return Tree{}, errors.New("the files keep changing while they are read")
}

func walkSource(source Source, s Selection, onFile fileFunc) (Tree, error) {
	root, err := os.OpenRoot(source.Dir)
	if err != nil {
		return Tree{}, err
	}
	defer root.Close()
	if source.Version != "" {
		if err := checkUnedited(source.Dir); err != nil {
			return Tree{}, err
		}
	}
	r := &treeReader{Tree: Tree{Source: source}, root: root, selection: s, onFile: onFile}
	if err := r.visit(".", nil); err != nil {
		return Tree{}, err
	}
	slices.SortFunc(r.Files, func(a, b File) int { return strings.Compare(a.Path, b.Path) })
	return r.Tree, nil
}

// checkUnedited fails if a directory in the kubelet's layout has a file outside its versions, which Read would miss. Editors
// create one when they save over a link.
func checkUnedited(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if name := e.Name(); e.Type() != fs.ModeSymlink && !strings.HasPrefix(name, "..") && !ignored(name) {
			return fmt.Errorf("%q was added or replaced, but only the files below ..data are read: "+
				"edit and apply a copy (cp -RL DIR/..data COPY)", name)
		}
	}
	return err
}

type treeReader struct {
	Tree
	root         *os.Root
	selection    Selection
	onFile       fileFunc
	found, bytes int
}

// visit reads the file or directory with a name. Parents are the directories above it.
func (r *treeReader) visit(name string, parents []fs.FileInfo) error {
	full := path.Join(r.Source.Version, name)
	info, err := r.root.Stat(full)
	if err != nil {
		return r.explainLink(name, err)
	}
	switch {
	case info.Mode().IsRegular():
		r.found++
		if err := r.onFile(r, name, info); err != nil {
			return err
		}
		return checkLimits(r.found, r.bytes)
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
		if err := r.visitIfSelected(path.Join(name, e.Name()), e, parents); err != nil {
			return err
		}
	}
	return nil
}

// explainLink adds advice to the error of following a name, if that name is a link.
func (r *treeReader) explainLink(name string, err error) error {
	target, linkErr := r.root.Readlink(path.Join(r.Source.Version, name))
	switch {
	case linkErr != nil:
		return err
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%q links to %q, which does not exist: remove the link, or leave it out with --exclude", name, target)
	}
	return fmt.Errorf("%q links to %q: a link must be relative, and lead to a file within the directory; "+
		"apply a copy without links (cp -RL DIR COPY)", name, target)
}

func (r *treeReader) visitIfSelected(name string, e fs.DirEntry, parents []fs.FileInfo) error {
	switch {
	case r.selection.Exclude.Match(name):
		return nil
	case !r.selection.skips(name):
		if err := CheckPath(name); err != nil {
			return fmt.Errorf("%q: %w", name, err)
		}
		return r.visit(name, parents)
	}
	// A tool's directory may have included files. If it has none, list the directory instead of its content.
	found, skipped := r.found, len(r.Skipped)
	if e.IsDir() && len(r.selection.Include) > 0 {
		if err := r.visit(name, parents); err != nil || r.found > found {
			return err
		}
	}
	r.Skipped = append(r.Skipped[:skipped], name)
	return nil
}

// isInGit reports whether links lead from a name into .git, where a pipeline's checkout often has a token.
func (r *treeReader) isInGit(name string) bool {
	target, _ := filepath.EvalSymlinks(filepath.Join(r.Source.Dir, r.Source.Version, name)) // after an error, opening the file fails too
	relative, _ := filepath.Rel(r.Source.Dir, target)
	return slices.Contains(strings.Split(filepath.ToSlash(relative), "/"), ".git")
}

func (r *treeReader) read(name string, _ fs.FileInfo) error {
	if r.isInGit(name) {
		return fmt.Errorf("%q leads into .git, which may hold credentials: remove the link", name)
	}
	data, err := readFile(r.root, path.Join(r.Source.Version, name), MaxBytes-r.bytes)
	if err != nil {
		return err
	}
	r.Files = append(r.Files, File{name, data})
	r.bytes += len(data)
	return nil
}

// readFile reads at most one byte more than the limit.
func readFile(root *os.Root, name string, limit int) ([]byte, error) {
	f, err := root.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, int64(limit)+1))
}
