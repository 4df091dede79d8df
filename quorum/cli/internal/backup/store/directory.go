package store

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// directory keeps each object in a file. It never creates its root, because a missing root may be a volume that is not mounted.
type directory struct {
	fs   vfs.FS
	root string
}

// maxDepth limits how far a listing descends. A backup's objects are at depth 4, and links among foreign files may form loops.
const maxDepth = 6

// shareFS accepts a file system that cannot sync directories, such as some SMB shares. Its server decides when a name is durable.
type shareFS struct{ vfs.FS }

func (s shareFS) SyncDir(dir string) error {
	if err := s.FS.SyncDir(dir); !errors.Is(err, syscall.EINVAL) && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	return nil
}

// Lost reports whether a directory lacks an object, as it does after an older copy or an empty mount
// point has taken its path. It is false for a bucket, where each look would cost a request.
func Lost(s Store, name string) bool {
	d, isDirectory := s.(*directory)
	if !isDirectory {
		return false
	}
	_, err := d.fs.Stat(path.Join(d.root, name))
	return errors.Is(err, fs.ErrNotExist)
}

func (d *directory) checkRoot() error {
	info, err := d.fs.Stat(d.root)
	switch {
	case errors.Is(err, fs.ErrNotExist): // do not wrap it: callers would take it for a missing object
		return fmt.Errorf("directory %s does not exist: create it, or mount its volume", d.root)
	case err == nil && !info.Dir:
		return fmt.Errorf("%s is not a directory", d.root)
	}
	return err
}

func (d *directory) Put(_ context.Context, name string, data []byte) error {
	if err := errors.Join(checkName(name), d.checkRoot()); err != nil {
		return err
	}
	if err := d.fs.MkdirAll(path.Join(d.root, path.Dir(name))); err != nil {
		return err
	}
	if err := vfs.WriteFileAtomic(d.fs, path.Join(d.root, name), data); err != nil {
		return err
	}
	// Sync the parent directories too, because they may be new. Syncing an unchanged directory is cheap.
	for dir := path.Dir(name); dir != "."; {
		dir = path.Dir(dir)
		if err := d.fs.SyncDir(path.Join(d.root, dir)); err != nil {
			return err
		}
	}
	return nil
}

func (d *directory) Get(_ context.Context, name string) ([]byte, error) {
	f, err := d.fs.Open(path.Join(d.root, name))
	if err != nil {
		if missing := d.checkRoot(); missing != nil {
			return nil, missing
		}
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	data := make([]byte, min(size, MaxObjectBytes))
	if n, err := f.ReadAt(data, 0); n < len(data) {
		return nil, err
	}
	return data, nil
}

func (d *directory) List(ctx context.Context, visit func(name string, size int64)) error {
	if err := d.checkRoot(); err != nil {
		return err
	}
	return d.walk(ctx, "", visit)
}

func (d *directory) walk(ctx context.Context, dir string, visit func(string, int64)) error {
	entries, err := d.fs.List(path.Join(d.root, dir))
	if err != nil {
		return err
	}
	for _, entry := range entries {
		name := path.Join(dir, entry)
		if name == "lost+found" {
			continue
		}
		info, err := d.fs.Stat(path.Join(d.root, name))
		switch {
		case err == nil && info.Dir && strings.Count(name, "/")+1 < maxDepth:
			err = d.walk(ctx, name, visit)
		case err == nil:
			visit(name, info.Size)
		}
		if ctx.Err() != nil {
			break
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a running backup renames and deletes files meanwhile
			visit(name, Unlistable)
		}
	}
	return ctx.Err()
}

// checkName rejects an absolute name, and one that leads out of the root.
func checkName(name string) error {
	if !filepath.IsLocal(name) {
		return fmt.Errorf("object name %q is not a relative path inside the backup", name)
	}
	return nil
}

func (d *directory) Delete(_ context.Context, name string) error {
	if err := checkName(name); err != nil {
		return err
	}
	if err := d.fs.Remove(path.Join(d.root, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		folder := path.Join(d.root, dir)
		if info, _ := d.fs.Stat(folder); info.Link {
			return nil // Remove would delete the link although its target has other objects
		}
		if d.fs.Remove(folder) != nil {
			return nil //nolint:nilerr // the directory is not empty
		}
	}
	return nil
}

func (*directory) ClockSkew() time.Duration { return 0 }

func (*directory) IsBucket() bool { return false }
