package vfs_test

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// This tries each file system call with each kind of error. Transient errors are retried, except for
// those of an fsync.
func TestTransientErrorsAreRetried(t *testing.T) {
	const dir, name = "/d", "/d/f"
	calls := map[vfs.Op]func(vfs.FS, vfs.File) error{
		vfs.OpOpen:      func(f vfs.FS, _ vfs.File) error { _, err := f.Open(name); return err },
		vfs.OpCreate:    func(f vfs.FS, _ vfs.File) error { _, err := f.Create(name + "2"); return err },
		vfs.OpRename:    func(f vfs.FS, _ vfs.File) error { return f.Rename(name, name+"3") },
		vfs.OpExchange:  func(f vfs.FS, _ vfs.File) error { return f.Exchange(name, name) },
		vfs.OpRemove:    func(f vfs.FS, _ vfs.File) error { return f.Remove(name) },
		vfs.OpList:      func(f vfs.FS, _ vfs.File) error { _, err := f.List(dir); return err },
		vfs.OpStat:      func(f vfs.FS, _ vfs.File) error { _, err := f.Stat(name); return err },
		vfs.OpMkdir:     func(f vfs.FS, _ vfs.File) error { return f.MkdirAll("/e") },
		vfs.OpSyncDir:   func(f vfs.FS, _ vfs.File) error { return f.SyncDir(dir) },
		vfs.OpLock:      func(f vfs.FS, _ vfs.File) error { _, err := f.Lock("/d/lock"); return err },
		vfs.OpFreeSpace: func(f vfs.FS, _ vfs.File) error { _, err := f.FreeSpace(dir); return err },
		vfs.OpRead:      func(_ vfs.FS, f vfs.File) error { _, err := f.ReadAt(make([]byte, 1), 0); return err },
		vfs.OpWrite:     func(_ vfs.FS, f vfs.File) error { _, err := f.WriteAt([]byte{1}, 0); return err },
		vfs.OpTruncate:  func(_ vfs.FS, f vfs.File) error { return f.Truncate(1) },
		vfs.OpAllocate:  func(_ vfs.FS, f vfs.File) error { return f.Allocate(1) },
		vfs.OpSync:      func(_ vfs.FS, f vfs.File) error { return f.Sync() },
	}
	waits := map[syscall.Errno]bool{
		syscall.EMFILE: true, syscall.ENFILE: true, syscall.ENOMEM: true, syscall.EAGAIN: true, syscall.EINTR: true,
		syscall.EIO: false, syscall.ENOSPC: false, syscall.EDQUOT: false, syscall.EROFS: false, syscall.EACCES: false, syscall.ESTALE: false,
	}
	for op, call := range calls {
		for why, passes := range waits {
			unopened := why == syscall.EMFILE || why == syscall.ENFILE
			passes = passes && op != vfs.OpSync && (op != vfs.OpSyncDir || unopened)
			for _, lasts := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/%v/lasts=%t", op, why, lasts), func(t *testing.T) {
					mem := vfs.NewMem()
					if err := errors.Join(mem.MkdirAll(dir), vfs.WriteFile(mem, name, []byte("x"))); err != nil {
						t.Fatal(err)
					}
					on, asked, waited := false, 0, time.Duration(0)
					fsys := vfs.WithRetry(vfs.WithFaults(mem, func(c vfs.Call) error {
						if !on || c.Op != op {
							return nil
						}
						if asked++; asked <= 3 || lasts {
							return why
						}
						return nil
					}), time.Second, func(_ error, d time.Duration) { waited += d })
					f, err := fsys.OpenReadWrite(name)
					if err != nil {
						t.Fatal(err)
					}
					on = true
					err = call(fsys, f)
					switch {
					case passes && !lasts:
						if err != nil || asked != 4 || waited == 0 {
							t.Errorf("%v after %d calls and %v, want success with the fourth", err, asked, waited)
						}
					case passes:
						if !errors.Is(err, why) || waited != time.Second {
							t.Errorf("%v after %v, want %v after a second", err, waited, why)
						}
					case !errors.Is(err, why) || asked != 1 || waited != 0:
						t.Errorf("%v after %d calls and %v, want %v at once", err, asked, waited, why)
					}
				})
			}
		}
	}
}
