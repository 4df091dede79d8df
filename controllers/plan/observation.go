package plan

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Observation is the state of one quorum: its spec, its Kubernetes objects and what its members
// report. Each list must be sorted as its comment says, so that equal states give equal steps.
//
// Actions may be executed only if Identity, Claims, Pods and FormatPods were read from the API server.
// A decision based on a stale cache could restart a second voter, or format a second PVC with the same
// directory ID.
type Observation struct {
	Now time.Time // the operator's clock, at the end of the reads

	Want     Want
	Identity *Identity // from ConfigMap <name>-identity; nil if this quorum has none
	// Unreadable explains why the identity record cannot be parsed, typically after a manual edit.
	Unreadable string
	Claims     []Claim // PVCs with this quorum's label, by node ID and name; see also Conflicts
	Pods       []Pod   // member Pods, by node ID and name
	// FormatPods are the one-shot Pods that format PVCs, by node ID.
	FormatPods []FormatPod
	// RecoverPods are the one-shot Pods that run `quorum recover`.
	RecoverPods []FormatPod
	Survivors   []Survivor // members that responded, by node ID
	// Request is the QuorumRecovery in progress, or else the oldest incomplete one. It is nil if there is
	// none, and while a leader is confirmed. Recoverable is true if the QuorumRecovery CRD is installed.
	Request     *Request
	Recoverable bool
	Shared      []Shared // every shared object that should exist, by kind, then name
	External    External
	Security    Security
	Backup      Backup
	Restored    *Restored // nil if no member has that information yet
	Conflicts   []Conflict
	Orphans     []Orphan
	Revision    Revision // the wanted revision, from which every Pod should be created
	Revisions   []OldRevision

	View    *View    // nil if no voter responded
	Handoff *Handoff // the latest handoff that a member reports, or nil
	Memory  Memory   // read from the status; Remember computes the next value
}

// Want is the custom resource with its defaults resolved (v1alpha1.Resolve) and names derived from it.
type Want struct {
	Namespace  string // for kubectl commands in messages
	Name       string
	UID        types.UID // of the custom resource; IDs and PVC names are derived from it
	Deleting   bool      // the custom resource has a deletion time
	Paused     bool
	Hibernated bool

	ClusterID   string // spec.clusterID; "" accepts any
	Image       string // pinned in a new identity record: spec.image, or the operator's image
	Voters      int32  // voters.replicas; see wantedVoters for existing quorums
	Observers   int32
	Size        int64     // storage.size in bytes
	Class, Mode string    // StorageClass and access mode of new PVCs; "" is the default class
	Migrate     bool      // storage.migrate
	RestartedAt time.Time // spec.rollout.restartedAt; zero: never
	Restore     *Restore  // spec.restore, or nil

	FetchTimeout    time.Duration // raft.fetchTimeout; a voter that lags for longer does not contribute
	MinReady        time.Duration // rollout.minReadySeconds
	MemberTimeout   time.Duration // rollout.memberTimeout
	HandoffMaxPause time.Duration // rollout.handoff.maxPause
	HandoffCatchUp  time.Duration // rollout.handoff.catchUpTimeout

	DeleteWithQuorum bool // storage.whenDeleted is Delete, so PVCs get an owner reference
	DeleteWhenScaled bool // storage.whenScaled is Delete, so parked PVCs are deleted after their Pods
}

// Matches reports whether a PVC has the access mode and StorageClass that the spec asks for.
func (w Want) Matches(c Claim) bool { return c.Mode == w.Mode && (w.Class == "" || c.Class == w.Class) }

// Identity is the identity record: an immutable ConfigMap that is created before any other object. The
// seal is an annotation on it, which records the UIDs of the initial PVCs once all exist. A PVC that
// is missing after the seal was lost, and its directory ID is never formatted again.
type Identity struct {
	UID       types.UID // of the ConfigMap
	ClusterID string
	Image     string         // the image of the first revision
	Voters    []InitialVoter // by node id
	Sealed    bool
	// Baseline is nil until an operator that can change voters has seen this quorum.
	Baseline     *Baseline
	Replacements []Replacement // the most recent ones, oldest first
	// ResourceVersion ensures that only one of two concurrent operators records the next replacement.
	ResourceVersion string
}

