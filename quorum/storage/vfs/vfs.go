// Package vfs is the file system interface of package storage. It is small enough that a test can
// simulate a power failure, a full disk or a failed fsync at any call.
//
// OS is the real file system. NewMem creates one in memory, which can be cloned as it might look after
// a power failure. WithFaults injects errors, WithRetry retries transient errors, and Mount maps paths
// like a container's volume mounts.
//
// Do not rely on this package: it may change with any release.
package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
)

// File is an open file. Reads may be concurrent with writes, but there is only one writer at a time.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Sync returns once content and size are on stable storage. After an error, the state of the unsynced
	// bytes is unknown. A second Sync may succeed without storing them, because the kernel reports a
	// failed write only once.
	Sync() error
	// Truncate sets the size.
	Truncate(size int64) error
	// Allocate extends the file to at least size bytes and reserves disk space for them, so that
	// overwriting them needs no more. New bytes read as zeros. On a full disk, part of the space may have
	// been allocated.
	Allocate(size int64) error
	// Size is the size in bytes.
	Size() (int64, error)
	// Protect makes the file read-only for future opens. It can still be renamed and removed.
	Protect() error
}

// Info is the result of Stat.
type Info struct {
	Size int64
	Dir  bool
	Link bool // the name is a symbolic link, and the other fields describe its target
}

// FS is a file system. Paths are slash separated. Errors match io/fs's sentinels (fs.ErrNotExist, …) and syscall errnos.
type FS interface {
	// Open opens an existing file for reading.
	Open(name string) (File, error)
	// OpenReadWrite opens an existing file for reading and writing.
	OpenReadWrite(name string) (File, error)
	// Create creates an empty file, or truncates an existing one, and opens it for reading and writing.
	// On Unix it fails for a symbolic link, whose target may be any file.
	Create(name string) (File, error)
	// Rename moves a file over whatever has the new name. Durable after SyncDir of the directory.
	Rename(from, to string) error
	// Exchange atomically swaps the names of two files in one directory. It is durable after SyncDir. It
	// returns errors.ErrUnsupported if the file system cannot do that.
	Exchange(a, b string) error
	// Remove deletes a file or an empty directory.
	Remove(name string) error
	// List returns the names in a directory, sorted.
	List(dir string) ([]string, error)
	Stat(name string) (Info, error)
	// MkdirAll makes a directory and its parents.
	MkdirAll(dir string) error
	// SyncDir makes creations, renames and removals in dir durable.
	SyncDir(dir string) error
	// Lock takes an exclusive advisory lock on a file, creating the file if necessary. It fails
	// immediately with ErrLocked if the lock is held. Close or the end of the process releases the lock.
	Lock(name string) (io.Closer, error)
	// Locked reports whether the lock is held, without taking it or creating the file.
	Locked(name string) (bool, error)
	// FreeSpace is the number of bytes that may still be written below dir.
	FreeSpace(dir string) (int64, error)
	// VolumeSize is the total size of the file system that contains dir, or 0 if it is unlimited or
	// unknown.
	VolumeSize(dir string) (int64, error)
}

// ErrLocked means that another holder has the lock.
var ErrLocked = errors.New("locked by another process")

// Exists reports whether name exists. An error means that this is unknown.
func Exists(fsys FS, name string) (bool, error) {
	_, err := fsys.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// RemoveAll removes name and everything below it. It removes a link instead of following it. It succeeds
// if name does not exist, or if another process removes the same files at the same time.
//
// The caller must know that the tree has none of the user's files.
func RemoveAll(fsys FS, name string) error {
	err := fsys.Remove(name)
	if notEmpty := errors.Is(err, fs.ErrExist); notEmpty {
		names, _ := fsys.List(name) // after a failure, the second Remove fails too
		for _, inner := range names {
			if err := RemoveAll(fsys, path.Join(name, inner)); err != nil {
				return err
			}
		}
		err = fsys.Remove(name)
	}

	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// ReadFile returns the content of a small file.
func ReadFile(fsys FS, name string) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.NewSectionReader(f, 0, maxWhole+1)) // read to the end, because a device reports no size
	if err == nil && len(data) > maxWhole {
		err = &fs.PathError{Op: "read", Path: name, Err: fmt.Errorf("more than %d bytes, expected a small file", maxWhole)}
	}
	return data, err
}

// maxWhole limits the size of a file that ReadFile reads. All such files are far smaller.
const maxWhole = 64 << 20

// WriteFile writes a file in place, with no promise of durability.
func WriteFile(fsys FS, name string, data []byte) error {
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	return errors.Join(err, f.Close())
}

// SyncError is a failed fsync of a file or directory. Data written before it may be lost.
type SyncError struct {
	Path string
	Err  error
}

func (e *SyncError) Error() string { return "fsync " + e.Path + ": " + e.Err.Error() }
func (e *SyncError) Unwrap() error { return e.Err }

// WriteFileAtomic durably replaces a file. After a crash the file has either the old or the new
// content. It writes name.tmp, syncs, closes and renames it, and syncs the directory. Errors of the
// syncs are *SyncError.
func WriteFileAtomic(fsys FS, name string, data []byte) error {
	tmp := name + ".tmp"
	f, err := fsys.Create(tmp)
	if err != nil {
		return err
	}
	if _, err := f.WriteAt(data, 0); err != nil {
		return errors.Join(err, f.Close(), fsys.Remove(tmp)) // a full disk should not keep half a file
	}
	if err := f.Sync(); err != nil {
		return &SyncError{Path: tmp, Err: errors.Join(err, f.Close())}
	}
	// Closed before the rename: some file systems refuse to rename an open file (KAFKA-14273).
	if err := f.Close(); err != nil {
		return &SyncError{Path: tmp, Err: err}
	}
	if err := fsys.Rename(tmp, name); err != nil {
		return err
	}
	if err := fsys.SyncDir(path.Dir(name)); err != nil {
		return &SyncError{Path: path.Dir(name), Err: err}
	}
	return nil
}
