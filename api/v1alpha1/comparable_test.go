package v1alpha1

// These types were comparable in 0.1.0 and must stay so. A new field that is a slice, a map or a func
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
