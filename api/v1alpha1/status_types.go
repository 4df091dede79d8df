package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// MetadataQuorumStatus is the observed state of a quorum. Offsets and readers are refreshed with any
// other change, or 30 seconds after the last update. Do not delete the status during a change: the
// operator reads back from it which revision the members ran before.
type MetadataQuorumStatus struct {
	// ObservedGeneration is the generation of the spec that this status describes.
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// OperatorVersion is the version of the operator that wrote this status.
	// +optional
	OperatorVersion string `json:"operatorVersion,omitempty"`
	// Summary holds the counts that kubectl get shows.
	// +optional
	Summary *SummaryStatus `json:"summary,omitempty"`
	// ClusterID is the quorum's ID, from the ConfigMap <name>-identity.
	// +optional
	ClusterID string `json:"clusterID,omitempty"`
	// Effective is the spec with all defaults filled in.
	// +optional
	Effective *EffectiveStatus `json:"effective,omitempty"`
	// Image is the image for new member Pods.
	// +optional
	Image string `json:"image,omitempty"`
	// ImageSource says where that image came from, if spec.image is set or was removed.
	// +optional
	ImageSource *ImageSourceStatus `json:"imageSource,omitempty"`
	// Revision is the ControllerRevision for new member Pods.
	// +optional
	Revision string `json:"revision,omitempty"`
	// Leader is the current leader. It is absent while no leader is known.
	// +optional
	Leader *LeaderStatus `json:"leader,omitempty"`
	// Quorum holds the voter counts and log offsets that the leader reports.
	// +optional
	Quorum *QuorumStatus `json:"quorum,omitempty"`
	// Membership describes changes of the voter set.
	// +optional
	Membership *MembershipStatus `json:"membership,omitempty"`
	// Bootstrap is the value of bootstrap.servers for clients inside the Kubernetes cluster.
	// +optional
	Bootstrap string `json:"bootstrap,omitempty"`
	// Binding names the Secret with which an application connects, as the Service Binding specification defines
	// it. It is absent unless the Secret of the user app exists, and that user is not an administrator.
	// +optional
	Binding *BindingStatus `json:"binding,omitempty"`
	// External holds the addresses for clients outside the Kubernetes cluster.
	// +optional
	External *ExternalStatus `json:"external,omitempty"`
	// Observers holds the observer counts for the scale subresource.
	// +optional
	Observers *ObserversStatus `json:"observers,omitempty"`
	// ParkedClaims lists the retained PVCs of removed observers and voters. An observer's PVC is reused on
	// scale-up if its StorageClass and access mode match the spec. A new voter always gets a new PVC.
	// +optional
	// +listType=atomic
	ParkedClaims []string `json:"parkedClaims,omitempty"`
	// Members lists the existing and desired members by node ID: all voters, and up to 128 observers.
	// +optional
	// +listType=map
	// +listMapKey=nodeID
	Members []MemberStatus `json:"members,omitempty"`
	// Rollout describes the current or most recent rolling update.
	// +optional
	Rollout *RolloutStatus `json:"rollout,omitempty"`
	// Drain says how long evictions wait for DNS caches. It is absent if the operator runs with --dns-cache-ttl=0.
	// +optional
	Drain *DrainStatus `json:"drain,omitempty"`
	// Security is the state of TLS. It is absent if the quorum has only ever been in mode Plain.
	// +optional
	Security *SecurityStatus `json:"security,omitempty"`
	// Backup says what the backup can restore. The condition BackedUp says whether it is current.
	// +optional
	Backup *BackupStatus `json:"backup,omitempty"`
	// Restore is set if the quorum was created from a backup.
	// +optional
	Restore *RestoreStatus `json:"restore,omitempty"`
	// FailingSince is the time since which the API server or the quorum has been rejecting an action of
	// the operator. After rollout.memberTimeout the quorum is Stalled.
	// +optional
	FailingSince *metav1.Time `json:"failingSince,omitempty"`
	// WaitingSince is the time since which the operator has made no progress, and has been waiting for something
	// that has no deadline. After rollout.memberTimeout the quorum is Stalled. A change of the spec resets it.
	// +optional
	WaitingSince *metav1.Time `json:"waitingSince,omitempty"`
	// Stall says which check has set the condition Stalled. The condition ends when that check finds its cause gone.
	// +optional
	Stall *StallStatus `json:"stall,omitempty"`
	// FirstStart is true from the creation of the quorum until the condition Ready is first True or Unknown.
	// +optional
	FirstStart bool `json:"firstStart,omitempty"`
	// Conditions holds Ready, Reconciling, Stalled, Bootstrapped, QuorumAvailable, SafeToRestart,
	// FaultTolerant, Secured, BackedUp, Paused, Hibernated, EarlierVolumesFound and CRDOutdated.
	// +optional
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// ImageOrigin is where the members' image came from.
type ImageOrigin string

// The values of ImageOrigin.
const (
	ImageFromSpec    ImageOrigin = "Spec"
	ImageFromRevert  ImageOrigin = "Revert"
	ImageFromMembers ImageOrigin = "Members"
)

// ImageSourceStatus says where the members' image came from.
type ImageSourceStatus struct {
	// From is Spec while spec.image is set. It is Revert if that field was removed before all voters ran its image, so
	// that they returned to the image before. It is Members if the field was removed later, so that they keep it.
	From ImageOrigin `json:"from"`
	// Earlier is the image to set in order to go back, if From is Members and that image is known.
	// +optional
	Earlier string `json:"earlier,omitempty"`
}

// StallStatus identifies the cause of the condition Stalled.
type StallStatus struct {
	// Check is the operator's name for the check. The names may change with a release, so alerts should use the
	// condition's reason.
	Check string `json:"check"`
	// NodeID is the member that the stall concerns, if it concerns one.
	// +optional
	NodeID *int32 `json:"nodeID,omitempty"`
	// Request describes the request that was rejected, if that is the cause.
	// +optional
	Request string `json:"request,omitempty"`
}

// EffectiveStatus is the spec with all defaults filled in. The image depends on more than the spec,
// and is in status.image.
type EffectiveStatus struct {
	// UpgradePolicy is the effective spec.upgradePolicy.
	UpgradePolicy UpgradePolicy `json:"upgradePolicy"`
	// AdvertisedAddress is the effective spec.advertisedAddress.
	// +optional
	AdvertisedAddress AdvertisedAddress `json:"advertisedAddress,omitempty"`
	// Voters is the effective spec.voters.replicas.
	Voters int32 `json:"voters"`
	// Observers is the effective spec.observers.replicas.
	Observers int32 `json:"observers"`
	// Storage is the effective spec.storage.
	Storage EffectiveStorage `json:"storage"`
	// Raft is the effective spec.raft.
	Raft EffectiveRaft `json:"raft"`
	// SegmentBytes is the effective spec.log.segmentBytes.
	SegmentBytes string `json:"segmentBytes"`
	// Rollout is the effective spec.rollout.
	Rollout EffectiveRollout `json:"rollout"`
}

// EffectiveStorage is spec.storage with defaults.
type EffectiveStorage struct {
	// Size is the size of each PVC.
	Size string `json:"size"`
	// StorageClassName is the StorageClass of new PVCs. It is empty for the cluster's default class.
	// +optional
	StorageClassName string `json:"storageClassName,omitempty"`
	// AccessMode is the access mode of new PVCs.
	AccessMode AccessMode `json:"accessMode"`
	// WhenDeleted is what happens to the PVCs when the MetadataQuorum is deleted. It changes to Retain only once
	// the PVCs and the CA's and users' Secrets have lost their owner references.
	WhenDeleted RetentionPolicy `json:"whenDeleted"`
	// WhenScaled is what happens to a PVC after a scale-down.
	WhenScaled RetentionPolicy `json:"whenScaled"`
}

// EffectiveRaft is spec.raft with defaults.
type EffectiveRaft struct {
	// ElectionTimeout is how long a candidate waits for votes.
	ElectionTimeout metav1.Duration `json:"electionTimeout"`
	// FetchTimeout is how long a follower waits for the leader before it starts an election.
	FetchTimeout metav1.Duration `json:"fetchTimeout"`
	// ElectionBackoffMax is the maximum random delay after a failed election.
	ElectionBackoffMax metav1.Duration `json:"electionBackoffMax"`
	// RequestTimeout is how long a member waits for another member's response.
	RequestTimeout metav1.Duration `json:"requestTimeout"`
	// AppendLinger is how long the leader may delay an append to batch it with others.
	AppendLinger metav1.Duration `json:"appendLinger"`
}

// EffectiveRollout is spec.rollout with defaults.
type EffectiveRollout struct {
	// Strategy is how members are updated.
	Strategy RolloutStrategy `json:"strategy"`
	// MaxPause is how long a handoff may pause appends.
	MaxPause metav1.Duration `json:"maxPause"`
	// CatchUpTimeout is how long the successor of a handoff may take to catch up.
	CatchUpTimeout metav1.Duration `json:"catchUpTimeout"`
	// MinReadySeconds is how long a restarted member must be ready before the next one is restarted.
	MinReadySeconds int32 `json:"minReadySeconds"`
	// LeaderTrial is how long an updated voter must lead before the last old voter is restarted.
	// +optional
	LeaderTrial metav1.Duration `json:"leaderTrial"`
	// MemberTimeout is how long a restarted member may take to become ready.
	MemberTimeout metav1.Duration `json:"memberTimeout"`
	// OnMemberFailure is what happens if a restarted member keeps failing.
	OnMemberFailure OnMemberFailure `json:"onMemberFailure"`
}

// BindingStatus refers to a Secret in the quorum's namespace.
type BindingStatus struct {
	// Name is the name of the Secret.
	Name string `json:"name"`
}

// SummaryStatus holds counts for display, such as 3/3.
type SummaryStatus struct {
	// Voters is the number of caught-up voters and the size of the voter set.
	Voters string `json:"voters"`
	// Observers is the number of ready observers and the desired number.
	Observers string `json:"observers"`
	// Updated is the number of up-to-date members and the total number.
	Updated string `json:"updated"`
}

// LeaderStatus identifies the leader.
type LeaderStatus struct {
	// NodeID is the leader's node ID.
	NodeID int32 `json:"nodeID"`
	// Epoch is the leader's epoch.
	Epoch int32 `json:"epoch"`
	// Pod is the leader's Pod. It is empty if none of the quorum's Pods runs the leader.
	// +optional
	Pod string `json:"pod,omitempty"`
	// ConfirmedBy is the number of voters that report this leader in this epoch.
	ConfirmedBy int32 `json:"confirmedBy"`
}

// QuorumStatus holds voter counts and log offsets.
type QuorumStatus struct {
	// Size is the number of voters in the voter set.
	Size int32 `json:"size"`
	// Majority is the number of voters that is needed to commit a record.
	Majority int32 `json:"majority"`
	// Contributing is the number of voters that are caught up in the leader's epoch.
	Contributing int32 `json:"contributing"`
	// Tolerates is the number of voters that can fail now without stopping appends. See also the condition
	// FaultTolerant.
	// +optional
	Tolerates int32 `json:"tolerates"`
	// HighWatermark is the offset below which all records are committed, or -1 if unknown.
	HighWatermark int64 `json:"highWatermark"`
	// LogEndOffset is the end of the leader's log, or -1 if unknown.
	LogEndOffset int64 `json:"logEndOffset"`
	// MaxLag is the lag of the slowest voter in offsets, or -1 if unknown.
	MaxLag int64 `json:"maxLag"`
}

// MembershipStatus describes changes of the voter set.
type MembershipStatus struct {
	// Wanted is the target number of voters.
	Wanted int32 `json:"wanted"`
	// Size is the current number of voters.
	Size int32 `json:"size"`
	// Change is the change of the voter set that is in progress.
	// +optional
	Change *VoterChangeStatus `json:"change,omitempty"`
	// Committed is the last committed position that the operator saw. A recovery compares it with the
	// surviving logs.
	// +optional
	Committed *CommittedStatus `json:"committed,omitempty"`
	// Replaced lists the former PVCs of voters whose disks were replaced. They may hold the last copy of
	// some records. Delete them when you no longer need them.
	// +optional
	// +listType=atomic
	Replaced []string `json:"replaced,omitempty"`
}

// CommittedStatus is a position in the log.
type CommittedStatus struct {
	// Epoch is the leader's epoch at that time.
	Epoch int32 `json:"epoch"`
	// Offset is the offset below which all records were committed.
	Offset int64 `json:"offset"`
}

// VoterChangeStatus is one change of the voter set.
type VoterChangeStatus struct {
	// Kind is Add or Remove.
	Kind string `json:"kind"`
	// NodeID is the voter that is added or removed.
	NodeID int32 `json:"nodeID"`
	// DirectoryID identifies that voter's disk.
	// +optional
	DirectoryID string `json:"directoryID,omitempty"`
}

// ObserversStatus holds the observer counts for the scale subresource.
type ObserversStatus struct {
	// Replicas is the number of observer Pods.
	Replicas int32 `json:"replicas"`
	// Ready is the number of ready observer Pods.
	Ready int32 `json:"ready"`
	// Selector is the label selector of the observer Pods.
	Selector string `json:"selector"`
}

// DrainStatus describes the wait after a member's Pod was replaced, during which the PDB of its pool allows no eviction.
type DrainStatus struct {
	// DNSCacheTTL is the operator's --dns-cache-ttl: how long the wait lasts once the new Pod has its address.
	DNSCacheTTL metav1.Duration `json:"dnsCacheTTL"`
	// VotersWaitUntil is the end of the wait for voters, if there is one.
	// +optional
	VotersWaitUntil *metav1.Time `json:"votersWaitUntil,omitempty"`
	// ObserversWaitUntil is the end of the wait for observers, if there is one.
	// +optional
	ObserversWaitUntil *metav1.Time `json:"observersWaitUntil,omitempty"`
}

// MemberRole says whether a member is in the voter set.
// +kubebuilder:validation:Enum=Voter;Observer
type MemberRole string

// The values of MemberRole. A voter that lost its disk is an observer until it rejoins the voter set
// with its new directory ID.
const (
	RoleVoter    MemberRole = "Voter"
	RoleObserver MemberRole = "Observer"
)

// MemberStatus describes one member.
type MemberStatus struct {
	// NodeID is the member's ID. Voters start at 0, and observers at 1000.
	NodeID int32 `json:"nodeID"`
	// Role is Voter if the voter set contains this node ID and directory ID, and Observer otherwise.
	Role MemberRole `json:"role"`
	// DirectoryID identifies the member's disk, if known.
	// +optional
	DirectoryID string `json:"directoryID,omitempty"`
	// Pod is the member's Pod, if it has one.
	// +optional
	Pod string `json:"pod,omitempty"`
	// Claim is the member's PVC.
	// +optional
	Claim string `json:"claim,omitempty"`
	// ExpansionPendingSince is when the operator first saw that storage.size waits for the expansion of
	// that PVC. After rollout.memberTimeout, the quorum is Stalled.
	// +optional
	ExpansionPendingSince *metav1.Time `json:"expansionPendingSince,omitempty"`
	// VolumeNodeMissingSince is when the operator first saw that the only Node that can mount that PVC no longer
	// exists. The operator considers the disk lost no sooner than five minutes later.
	// +optional
	VolumeNodeMissingSince *metav1.Time `json:"volumeNodeMissingSince,omitempty"`
	// Node is the Kubernetes node that runs the Pod.
	// +optional
	Node string `json:"node,omitempty"`
	// Zone is the zone of that node, if known.
	// +optional
	Zone string `json:"zone,omitempty"`
	// Version is the version of the member's quorum binary.
	// +optional
	Version string `json:"version,omitempty"`
	// Revision is the ControllerRevision that the Pod was created from. While the member has no Pod, it is that
	// of its last Pod.
	// +optional
	Revision string `json:"revision,omitempty"`
	// Ready is the Pod's Ready condition.
	Ready bool `json:"ready"`
	// CaughtUp is true if the member reached the end of the leader's log within the last fetch timeout.
	CaughtUp bool `json:"caughtUp"`
	// LogEndOffset is the end of the member's log as reported by the leader, or -1 if unknown.
	LogEndOffset int64 `json:"logEndOffset"`
	// Lag is the number of offsets that the member is behind the leader, or -1 if unknown.
	Lag int64 `json:"lag"`
	// Reason is QuotaExceeded while the member has no Pod because a ResourceQuota rejected it. After one of
	// its Pods has failed, it names that failure, such as FormatFailed, until a retry succeeds or the spec changes.
	// +optional
	Reason string `json:"reason,omitempty"`
	// Readers is the number of consumers that read from the member. It is absent if the
	// member does not respond.
	// +optional
	Readers *int32 `json:"readers,omitempty"`
	// Message says why the member is not running or cannot store records.
	// +optional
	Message string `json:"message,omitempty"`
}

// RolloutStatus describes the current or most recent rolling update.
type RolloutStatus struct {
	// Revision is the target revision of the rolling update.
	// +optional
	Revision string `json:"revision,omitempty"`
	// RestartedAt is the spec.rollout.restartedAt that the rolling update applies.
	// +optional
	RestartedAt *metav1.Time `json:"restartedAt,omitempty"`
	// StartedAt is the time when the operator first saw an outdated member.
	// +optional
	StartedAt *metav1.Time `json:"startedAt,omitempty"`
	// CompletedAt is the time when the last member was updated and stable. It is absent while the rolling
	// update is in progress.
	// +optional
	CompletedAt *metav1.Time `json:"completedAt,omitempty"`
	// LeaderChanges is the number of leader changes during the rolling update, including the handoff.
	// +optional
	LeaderChanges int32 `json:"leaderChanges,omitempty"`
	// Epoch is the last epoch that was counted in leaderChanges.
	// +optional
	Epoch int32 `json:"epoch,omitempty"`
	// LastLeaderChange is the time of the most recent leader change.
	// +optional
	LastLeaderChange *metav1.Time `json:"lastLeaderChange,omitempty"`
	// HandoffFailures is the number of failed handoffs since the last successful one. The operator backs
	// off accordingly.
	// +optional
	HandoffFailures int32 `json:"handoffFailures,omitempty"`
	// StableRevision is the last revision that all voters ran. A return to it is a revert.
	// +optional
	StableRevision string `json:"stableRevision,omitempty"`
	// PreviousRevision is the stable revision before the current one. A return to it is a revert too. It is absent
	// after a revert.
	// +optional
	PreviousRevision string `json:"previousRevision,omitempty"`
	// HeldVoter is the node ID of the last voter on an old revision, which keeps running until the leader trial ends.
	// +optional
	HeldVoter *int32 `json:"heldVoter,omitempty"`
	// TrialStarted is true if an updated voter has led while only one voter was left on an old revision.
	// +optional
	TrialStarted bool `json:"trialStarted,omitempty"`
	// TrialRestarts is how often an election has restarted the trial, not counting evictions.
	// +optional
	TrialRestarts int32 `json:"trialRestarts,omitempty"`
	// EvictedEpoch is the last epoch of the trial whose leader was evicted. If the held voter leads in the next
	// epoch, the operator hands off again.
	// +optional
	EvictedEpoch int32 `json:"evictedEpoch,omitempty"`
	// HandBackRequested is true if the operator has requested the handoff with which a revert begins.
	// +optional
	HandBackRequested bool `json:"handBackRequested,omitempty"`
	// HandBackSucceeded is true if that handoff has succeeded. The operator then repeats it if necessary.
	// +optional
	HandBackSucceeded bool `json:"handBackSucceeded,omitempty"`
	// Leaderless is what the operator needs to apply a corrected spec while there is no leader.
	// +optional
	Leaderless *LeaderlessStatus `json:"leaderless,omitempty"`
	// HibernatedRevision is the revision that ran before a hibernation. All members but one resume with it.
	// +optional
	HibernatedRevision string `json:"hibernatedRevision,omitempty"`
	// LastHandoff is the most recently finished handoff, whether or not the operator requested it.
	// +optional
	LastHandoff *HandoffStatus `json:"lastHandoff,omitempty"`
}

// LeaderlessStatus limits which voters the operator restarts while there is no leader.
type LeaderlessStatus struct {
	// TriedRevisions are the stored revisions that a member has had while there was a leader. Without a leader, the
	// operator restarts no voter for one of them, except in a revert, for a restart that is requested after the leader was lost, or if
	// healthyRevisions lists it too.
	// +optional
	// +listType=atomic
	TriedRevisions []string `json:"triedRevisions,omitempty"`
	// HealthyRevisions are the revisions that the operator has watched from their first Pod without a failure. A failure is that a
	// member crashed, or ran unready or behind for a minute, while there was a leader.
	// +optional
	// +listType=atomic
	HealthyRevisions []string `json:"healthyRevisions,omitempty"`
	// Since is the time since which the operator has seen neither a confirmed leader nor a ready voter. It is absent while there is a leader,
	// and during a hibernation.
	// +optional
	Since *metav1.Time `json:"since,omitempty"`
	// EarlierRestart is spec.rollout.restartedAt as it was when the leader was lost, or the time of that loss if it was not set.
	// Only another restart applies a revision that may have failed.
	// +optional
	EarlierRestart *metav1.Time `json:"earlierRestart,omitempty"`
	// Restarted are the node IDs of the voters that the operator has restarted for the target revision since then.
	// +optional
	// +listType=atomic
	Restarted []int32 `json:"restarted,omitempty"`
}

// HandoffOutcome is the result of a handoff.
// +kubebuilder:validation:Enum=Succeeded;Failed
type HandoffOutcome string

// The values of HandoffOutcome. Failed means that the leader canceled the handoff before resigning, or
// that a voter other than the chosen successor was elected.
const (
	HandoffSucceeded HandoffOutcome = "Succeeded"
	HandoffFailed    HandoffOutcome = "Failed"
)

// HandoffStatus describes one leadership handoff.
type HandoffStatus struct {
	// ID is the ID that the leader assigned to the handoff.
	// +optional
	ID string `json:"id,omitempty"`
	// From is the node ID of the old leader.
	From int32 `json:"from"`
	// To is the node ID of the new leader.
	To int32 `json:"to"`
	// FromEpoch is the old leader's epoch.
	FromEpoch int32 `json:"fromEpoch"`
	// ToEpoch is the new leader's epoch. It is absent if the handoff failed.
	// +optional
	ToEpoch int32 `json:"toEpoch,omitempty"`
	// WriteGap is how long appends were paused: from the start of the pause to the first commit in the new
	// epoch.
	// +optional
	WriteGap *metav1.Duration `json:"writeGap,omitempty"`
	// MeasuredBy names the member that measured writeGap on its monotonic clock: OldLeader, or Successor
	// (starting at the old leader's resignation).
	// +optional
	MeasuredBy string `json:"measuredBy,omitempty"`
	// At is the time when the handoff finished.
	// +optional
	At *metav1.Time `json:"at,omitempty"`
	// Outcome is the result of the handoff.
	Outcome HandoffOutcome `json:"outcome"`
	// Message says why the handoff failed.
	// +optional
	Message string `json:"message,omitempty"`
}