// Replacement is an entry of the voter set that the operator has replaced or is about to replace.
type Replacement struct {
	NodeID      int32
	DirectoryID string
	At          time.Time
}

// Baseline records the spec and the actual state when an operator that can change voters first saw the
// quorum, so that an operator upgrade changes nothing. While voters.replicas equals Spec, the wanted
// number of voters is Set. While storage.size equals Size, no volume is expanded.
type Baseline struct {
	Spec int32 // voters.replicas
	Set  int32 // size of the voter set
	Size int64 // storage.size in bytes; 0 once the user has edited it
}

// InitialVoter is a member of the first voter set. Its PVC may be formatted with the planned directory
// ID once.
type InitialVoter struct {
	NodeID      int32
	Claim       string    // name of its PVC
	DirectoryID string    // planned: format writes it to the disk
	ClaimUID    types.UID // from the seal; "" before it, or if the PVC was lost before the record was rebuilt
	Restore     bool      // its PVC is restored from a backup instead of being formatted
}

// Claim is a PersistentVolumeClaim with this quorum's label. The identity fields come from labels and
// annotations that the operator wrote.
type Claim struct {
	Name   string
	UID    types.UID
	NodeID int32

	ClusterID string
	Image     string // pinned image of the identity record, so that the record can be rebuilt
	// Initial is the planned first voter set, without PVC UIDs. Every PVC carries it, including
	// observers', so that any one is enough to rebuild the identity record. Only the PVCs that it names
	// may be formatted as initial voters.
	Initial []InitialVoter
	// FormattedFor is the UID that the PVC had when it became a voter's disk, or "". If it differs from
	// UID, the PVC was restored or cloned.
	FormattedFor types.UID
	// Accepted is true if a user has confirmed the data of a restored or cloned PVC.
	Accepted bool
	Parked   bool
	ParkedAs ParkReason
	ParkedAt time.Time
	Class    string
	Mode     string
	Asked    int64 // requested bytes
	Volume   int64 // capacity in bytes; 0 while unbound
	Resize   Resize
	Recovery *Recovery // set only on the PVC whose log a recovery keeps
	// VolumeLost is true if the PVC's phase is Lost.
	VolumeLost bool
	PinnedTo   PinnedNode // the only node that can mount the volume; zero if there is none, or unknown
	Owned      bool       // has an owner reference to this custom resource
	Deleting   bool
	Exposed    bool // lacks the labels or annotations that keep GitOps tools from pruning it
}

// PinnedNode is the node of a local volume.
type PinnedNode struct {
	Name     string
	Gone     bool // the Node object no longer exists
	Cordoned bool
}

// ParkReason is why a PVC is parked, that is, retained but no longer used.
type ParkReason string

// The reasons.
const (
	ParkedScaled   ParkReason = "scaled"   // scaled down; an observer's PVC is reused on scale-up
	ParkedReplaced ParkReason = "replaced" // the member has a new disk; only a user deletes this one
)

// Pod is a member's Pod, never a format Pod.
type Pod struct {
	Name   string
	UID    types.UID
	NodeID int32
	Claim  string // name of the PVC that it mounts

	Revision    string    // from its annotation: the ControllerRevision that it was created from
	RestartedAt time.Time // from its annotation: rollout.restartedAt at its creation, or zero
	Created     time.Time
	Started     time.Time // when the running container started, zero if none runs
	// LacksSecret is true if the Pod predates the quorum's certificates, and must be recreated to mount
	// its Secret.
	LacksSecret bool
	Leaving     bool // it has the label kraft-operator.io/leaving

	Phase      corev1.PodPhase
	Running    bool      // the member's container runs right now (not waiting, not terminated)
	Ready      bool      // condition Ready
	ReadySince time.Time // its last transition, when Ready
	// UnreadySince is when the Pod stopped being Ready, or zero if it never was Ready.
	UnreadySince time.Time
	// Silent is true if the Pod's node is unreachable, so that its status is stale, and the member does
	// not respond either.
	Silent      bool
	Terminating bool
	// TerminatingSince is when the deletion was requested: the deletion timestamp minus the grace period.
	TerminatingSince time.Time
	// Grace is terminationGracePeriodSeconds.
	Grace time.Duration
	Node  string
	IP    string
	// Problem is the reason that the kubelet or the scheduler gives for the Pod not running, such as
	// ImagePullBackOff, CrashLoopBackOff or Unschedulable. It is "" if there is none.
	Problem string
	Detail  string // the message that goes with Problem
	// Rejected is true if the Pod failed without running, for example because the kubelet did not admit
	// it.
	Rejected bool
	// Token is the error code of the last termination message, such as CLUSTER_ID_MISMATCH, or "".
	Token    string
	Restarts int32 // of the member's process, in this Pod

	Zone        string   // of its node; empty if it has none, or if ZoneUnknown
	ZoneUnknown bool     // the operator could not read the node
	NodeIPs     []string // of its node, one for each IP family
	Addresses   string   // the External.Addresses in its annotation
}

