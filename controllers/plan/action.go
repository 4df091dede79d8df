package plan

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// Action is one write. The set is closed, so that act and its tests can be complete. Each carries its fence: what
// must still be true when it's carried out, or the write has to be refused by the API server or by the quorum.
//
//sumtype:decl
type Action interface{ action() }

type (
	// CreateIdentity writes ConfigMap <name>-identity with Create. AlreadyExists and ours: read it, next pass uses it.
	CreateIdentity struct {
		Identity Identity // UID empty; ClaimUIDs and Sealed filled in only when the record is rebuilt from claims
	}
	// RecordBaseline annotates the identity record with what the numbers of the spec meant. Fence: the record's UID.
	RecordBaseline struct {
		UID      types.UID
		Baseline Baseline
	}
	// RecordReplacement annotates the identity record with the latch. Fence: the record's UID and resource version.
	RecordReplacement struct {
		UID             types.UID
		ResourceVersion string
		Replacements    []Replacement
	}
	// SealIdentity annotates the identity record with the UIDs of the initial claims, all of which exist.
	// Fence: the record's UID.
	SealIdentity struct {
		UID    types.UID
		Voters []InitialVoter // with ClaimUID
	}

	// CreateShared makes an absent shared object with Create.
	CreateShared struct {
		Kind Kind
		Name string
	}
	// ApplyShared brings an outdated shared object to what is rendered now. Fence: UID.
	ApplyShared struct {
		Kind Kind
		Name string
		UID  types.UID
	}

	// CreateRevision renders the user's inputs once and stores them: the ControllerRevision, then the immutable
	// ConfigMap with its properties, whichever of the two is absent (a ConfigMap is made again from stored bytes).
	CreateRevision struct{ Name string }
	// RaiseRevision gives a stored revision the highest number, since the user's inputs went back to it.
	RaiseRevision struct{ Name string }
	// DeleteRevision removes one that no pod uses and that is too old to go back to, with its ConfigMap.
	DeleteRevision struct {
		Name   string
		UID    types.UID
		Config types.UID
	}

	// CreateClaim makes a PersistentVolumeClaim with Create, with everything that a later operator needs to rebuild
	// the record.
	CreateClaim struct {
		Name      string
		NodeID    int32
		ClusterID string
		Image     string
		Initial   []InitialVoter // the planned first voter set, on every claim; see Claim.Initial
	}
	// OwnClaim adds or removes the owner reference, as storage.whenDeleted asks. Fence: UID.
	OwnClaim struct {
		Name string
		UID  types.UID
		Own  bool
	}
	// Adopt gives an orphan its owner back. Fence: UID.
	Adopt Orphan
	// ProtectClaim keeps tools from deleting a claim that isn't theirs. Fence: UID.
	ProtectClaim struct {
		Name string
		UID  types.UID
	}
	// AcceptClaim records, on a person's word, that a restored claim holds what was formatted under another UID. Fence: UID.
	AcceptClaim struct {
		Name      string
		UID       types.UID
		Formatted bool // it was
	}
	// ParkClaim sets a claim aside, and says why. It comes before the removal of its pod. Fence: UID.
	ParkClaim struct {
		Name   string
		UID    types.UID
		NodeID int32
		As     ParkReason
	}
	// UnparkClaim takes a claim that was set aside into use again. Fence: UID.
	UnparkClaim struct {
		Name   string
		UID    types.UID
		NodeID int32
	}
	// ResizeClaim asks for another size. Fence: UID.
	ResizeClaim struct {
		Name     string
		UID      types.UID
		From, To int64 // in bytes
	}
	// DeleteClaim deletes a parked claim. Fence: UID.
	DeleteClaim struct {
		Name   string
		UID    types.UID
		NodeID int32
	}

	// CreateFormatPod makes the one-shot pod <name>-<nodeID>-format from the wanted revision.
	CreateFormatPod struct {
		NodeID   int32
		Claim    string
		ClaimUID types.UID      // annotated on the pod
		Revision string         // made from it
		Cluster  string         // --cluster-id
		Initial  []InitialVoter // --initial-controllers
	}
	// RecordFormatted annotates the claim with its own UID: its right to format is used, or a later voter has made the disk its
	// own. Fence: UID.
	RecordFormatted struct {
		Claim string
		UID   types.UID
	}
	// DeleteFormatPod removes a one-shot pod that has done its work, failed or is outdated. Fence: UID.
	DeleteFormatPod struct {
		Pod string
		UID types.UID
	}

	// MarkRecovery marks the claim whose log a recovery keeps; without a Recovery it takes the mark off. Fence: UID.
	MarkRecovery struct {
		Claim    string
		UID      types.UID
		Recovery *Recovery
	}
	// CreateRecoverPod makes the one-shot Pod that runs `quorum recover` on a claim.
	CreateRecoverPod struct {
		NodeID   int32
		Claim    string
		ClaimUID types.UID // annotated on the Pod
		Revision string    // made from it, but for the image
		Verdict  string    // --accept
		As       int32     // node id that the member goes on with
	}

	// CreateMemberPod makes a member from a stored revision. RestartedAt is annotated when not zero.
	CreateMemberPod struct {
		NodeID      int32
		Claim       string
		Revision    string
		RestartedAt time.Time
	}
	// CheckPod creates the member's next pod with a server-side dry run (under another name), before anything is
	// removed for a revision that no pod runs yet. A refusal is the user's to mend: Stalled/InvalidTemplate.
	CheckPod struct {
		NodeID   int32
		Claim    string
		Revision string
	}

	// EvictPod removes a contributing member through the Eviction API, so that it can't race a drain. 429: wait.
	// Fence: UID.
	EvictPod struct {
		Pod    string
		UID    types.UID
		NodeID int32
	}
	// DeletePod removes a member that contributes nothing, or a quorum's only voter. Default grace, background
	// propagation. Fence: UID.
	DeletePod struct {
		Pod    string
		UID    types.UID
		NodeID int32
	}
	// AddVoter asks the leader for one more voter, a member that follows. Fence: the epoch and the offset of the voter set;
	// and the leader counts for itself.
	AddVoter struct {
		Leader       int32
		Epoch        int32
		VotersOffset int64
		NodeID       int32
		DirectoryID  string
	}
	// RemoveVoter asks the leader for one voter less. Fence: as of AddVoter.
	RemoveVoter struct {
		Leader       int32
		Epoch        int32
		VotersOffset int64
		NodeID       int32
		DirectoryID  string
	}
	// HandOff asks the leader to hand over. Fence: the epoch; a leader of another one refuses.
	HandOff struct {
		Leader         int32
		Epoch          int32
		Target         int32
		TargetDir      string
		Candidates     []int32 // best first, the target included
		MaxPause       time.Duration
		CatchUpTimeout time.Duration
	}
)

