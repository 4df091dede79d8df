package keyfiles

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
)

// Read returns the files below dir, sorted by path. It follows links within dir, and fails on any other link. Of a directory
// in the kubelet's layout it reads one version.
func Read(dir string) ([]File, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	for range 10 {
		version, _ := root.Readlink(dataLink) // empty in an ordinary directory
		files, err := readTree(root, path.Join(".", version))
		if now, _ := root.Readlink(dataLink); now == version {
			return files, err
		}
	}
	return nil, errors.New("the files keep changing while they are read")
}

func readTree(root *os.Root, top string) ([]File, error) {
	r := &treeReader{root: root, top: top}
	if err := r.visit(".", nil); err != nil {
		return nil, err
	}
	slices.SortFunc(r.files, func(a, b File) int { return strings.Compare(a.Path, b.Path) })
	return r.files, nil
}

type treeReader struct {
	root  *os.Root
	top   string // the paths of files are relative to it
	files []File
	bytes int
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

func (r *treeReader) read(name string) error {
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