// FormatPod is a one-shot Pod that formats or recovers a PVC.
type FormatPod struct {
	Name        string
	UID         types.UID
	NodeID      int32
	Claim       string
	ClaimUID    types.UID // annotation: the PVC's UID when the Pod was created
	Revision    string    // from its annotation
	Phase       corev1.PodPhase
	Finished    time.Time // when its container exited; its creation time if it failed without running
	Created     time.Time
	Terminating bool
	Problem     string // as in Pod
	Detail      string // as in Pod
	Token       string // as in Pod
	Message     string // its termination message, without the Token
	Hash        string // of a restore's Pod: see Restore.Hash
}

// Kind is the kind of an object that the operator creates.
type Kind string

// The kinds.
const (
	KindPod                Kind = "Pod"
	KindClaim              Kind = "PersistentVolumeClaim"
	KindConfigMap          Kind = "ConfigMap"
	KindService            Kind = "Service"
	KindServiceAccount     Kind = "ServiceAccount"
	KindBudget             Kind = "PodDisruptionBudget"
	KindControllerRevision Kind = "ControllerRevision"
)

// Shared is an object that belongs to the whole quorum: a Service, the ServiceAccount or a PDB.
type Shared struct {
	Kind  Kind
	Name  string
	UID   types.UID   // of the live object, "" if absent
	State SharedState // compared with what package resources renders now
}

// SharedState says how a live shared object relates to the rendered one.
type SharedState string

// The states. An object with another owner is listed in Conflicts instead of Shared.
const (
	SharedAbsent   SharedState = "Absent"
	SharedCurrent  SharedState = "Current"
	SharedOutdated SharedState = "Outdated"
	SharedDeleting SharedState = "Deleting"
)

// Conflict is an object that has a name the quorum needs, but another owner. Conflicts are sorted by
// kind and name.
type Conflict struct {
	Kind Kind
	Name string
	// OldOwner is true if the object belongs to a deleted MetadataQuorum of the same name. The operator
	// then waits for the garbage collector. Any other conflict must be resolved by a user.
	OldOwner bool
}

// Orphan is an object of this quorum that has lost its owner reference, for example after kubectl
// delete --cascade=orphan or a restore from a backup. Shared objects are listed as outdated instead,
// and PVCs need no owner.
type Orphan struct {
	Kind Kind
	Name string
	UID  types.UID
}

// Revision is the wanted revision: the one whose hash matches the current spec.
type Revision struct {
	Name    string // of the ControllerRevision and its ConfigMap; Pods carry it in an annotation
	Stored  bool   // the ControllerRevision exists
	Newest  bool   // it has the highest number; without spec.image, the newest revision's image is used
	Config  bool   // its immutable ConfigMap exists
	Invalid string // why it cannot be rendered, such as a podTemplate that sets a protected field
	// InvalidReason is the condition reason for Invalid. Empty means InvalidTemplate.
	InvalidReason string
	// VotersAlike are the stored revisions that differ from this one only in the observers' settings.
	VotersAlike []string
	// SameQuota are the older revisions in use whose observers request the same resources as this one's.
	SameQuota []string
	// PlacedAlike is true if the revision has the same scheduling requirements as a running observer. If
	// its observers are unschedulable, the revision is not the cause.
	PlacedAlike bool
	// VotersPlacedAlike is the same for voters.
	VotersPlacedAlike bool
}

