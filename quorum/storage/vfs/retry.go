package vfs

import (
	"errors"
	"io"
	"syscall"
	"time"
)

// IsTransient reports whether an error is a temporary shortage of file descriptors or memory, or an
// interrupted call. Such an error does not indicate a disk problem.
func IsTransient(err error) bool {
	for _, passing := range []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.EAGAIN, syscall.EINTR} {
		if errors.Is(err, passing) {
			return true
		}
	}
	return false
}

// WithRetry returns a file system that retries transient errors with exponential backoff, until the
// delays add up to timeout. pause is called with each error and must wait for the given time. An fsync
// is never retried, because success after a failure proves nothing.
func WithRetry(fsys FS, timeout time.Duration, pause func(why error, d time.Duration)) FS {
	return &retrying{fsys, timeout, pause}
}

type retrying struct {
	FS
	timeout time.Duration
	pause   func(why error, d time.Duration)
}

// longestPause is the maximum delay before a retry.
const longestPause = 200 * time.Millisecond

func retry[T any](p *retrying, retriable func(error) bool, call func() (T, error)) (result T, err error) {
	pause := time.Millisecond
	for left := p.timeout; ; left -= pause {
		if result, err = call(); err == nil || left <= 0 || !retriable(err) {
			return result, err
		}
		pause = min(2*pause, longestPause, left)
		p.pause(err, pause)
	}
}

func (p *retrying) do(call func() error) error {
	_, err := retry(p, IsTransient, func() (struct{}, error) { return struct{}{}, call() })
	return err
}

func (p *retrying) open(name string, open func(string) (File, error)) (File, error) {
	f, err := retry(p, IsTransient, func() (File, error) { return open(name) })
	if err != nil {
		return nil, err
	}
	if c, ok := f.(syscall.Conn); ok { // keep the descriptor accessible, so that the kernel can send from the file
		return struct {
			retryingFile
			syscall.Conn
		}{retryingFile{f, p}, c}, nil
	}
	return retryingFile{f, p}, nil
}

func (p *retrying) Open(name string) (File, error)          { return p.open(name, p.FS.Open) }
func (p *retrying) OpenReadWrite(name string) (File, error) { return p.open(name, p.FS.OpenReadWrite) }
func (p *retrying) Create(name string) (File, error)        { return p.open(name, p.FS.Create) }

func (p *retrying) Rename(from, to string) error {
	return p.do(func() error { return p.FS.Rename(from, to) })
}

func (p *retrying) Exchange(a, b string) error {
	return p.do(func() error { return p.FS.Exchange(a, b) })
}

func (p *retrying) Remove(name string) error { return p.do(func() error { return p.FS.Remove(name) }) }

func (p *retrying) MkdirAll(dir string) error {
	return p.do(func() error { return p.FS.MkdirAll(dir) })
}

func (p *retrying) List(dir string) ([]string, error) {
	return retry(p, IsTransient, func() ([]string, error) { return p.FS.List(dir) })
}

func (p *retrying) Stat(name string) (Info, error) {
	return retry(p, IsTransient, func() (Info, error) { return p.FS.Stat(name) })
}

// SyncDir is retried only if the directory could not be opened.
func (p *retrying) SyncDir(dir string) error {
	unopened := func(err error) bool { return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) }
	_, err := retry(p, unopened, func() (struct{}, error) { return struct{}{}, p.FS.SyncDir(dir) })
	return err
}

func (p *retrying) Lock(name string) (io.Closer, error) {
	return retry(p, IsTransient, func() (io.Closer, error) { return p.FS.Lock(name) })
}

func (p *retrying) Locked(name string) (bool, error) {
	return retry(p, IsTransient, func() (bool, error) { return p.FS.Locked(name) })
}

func (p *retrying) FreeSpace(dir string) (int64, error) {
	return retry(p, IsTransient, func() (int64, error) { return p.FS.FreeSpace(dir) })
}

// retryingFile retries reads and writes. They use explicit positions, so a retry is safe.
type retryingFile struct {
	File
	p *retrying
}

func (f retryingFile) ReadAt(b []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(b, offset)
	if err == nil || !IsTransient(err) {
		return n, err
	}
	return retry(f.p, IsTransient, func() (int, error) { return f.File.ReadAt(b, offset) })
}

func (f retryingFile) WriteAt(b []byte, offset int64) (int, error) {
	n, err := f.File.WriteAt(b, offset)
	if err == nil || !IsTransient(err) {
		return n, err
	}
	return retry(f.p, IsTransient, func() (int, error) { return f.File.WriteAt(b, offset) })
}

func (f retryingFile) Truncate(size int64) error {
	return f.p.do(func() error { return f.File.Truncate(size) })
}

func (f retryingFile) Allocate(size int64) error {
	return f.p.do(func() error { return f.File.Allocate(size) })
}
