package raft

// Programs may compare these types, so they must stay comparable. A new field that is a slice, a map or a func
// breaks that.
var _ = []func(){
	comparableIs[Answer],
	comparableIs[Await],
	comparableIs[Barrier],
	comparableIs[Chunk],
	comparableIs[Cleaned],
	comparableIs[ConnectionLost],
	comparableIs[ControlAt],
	comparableIs[Deadline],
	comparableIs[Destination],
	comparableIs[DownloadStatus],
	comparableIs[ElectionCounts],
	comparableIs[ElectionState],
	comparableIs[Endpoint],
	comparableIs[Fatal],
	comparableIs[Flushed],
	comparableIs[HandoffAccepted],
	comparableIs[HandoffStatus],
	comparableIs[Inbound],
	comparableIs[Install],
	comparableIs[LearnSnapshot],
	comparableIs[OffsetAndEpoch],
	comparableIs[Outcome],
	comparableIs[Persisted],
	comparableIs[Propose],
	comparableIs[ReplicaKey],
	comparableIs[ReplicaProgress],
	comparableIs[Reserve],
	comparableIs[Send],
	comparableIs[Shutdown],
	comparableIs[SnapshotCreated],
	comparableIs[Truncate],
	comparableIs[UpgradeKRaft],
	comparableIs[UpgradeResult],
	comparableIs[VersionRange],
	comparableIs[VoterChange],
}

func comparableIs[T comparable]() {}
