package keyfiles

import (
	"io/fs"
	"os"
)

// rootDir is an *os.Root. Tests wrap it to interrupt a Dir at any step.
type rootDir interface {
	Name() string
	Close() error

	Open(name string) (*os.File, error)
	ReadFile(name string) ([]byte, error)
	Readlink(name string) (string, error)
	Stat(name string) (fs.FileInfo, error)
	Lstat(name string) (fs.FileInfo, error)

	OpenFile(name string, flag int, mode fs.FileMode) (*os.File, error)
	Mkdir(name string, mode fs.FileMode) error
	Chmod(name string, mode fs.FileMode) error
	Link(target, name string) error
	Symlink(target, name string) error
	Rename(from, to string) error
	Remove(name string) error // there is no RemoveAll, because any directory may have strays
}

func openRootDir(name string) (rootDir, error) { return os.OpenRoot(name) }
