package storage

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// Token is the error code of a storage fault. The process writes it to its termination log.
type Token string

// The faults of a directory.
const (
	NotFormatted      Token = "NOT_FORMATTED"       // no meta.properties: see `quorum format`
	DirLocked         Token = "DIR_LOCKED"          // another process has the directory open
	ClusterIDMismatch Token = "CLUSTER_ID_MISMATCH" // the directory belongs to another cluster
	NodeIDMismatch    Token = "NODE_ID_MISMATCH"    // the directory belongs to another node
	DirectoryMismatch Token = "DIRECTORY_ID_MISMATCH"
	TopicIDMismatch   Token = "TOPIC_ID_MISMATCH"
	TopicNameMismatch Token = "TOPIC_NAME_MISMATCH"
	// StateFileCorrupt means that a small file, such as quorum-state, meta.properties or "committed", is
	// damaged, or is missing although it must exist.
	StateFileCorrupt  Token = "STATE_FILE_CORRUPT"
	LogCorrupt        Token = "LOG_CORRUPT"         // damage that is not a torn tail
	SnapshotMissing   Token = "SNAPSHOT_MISSING"    // the log starts above 0 and no checkpoint covers the earlier offsets
	UnknownRecord     Token = "UNKNOWN_RECORD"      // a control record that this release does not know
	DiskIOError       Token = "DISK_IO_ERROR"       // fsync failed, or a write that could not be undone
	TruncationBelowHW Token = "TRUNCATION_BELOW_HW" // a leader's log lacks what was committed here
	InconsistentState Token = "INCONSISTENT_STATE"  // a truncation that no correct leader would request
	NotWritable       Token = "NOT_WRITABLE"        // permission denied, or a read-only file system
)

// Fault is an error that the process cannot recover from, so it exits. Message is one sentence that
// names the file, the value found and the value expected.
type Fault struct { //nolint:errname // Kafka calls an error that terminates the process a fault
	Token   Token
	Message string
	Err     error // cause, or nil

	repairable bool // set if Quarantine can clear the fault: see Repairable
}

func (f *Fault) Error() string { return string(f.Token) + ": " + f.Message }
func (f *Fault) Unwrap() error { return f.Err }

// ErrDiskFull means that a write found no space and was undone. The log is unchanged, and the write
// may succeed later.
var ErrDiskFull = errors.New("no space left on the disk")

func fault(t Token, format string, args ...any) *Fault {
	f := &Fault{Token: t, Message: fmt.Sprintf(format, args...)}
	for _, a := range args {
		if err, ok := a.(error); ok {
			f.Err = err
		}
	}
	return f
}

// ioFault converts a file system error to ErrDiskFull if a write found no space, and to a Fault
// otherwise. A failed fsync is always a Fault.
func ioFault(err error) error {
	var f *Fault
	var sync *vfs.SyncError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &f):
		return err
	case errors.As(err, &sync):
		return fault(DiskIOError, "%v", err)
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return fmt.Errorf("%w: %w", ErrDiskFull, err)
	case errors.Is(err, syscall.EROFS), errors.Is(err, syscall.EACCES), errors.Is(err, syscall.EPERM):
		return fault(NotWritable, "%v", err)
	}
	return fault(DiskIOError, "%v", err)
}

// isNoSpace reports whether a write or its fsync failed for lack of space. Callers use it to tolerate
// that failure for a file that holds no data yet.
func isNoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

func repairable(f *Fault) *Fault {
	f.repairable = true
	return f
}

// Repairable reports whether err is damage that Quarantine can clear: it affects only data that the leader
// can send again. The member's identity and its vote exist nowhere else, so damage to them is not repairable.
func Repairable(err error) bool {
	f, ok := errors.AsType[*Fault](err)
	return ok && (f.repairable || f.Token == LogCorrupt || f.Token == SnapshotMissing)
}

// IsToken reports whether err is, or wraps, a Fault with that token.
func IsToken(err error, t Token) bool {
	var f *Fault
	return errors.As(err, &f) && f.Token == t
}
