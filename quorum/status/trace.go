package status

// TracePath is the path on the HEALTH listener at which GET returns a Trace.
const TracePath = "/v1/trace"

// Trace is the latency breakdown of the last appends that a member acknowledged as leader.
type Trace struct {
	NodeID  int32          `json:"nodeID"`
	Appends []TracedAppend `json:"appends"` // the oldest first
}

// TracedAppend is the path of one batch through the leader. Each duration counts from when the leader
// had read the whole request.
type TracedAppend struct {
	Offset int64    `json:"offset"` // the offset of the batch's first record
	Bytes  int      `json:"bytes"`
	Age    Duration `json:"age"` // time since the response was sent

	Checked   Duration `json:"checked"`        // until the batch was validated and reached the event loop
	Appended  Duration `json:"appended"`       // until it was in the leader's log, after any earlier fsync
	Sent      Duration `json:"sent,omitempty"` // until it was sent to the first follower; absent with one voter
	Fsynced   Duration `json:"fsynced"`        // until it was on the leader's disk
	Committed Duration `json:"committed"`      // until the followers' fetches showed that a majority had it on disk
	Answered  Duration `json:"answered"`       // until the leader began to send the response
}
