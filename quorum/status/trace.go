package status

// TracePath answers GET on HEALTH with a Trace.
const TracePath = "/v1/trace"

// Trace tells where the last appends that a member acknowledged as leader spent their time.
type Trace struct {
	NodeID  int32          `json:"nodeID"`
	Appends []TracedAppend `json:"appends"` // the oldest first
}

// TracedAppend is one batch on its way through the leader. Each time counts from the moment at which the whole request was read.
type TracedAppend struct {
	Offset int64    `json:"offset"` // of its first record
	Bytes  int      `json:"bytes"`
	Age    Duration `json:"age"` // since it was answered

	Checked   Duration `json:"checked"`        // its records are valid, and it is its turn
	Appended  Duration `json:"appended"`       // it is in the leader's log; it has waited for the fsync before
	Sent      Duration `json:"sent,omitempty"` // the first other voter has been sent it; absent if there is none
	Fsynced   Duration `json:"fsynced"`        // it is on the leader's disk
	Committed Duration `json:"committed"`      // a majority has it on disk: the other voters have fetched again
	Answered  Duration `json:"answered"`       // the answer is on its way
}
