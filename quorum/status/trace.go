package status

// TracePath returns a Trace for GET on HEALTH.
const TracePath = "/v1/trace"

// Trace is the latency breakdown of the last appends that a member acknowledged as leader.
type Trace struct {
	NodeID  int32          `json:"nodeID"`
	Appends []TracedAppend `json:"appends"` // the oldest first
}

// TracedAppend is the path of one batch through the leader. Each duration counts from when the leader
// had read the whole request.
type TracedAppend struct {
	Offset int64    `json:"offset"` // of its first record
	Bytes  int      `json:"bytes"`
	Age    Duration `json:"age"` // since the response was sent

	Checked   Duration `json:"checked"`        // its records are validated, and the event loop has picked it up
	Appended  Duration `json:"appended"`       // it is in the leader's log, after waiting for the previous fsync
	Sent      Duration `json:"sent,omitempty"` // it was sent to the first follower; absent with a single voter
	Fsynced   Duration `json:"fsynced"`        // it is on the leader's disk
	Committed Duration `json:"committed"`      // a majority has it on disk, as confirmed by the followers' next fetches
	Answered  Duration `json:"answered"`       // the response is being sent
}