func (CreateIdentity) action()    {}
func (SealIdentity) action()      {}
func (RecordBaseline) action()    {}
func (RecordReplacement) action() {}
func (CreateShared) action()      {}
func (ApplyShared) action()       {}
func (CreateRevision) action()    {}
func (RaiseRevision) action()     {}
func (DeleteRevision) action()    {}
func (CreateClaim) action()       {}
func (OwnClaim) action()          {}
func (Adopt) action()             {}
func (ProtectClaim) action()      {}
func (AcceptClaim) action()       {}
func (ParkClaim) action()         {}
func (UnparkClaim) action()       {}
func (ResizeClaim) action()       {}
func (DeleteClaim) action()       {}
func (CreateFormatPod) action()   {}
func (RecordFormatted) action()   {}
func (DeleteFormatPod) action()   {}
func (CreateMemberPod) action()   {}
func (MarkRecovery) action()      {}
func (CreateRecoverPod) action()  {}
func (CheckPod) action()          {}
func (EvictPod) action()          {}
func (DeletePod) action()         {}
func (AddVoter) action()          {}
func (RemoveVoter) action()       {}
func (HandOff) action()           {}

// Disruptive reports whether carrying out a takes a member, its vote or its leadership away, or changes what a majority is.
// A step has at most one such.
func Disruptive(a Action) bool {
	switch a.(type) {
	case EvictPod, DeletePod, AddVoter, RemoveVoter, HandOff:
		return true
	default:
		return false
	}
}

// FreesQuota reports whether a removes the Pod of a member that is no more. It may be what a quota waits for, so nothing that
// failed before keeps it.
func FreesQuota(o Observation, a Action) bool {
	d, ok := a.(DeletePod)
	return ok && !slices.ContainsFunc(members(o), func(m member) bool { return m.id == d.NodeID })
}

// CreatesVoterPod reports whether a makes the Pod of a member of the voter set. Under a quota such a Pod goes before all others.
func CreatesVoterPod(o Observation, a Action) bool {
	pod, ok := a.(CreateMemberPod)
	return ok && slices.ContainsFunc(voterSet(o), func(m member) bool { return m.id == pod.NodeID })
}

// WaitsForQuota reports whether a makes the Pod of a member without a vote that a quota has refused before. The plan passes over
// such a member.
func WaitsForQuota(o Observation, a Action) bool {
	pod, ok := a.(CreateMemberPod)
	return ok && o.overQuota(member{id: pod.NodeID})
}

// Minor reports whether a makes something for a member without a vote or for clients outside, or a volume larger. If that is
// refused, by a quota perhaps, it holds up nothing else.
func Minor(o Observation, a Action) bool {
	switch a := a.(type) {
	case CreateClaim:
		return o.Identity != nil && o.Identity.Sealed && o.entry(a.NodeID) == nil
	case CreateMemberPod:
		return o.View != nil && o.entry(a.NodeID) == nil || WaitsForQuota(o, a)
	case ResizeClaim, ApplyExternal, DeleteExternal, PublishAddresses:
		return true
	default:
		return false
	}
}
