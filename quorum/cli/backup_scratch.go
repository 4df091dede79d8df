package cli

import (
	"crypto/rand"
	"errors"
	"path"
	"path/filepath"
	"regexp"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// Each run of `backup verify` has its own directory, and locks a file beside it for as long as the
// directory exists. A directory without that lock is therefore from a run that was killed.
const verifyLockSuffix = ".lock"

var verifyDirName = regexp.MustCompile(`^verify-[A-Z2-7]{26,}$`)

// claimVerifyDir creates the directory of this run. The caller must call release, which removes it.
func claimVerifyDir(fsys vfs.FS, scratch string) (dir string, release func(), err error) {
	if err := fsys.MkdirAll(scratch); err != nil {
		return "", nil, err
	}
	dir = path.Join(scratch, "verify-"+rand.Text())
	lock, err := fsys.Lock(dir + verifyLockSuffix)
	if err != nil {
		return "", nil, err
	}

	release = func() {
		_ = vfs.RemoveAll(fsys, dir) // the next run removes what remains
		_ = lock.Close()
		_ = fsys.Remove(dir + verifyLockSuffix)
	}
	if err := fsys.MkdirAll(dir); err != nil {
		release()
		return "", nil, err
	}
	return dir, release, nil
}

// earlierScratchDirs returns where a killed run may have left its copy. Without --scratch these are
// the directories of all URLs, because a URL has many spellings and may never be verified again.
func (l *location) earlierScratchDirs() []string {
	if l.scratch != "" {
		return []string{filepath.ToSlash(l.scratch)}
	}
	cache := l.cacheDir()
	names, _ := l.env.FS.List(cache) // it does not exist before the first run
	dirs := make([]string, len(names))
	for i, name := range names {
		dirs[i] = path.Join(cache, name)
	}
	return dirs
}

// removeAbandonedCopies removes the directories of killed runs, which have decrypted data.
func removeAbandonedCopies(fsys vfs.FS, scratch string) error {
	names, _ := fsys.List(scratch) // claimVerifyDir reports an unusable directory
	var errs []error
	for _, name := range names {
		if !verifyDirName.MatchString(name) {
			continue
		}
		dir := path.Join(scratch, name)
		// The lock file of another user cannot be opened.
		if running, err := fsys.Locked(dir + verifyLockSuffix); err == nil && !running {
			errs = append(errs, vfs.RemoveAll(fsys, dir), vfs.RemoveAll(fsys, dir+verifyLockSuffix))
		}
	}
	return errors.Join(errs...)
}
