package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// Backups, checks and restores build temporary member directories below a path that the user chooses. A
// directory's name does not prove who has created it, so these functions check its content first.

// removeMemberDir removes a member's directory or log directory, unless it has a foreign entry.
func removeMemberDir(fsys vfs.FS, dir string) error {
	if err := checkRemovable(fsys, dir); err != nil {
		return err
	}
	return vfs.RemoveAll(fsys, dir)
}

// emptyMemberDir creates a member's directory or removes its content, unless that has a foreign entry.
func emptyMemberDir(fsys vfs.FS, dir string) error {
	if err := checkRemovable(fsys, dir); err != nil {
		return err
	}
	if err := fsys.MkdirAll(dir); err != nil {
		return err
	}

	names, err := fsys.List(dir)
	for _, name := range names {
		err = cmp.Or(err, vfs.RemoveAll(fsys, path.Join(dir, name)))
	}
	return err
}

// checkRemovable fails if dir has anything that a member does not write.
func checkRemovable(fsys vfs.FS, dir string) error {
	foreign, err := findForeign(fsys, dir)
	if foreign != "" {
		return fmt.Errorf("%s is needed for temporary files, but quorum did not create %s: move that away, or use another directory",
			dir, foreign)
	}
	return err
}

// findForeign returns the path of the first foreign entry, which may be dir itself, or "" if there is none.
func findForeign(fsys vfs.FS, dir string) (string, error) {
	switch info, err := fsys.Stat(dir); {
	case errors.Is(err, fs.ErrNotExist):
		return "", nil
	case err != nil:
		return "", err
	case info.Link || !info.Dir:
		return dir, nil
	}

	names, err := fsys.List(dir)
	for _, name := range names {
		switch inner := path.Join(dir, name); {
		case storage.IsMemberFile(name):
			if info, err := fsys.Stat(inner); err == nil && info.Dir && !info.Link {
				return inner, nil
			}
		case !storage.MayBeLogDir(name):
			return inner, nil
		default:
			if foreign, err := findForeign(fsys, inner); foreign != "" || err != nil {
				return foreign, err
			}
		}
	}
	return "", err
}
