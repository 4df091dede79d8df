package v1alpha1

// Programs may compare these types, so they must stay comparable. A new field that is a slice, a map or a func
// breaks that.
var _ = []func(){
	comparableIs[EffectiveRaft],
	comparableIs[EffectiveRollout],
	comparableIs[EffectiveStatus],
	comparableIs[EffectiveStorage],
	comparableIs[HandoffSpec],
	comparableIs[HandoffStatus],
	comparableIs[LeaderStatus],
	comparableIs[LogSpec],
	comparableIs[MemberStatus],
	comparableIs[MetadataQuorumSpec],
	comparableIs[ObserversSpec],
	comparableIs[ObserversStatus],
	comparableIs[QuorumStatus],
	comparableIs[RaftSpec],
	comparableIs[RolloutSpec],
	comparableIs[RolloutStatus],
	comparableIs[StorageSpec],
	comparableIs[SummaryStatus],
	comparableIs[VotersSpec],
}

func comparableIs[T comparable]() {}
