package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// MetadataQuorumStatus is what the operator saw. Offsets are refreshed along with other changes, or 30 seconds after the
// last write; nothing in it steers the operator but the counters in rollout, and it may be deleted at any time.
type MetadataQuorumStatus struct {
	// ObservedGeneration is the generation of the spec that the rest of the status speaks of.
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// Summary holds counts for people.
	// +optional
	Summary *SummaryStatus `json:"summary,omitempty"`
	// ClusterID is the quorum's identity, from the record in ConfigMap <name>-identity.
	// +optional
	ClusterID string `json:"clusterID,omitempty"`
	// Effective is the spec as the operator reads it, defaults filled in.
	// +optional
	Effective *EffectiveStatus `json:"effective,omitempty"`
	// Image is what members are made with.
	// +optional
	Image string `json:"image,omitempty"`
	// Revision is the ControllerRevision that members are made from.
	// +optional
	Revision string `json:"revision,omitempty"`
	// Leader is absent while none is known.
	// +optional
	Leader *LeaderStatus `json:"leader,omitempty"`
	// Quorum holds the numbers of the log, as the leader tells them.
	// +optional
	Quorum *QuorumStatus `json:"quorum,omitempty"`
	// Membership tells how the voters change.
	// +optional
	Membership *MembershipStatus `json:"membership,omitempty"`
	// External tells where clients outside the cluster reach the quorum.
	// +optional
	External *ExternalStatus `json:"external,omitempty"`
	// Observers feeds the scale subresource.
	// +optional
	Observers *ObserversStatus `json:"observers,omitempty"`
	// ParkedClaims are the claims that are set aside: of observers, and of voters that were scaled away. That of an observer that was
	// scaled away is used again when there are more observers, if a new claim would be of the same class and access mode. A new
	// voter always gets a new claim.
	// +optional
	// +listType=atomic
	ParkedClaims []string `json:"parkedClaims,omitempty"`
	// Members has one entry for each member that exists or should, by node id: all voters, and as many observers as
	// spec.observers.replicas takes (128). observers counts all of them.
	// +optional
	// +listType=map
	// +listMapKey=nodeID
	Members []MemberStatus `json:"members,omitempty"`
	// Rollout tells of the current roll, or the last one.
	// +optional
	Rollout *RolloutStatus `json:"rollout,omitempty"`
	// Security is absent in a quorum that was never anything but plain.
	// +optional
	Security *SecurityStatus `json:"security,omitempty"`
	// FailingSince is when the API server or the quorum began to refuse a step of the operator; absent while they don't.
	// After rollout.memberTimeout the quorum is called Stalled.
	// +optional
	FailingSince *metav1.Time `json:"failingSince,omitempty"`
	// Conditions: Ready, Reconciling, Stalled, Bootstrapped, QuorumAvailable, SafeToRestart, FaultTolerant, Secured, Paused.
	// +optional
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// EffectiveStatus is the spec as the operator reads it: what was left out has its default. The image, which depends on
// more than the spec, stands beside it.
type EffectiveStatus struct {
	// UpgradePolicy in force.
	UpgradePolicy UpgradePolicy `json:"upgradePolicy"`
	// Voters asked for.
	Voters int32 `json:"voters"`
	// Observers asked for.
	Observers int32 `json:"observers"`
	// Storage of each member.
	Storage EffectiveStorage `json:"storage"`
	// Raft timeouts.
	Raft EffectiveRaft `json:"raft"`
	// SegmentBytes of the log.
	SegmentBytes string `json:"segmentBytes"`
	// Rollout settings.
	Rollout EffectiveRollout `json:"rollout"`
}

// EffectiveStorage is spec.storage with defaults.
type EffectiveStorage struct {
	Size string `json:"size"`
	// StorageClassName is empty for the cluster's default class.
	// +optional
	StorageClassName string          `json:"storageClassName,omitempty"`
	AccessMode       AccessMode      `json:"accessMode"`
	WhenDeleted      RetentionPolicy `json:"whenDeleted"`
	WhenScaled       RetentionPolicy `json:"whenScaled"`
}

// EffectiveRaft is spec.raft with defaults.
type EffectiveRaft struct {
	ElectionTimeout    metav1.Duration `json:"electionTimeout"`
	FetchTimeout       metav1.Duration `json:"fetchTimeout"`
	ElectionBackoffMax metav1.Duration `json:"electionBackoffMax"`
	RequestTimeout     metav1.Duration `json:"requestTimeout"`
	AppendLinger       metav1.Duration `json:"appendLinger"`
}

// EffectiveRollout is spec.rollout with defaults.
type EffectiveRollout struct {
	Strategy        RolloutStrategy `json:"strategy"`
	MaxPause        metav1.Duration `json:"maxPause"`
	CatchUpTimeout  metav1.Duration `json:"catchUpTimeout"`
	MinReadySeconds int32           `json:"minReadySeconds"`
	MemberTimeout   metav1.Duration `json:"memberTimeout"`
	OnMemberFailure OnMemberFailure `json:"onMemberFailure"`
}

// SummaryStatus holds counts as people read them, such as 3/3.
type SummaryStatus struct {
	// Voters that are caught up, of those in the voter set.
	Voters string `json:"voters"`
	// Observers that are ready, of those asked for.
	Observers string `json:"observers"`
	// Updated is the number of members that run what the spec asks for, of all.
	Updated string `json:"updated"`
}

// LeaderStatus is who leads.
type LeaderStatus struct {
	// NodeID of the leader.
	NodeID int32 `json:"nodeID"`
	// Epoch it leads in.
	Epoch int32 `json:"epoch"`
	// Pod that runs it; empty if none of the quorum's Pods does.
	// +optional
	Pod string `json:"pod,omitempty"`
	// ConfirmedBy is the number of voters that named this leader in this epoch.
	ConfirmedBy int32 `json:"confirmedBy"`
}

// QuorumStatus holds the numbers of the log.
type QuorumStatus struct {
	// Size is the number of voters in the voter set.
	Size int32 `json:"size"`
	// Majority is how many of them commit.
	Majority int32 `json:"majority"`
	// Contributing voters are caught up in the leader's epoch.
	Contributing int32 `json:"contributing"`
	// Tolerates is how many voters may fail now while appends go on. See also the condition FaultTolerant.
	// +optional
	Tolerates int32 `json:"tolerates"`
	// HighWatermark: every offset below it is committed. -1: unknown.
	HighWatermark int64 `json:"highWatermark"`
	// LogEndOffset of the leader. -1: unknown.
	LogEndOffset int64 `json:"logEndOffset"`
	// MaxLag is how many offsets the last voter is behind. -1: unknown.
	MaxLag int64 `json:"maxLag"`
}

// MembershipStatus tells how the voters change.
type MembershipStatus struct {
	// Wanted is how many voters there should be. It differs from spec.voters.replicas in a quorum that had another number
	// when an operator that can change voters first saw it: an edit of the spec ends that.
	Wanted int32 `json:"wanted"`
	// Size is how many there are.
	Size int32 `json:"size"`
	// Change that the leader carries out now.
	// +optional
	Change *VoterChangeStatus `json:"change,omitempty"`
	// Committed is up to where the log was committed when a leader was seen last. A recovery compares it with what is left.
	// +optional
	Committed *CommittedStatus `json:"committed,omitempty"`
	// Replaced are the claims of voters that got another disk: what they hold may be the last copy of something. Delete
	// them when nobody needs them any more.
	// +optional
	// +listType=atomic
	Replaced []string `json:"replaced,omitempty"`
}

// CommittedStatus is a position of the log.
type CommittedStatus struct {
	// Epoch of the leader.
	Epoch int32 `json:"epoch"`
	// Offset below which all was committed.
	Offset int64 `json:"offset"`
}

// VoterChangeStatus is one change of the voter set.
type VoterChangeStatus struct {
	// Kind is Add or Remove.
	Kind string `json:"kind"`
	// NodeID of the voter that comes or goes.
	NodeID int32 `json:"nodeID"`
	// DirectoryID of its disk.
	// +optional
	DirectoryID string `json:"directoryID,omitempty"`
}

// ObserversStatus feeds the scale subresource.
type ObserversStatus struct {
	// Replicas is the number of observer Pods.
	Replicas int32 `json:"replicas"`
	// Ready is how many of them are ready.
	Ready int32 `json:"ready"`
	// Selector selects them.
	Selector string `json:"selector"`
}

// MemberRole is what a member is to the quorum.
//
// +kubebuilder:validation:Enum=Voter;Observer
type MemberRole string

// The roles. A voter that lost its disk is an observer until it is voted in under its new directory id.
const (
	RoleVoter    MemberRole = "Voter"
	RoleObserver MemberRole = "Observer"
)

// MemberStatus is one member.
type MemberStatus struct {
	// NodeID of the member: voters from 0, observers from 1000.
	NodeID int32 `json:"nodeID"`
	// Role in the voter set, by node id and directory id.
	Role MemberRole `json:"role"`
	// DirectoryID of its disk, as far as known.
	// +optional
	DirectoryID string `json:"directoryID,omitempty"`
	// Pod that runs it; empty while there is none.
	// +optional
	Pod string `json:"pod,omitempty"`
	// Claim that holds its disk.
	// +optional
	Claim string `json:"claim,omitempty"`
	// Node that the Pod is on.
	// +optional
	Node string `json:"node,omitempty"`
	// Zone that it runs in, as far as the member knows.
	// +optional
	Zone string `json:"zone,omitempty"`
	// Revision that the Pod was made from.
	// +optional
	Revision string `json:"revision,omitempty"`
	// Ready is the Pod's own condition.
	Ready bool `json:"ready"`
	// CaughtUp: it holds what the leader has, by offset, within the fetch timeout.
	CaughtUp bool `json:"caughtUp"`
	// LogEndOffset as the leader knows it. -1: unknown.
	LogEndOffset int64 `json:"logEndOffset"`
	// Lag is how many offsets it is behind. -1: unknown.
	Lag int64 `json:"lag"`
	// Message is what keeps it from running, or from storing.
	// +optional
	Message string `json:"message,omitempty"`
}

// RolloutStatus tells of the current roll, or the last one.
type RolloutStatus struct {
	// Revision that this roll leads to.
	// +optional
	Revision string `json:"revision,omitempty"`
	// RestartedAt that this roll leads to.
	// +optional
	RestartedAt *metav1.Time `json:"restartedAt,omitempty"`
	// StartedAt is when the first outdated member was seen.
	// +optional
	StartedAt *metav1.Time `json:"startedAt,omitempty"`
	// CompletedAt is when the last one was replaced and had settled; absent while the roll is on.
	// +optional
	CompletedAt *metav1.Time `json:"completedAt,omitempty"`
	// LeaderChanges seen during this roll, the handoff included.
	// +optional
	LeaderChanges int32 `json:"leaderChanges,omitempty"`
	// Epoch is the last one that was looked at for LeaderChanges.
	// +optional
	Epoch int32 `json:"epoch,omitempty"`
	// LastLeaderChange is when the last of them was seen.
	// +optional
	LastLeaderChange *metav1.Time `json:"lastLeaderChange,omitempty"`
	// HandoffFailures since the last success; they space out further attempts.
	// +optional
	HandoffFailures int32 `json:"handoffFailures,omitempty"`
	// LastHandoff is the last transfer of leadership that ended, asked for by the operator or not.
	// +optional
	LastHandoff *HandoffStatus `json:"lastHandoff,omitempty"`
}

// HandoffOutcome is how a transfer ended.
//
// +kubebuilder:validation:Enum=Succeeded;Failed
type HandoffOutcome string

// The outcomes. Failed: it was given up before the leader resigned, and nothing happened; or another voter than the named one won.
const (
	HandoffSucceeded HandoffOutcome = "Succeeded"
	HandoffFailed    HandoffOutcome = "Failed"
)

// HandoffStatus is one transfer of leadership.
type HandoffStatus struct {
	// ID that the quorum gave it.
	// +optional
	ID string `json:"id,omitempty"`
	// From is the node id of the old leader.
	From int32 `json:"from"`
	// To is the node id of the new one.
	To int32 `json:"to"`
	// FromEpoch is the old leader's epoch.
	FromEpoch int32 `json:"fromEpoch"`
	// ToEpoch is the new leader's epoch; absent if the transfer failed.
	// +optional
	ToEpoch int32 `json:"toEpoch,omitempty"`
	// WriteGap is how long no append was answered: from the pause to the first commit of the new epoch.
	// +optional
	WriteGap *metav1.Duration `json:"writeGap,omitempty"`
	// MeasuredBy is who measured WriteGap, each on its own monotonic clock: OldLeader, or Successor (from the leader's
	// resignation on).
	// +optional
	MeasuredBy string `json:"measuredBy,omitempty"`
	// At is when it ended.
	// +optional
	At *metav1.Time `json:"at,omitempty"`
	// Outcome is how it ended.
	Outcome HandoffOutcome `json:"outcome"`
	// Message is why it failed.
	// +optional
	Message string `json:"message,omitempty"`
}
