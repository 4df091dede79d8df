package status

// These types were comparable in 0.1.0 and must stay so. A new field that is a slice, a map or a func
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