// OldRevision is a stored revision other than the wanted one, by number, oldest first.
type OldRevision struct {
	Name   string
	UID    types.UID
	Config types.UID // of its ConfigMap, "" if gone
}

// View combines the members' status responses: the leader's view of the quorum, and which leader and
// epoch each voter reports.
type View struct {
	Leader      int32 // node id, -1: none known
	Epoch       int32
	ConfirmedBy int32 // voters that report this leader and epoch, including the leader
	At          time.Time
	// Unreachable is the newest leader that followers name, if it did not respond itself.
	Unreachable *FollowedLeader

	// Committed is true once the leader has committed a record in its epoch. Only then is its high
	// watermark reliable.
	Committed     bool
	HighWatermark int64 // -1: unknown
	LogEnd        int64 // of the leader
	Voters        []Progress
	Observers     []Progress

	VotersOffset    int64        // offset of the record that defines the voter set; -1 for the initial set
	VotersCommitted bool         // that record is committed
	Change          *VoterChange // the change in progress at the leader, or nil
	ChangesVoters   bool         // the leader's release supports AddVoter and RemoveVoter

	// Uptime is how long each member's process has run, by its own clock, by node id.
	Uptime map[int32]time.Duration
	// What members report about their own disks, by node ID.
	BelowReserve []int32 // members with less free space than their reserve; they append nothing
	Emptied      []int32 // members whose node ID is in the voter set with another directory ID
}

// FollowedLeader is a leader that is known only from its followers' responses.
type FollowedLeader struct {
	NodeID, Epoch int32
	Followers     []int32
}

// VoterChange is a change of the voter set that is under way.
type VoterChange struct {
	Kind        string // Add, Remove, or a kind that does not change membership
	NodeID      int32
	DirectoryID string
}

// Changes reports whether the change adds or removes a voter. Other changes only update a voter's
// address.
func (c *VoterChange) Changes() bool { return c.Kind == "Add" || c.Kind == "Remove" }

// Progress is a replica's progress as the leader reports it. Lists are sorted by node ID and directory
// ID. Times are durations on the leader's clock, so no two clocks are compared.
type Progress struct {
	NodeID      int32
	DirectoryID string
	Zone        string         // as the replica reports it, or ""
	LogEnd      int64          // its fetch offset; -1: unknown
	CaughtUpAge *time.Duration // time since it last reached the leader's log end; nil if never or unknown
}

// Handoff is the latest handoff that the old or the new leader reports.
type Handoff struct {
	ID        string
	From, To  int32
	FromEpoch int32
	Running   bool
	Succeeded bool   // meaningful when not Running
	Reason    string // of a failure, one line
	Ended     time.Time
}

// Memory is state that cannot be observed, so the status carries it between reconciles. Losing it is
// safe: it only resets the count of elections, the handoff backoff and the order in which Pods get
// quota.
type Memory struct {
	Ready         bool   // the condition Ready is true for the current generation
	Revision      string // the revision that the counts refer to; a new spec resets them
	LeaderChanges int32  // epoch changes during this rollout, including the handoff
	Epoch         int32  // the last one seen, 0: none yet
	// LastLeaderChange is when that epoch was seen first.
	LastLeaderChange time.Time
	// HandoffFailures counts failed attempts since the last success, for the back-off.
	HandoffFailures int32
	// SpecVoters and SpecSize are spec.voters.replicas and spec.storage.size as the previous operator read
	// them, or 0.
	SpecVoters int32
	SpecSize   int64
	// Voters are the node IDs of the last known voter set, from status.members. They are used only while
	// no voter responds.
	Voters []int32
	// WithoutPod are the members that had no Pod in the last reconcile. OverQuota are those of them whose
	// Pod a ResourceQuota rejected. Both come from status.members.
	WithoutPod, OverQuota []int32
	// Committed is the highest high watermark seen at a leader, and its epoch.
	Committed struct {
		Epoch  int32
		Offset int64
	}
	LastHandoffID  string    // the last ended handoff that was counted
	LastHandoffEnd time.Time // when it was counted
}
