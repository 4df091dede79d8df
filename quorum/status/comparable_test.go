package status

// Programs may compare these types, so they must stay comparable. A new field that is a slice, a map or a func
// breaks that.
var _ = []func(){
	comparableIs[Disk],
	comparableIs[Download],
	comparableIs[Endpoint],
	comparableIs[Handoff],
	comparableIs[HandoffAccepted],
	comparableIs[Problem],
	comparableIs[ReplicaKey],
	comparableIs[Snapshot],
	comparableIs[VoterChange],
}

func comparableIs[T comparable]() {}
