package status

import (
	"strconv"
	"time"
)

// BackupPath is where `quorum backup run --health` serves a Backup.
const BackupPath = "/v1/backup"

// Backup is the state of a running backup.
type Backup struct {
	Reason  string `json:"reason"` // BackupCurrent, or the most urgent problem
	Message string `json:"message"`

	History      string    `json:"history,omitempty"`
	Offset       int64     `json:"offset"`                // all records before it are stored
	Time         time.Time `json:"time,omitzero"`         // the newest time that can be restored
	OldestTime   time.Time `json:"oldestTime,omitzero"`   // the oldest one, as of the last check
	VerifiedTime time.Time `json:"verifiedTime,omitzero"` // when the last check passed
}

// The values of Backup.Reason.
const (
	BackupCurrent      = "Current"
	BackupStarting     = "Starting"     // the first chain is not complete yet
	BackupNotFollowing = "NotFollowing" // the backup cannot fetch from the leader, or is far behind it
	BackupStoreFailing = "StoreFailing" // requests to the store fail
	BackupCheckFailed  = "CheckFailed"  // a stored chain cannot be restored
	BackupAmbiguous    = "Ambiguous"    // a restore that names no history would not choose this one
	BackupClockWrong   = "ClockWrong"   // the backup's clock differs from the store's
	BackupCannotDelete = "CannotDelete" // the store refuses to delete expired chains
)

// RestoredKey is the key of the group record in which a restored quorum keeps its Restored, as JSON.
const RestoredKey = "restored"

// Restored says from which backup a quorum was created.
type Restored struct {
	Origin     string    `json:"origin"` // the cluster id with which this line of restores began
	History    string    `json:"history"`
	Chain      string    `json:"chain"`
	Request    string    `json:"request"`    // RestoreRequest of what was asked for
	Time       time.Time `json:"time"`       // the restored state is that of this time, or slightly newer
	Offset     int64     `json:"offset"`     // all records before it were restored
	NextOffset int64     `json:"nextOffset"` // where the log continues
}

// RestoreRequest names the point that a restore asks for: a time, an offset or, if both are zero, the latest one.
func RestoreRequest(toTime time.Time, toOffset int64) string {
	switch {
	case !toTime.IsZero():
		return "time " + toTime.UTC().Format(time.RFC3339Nano)
	case toOffset > 0:
		return "offset " + strconv.FormatInt(toOffset, 10)
	}
	return "latest"
}
