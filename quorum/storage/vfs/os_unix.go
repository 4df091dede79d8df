//go:build unix

package vfs

import (
	"os"
	"path/filepath"
	"syscall"
)

func openFile(name string, flag int) (*os.File, error) {
	if flag&os.O_TRUNC != 0 {
		flag |= syscall.O_NOFOLLOW
	}
	return os.OpenFile(name, flag, 0o600)
}

func rename(from, to string) error { return os.Rename(from, to) }

// syncDir syncs a directory's entries. On macOS, Go also flushes the drive's cache (F_FULLFSYNC), as
// it does for files.
func syncDir(dir string) error {
	d, err := os.Open(filepath.Clean(dir))
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}
