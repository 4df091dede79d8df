package plan

import "fmt"

// impact is how an action affects the quorum.
type impact int

const (
	// routine actions take nothing away. If one fails, the step's disruptive action is skipped.
	routine impact = iota + 1
	// optional actions take nothing away, and no other action depends on them.
	optional
	// disruptive actions stop a member, move leadership or change the voter set. A step has at most
	// one, which runs last and only while the view is younger than MaxViewAge.
	disruptive
)

// Disruptive reports whether an action stops a member, moves leadership or changes the voter set.
func Disruptive(a Action) bool {
	impact, _ := a.traits()
	return impact == disruptive
}

// Describe says in a few words what an action does.
func Describe(a Action) string {
	_, description := a.traits()
	return description
}

func (CreateIdentity) traits() (impact, string) { return routine, "create the identity record" }

func (SealIdentity) traits() (impact, string) { return routine, "seal the identity record" }

func (UnsealIdentity) traits() (impact, string) { return routine, "unseal the identity record" }

func (DeleteIdentity) traits() (impact, string) { return routine, "delete the identity record" }

func (RecordBaseline) traits() (impact, string) {
	return routine, "record the number of voters and the storage size"
}

func (RecordReplacement) traits() (impact, string) {
	return routine, "record the replacement of a voter's disk"
}

func (a CreateShared) traits() (impact, string) {
	return routine, fmt.Sprintf("create %s %s", a.Kind, a.Name)
}

func (a ApplyShared) traits() (impact, string) {
	return routine, fmt.Sprintf("update %s %s", a.Kind, a.Name)
}

func (a Adopt) traits() (impact, string) {
	return routine, fmt.Sprintf("adopt %s %s", a.Kind, a.Name)
}

func (a WriteSecrets) traits() (impact, string) {
	if a.Required {
		return routine, "write the members' Secrets"
	}
	return optional, "write Secrets"
}

func (a RetainSecret) traits() (impact, string) {
	return optional, fmt.Sprintf("set Secret %s to outlive the quorum", a.Name)
}

func (a CreateRevision) traits() (impact, string) { return routine, "create revision " + a.Name }

func (a RaiseRevision) traits() (impact, string) { return routine, "return to revision " + a.Name }

func (a DeleteRevision) traits() (impact, string) { return routine, "delete revision " + a.Name }

func (a CreateClaim) traits() (impact, string) {
	return routine, fmt.Sprintf("create PVC %s for member %d", a.Name, a.NodeID)
}

func (a OwnClaim) traits() (impact, string) {
	if a.Own {
		return routine, fmt.Sprintf("set PVC %s to be deleted with the quorum", a.Name)
	}
	return routine, fmt.Sprintf("set PVC %s to outlive the quorum", a.Name)
}

func (a ProtectClaim) traits() (impact, string) {
	return routine, "update the labels and annotations of PVC " + a.Name
}

func (a AcceptClaim) traits() (impact, string) { return routine, "accept restored PVC " + a.Name }

func (a ParkClaim) traits() (impact, string) { return routine, "park PVC " + a.Name }

func (a UnparkClaim) traits() (impact, string) { return routine, "reuse PVC " + a.Name }

func (a ResizeClaim) traits() (impact, string) {
	return optional, fmt.Sprintf("resize PVC %s to %s", a.Name, SizeText(a.To))
}

func (a ModifyClaim) traits() (impact, string) {
	return optional, fmt.Sprintf("give PVC %s the VolumeAttributesClass %s", a.Name, a.Class)
}

func (a DeleteClaim) traits() (impact, string) { return routine, "delete PVC " + a.Name }

func (a DiscardClaim) traits() (impact, string) { return optional, "delete unbound PVC " + a.Name }

func (a ReplanClaim) traits() (impact, string) {
	return routine, "update the initial voters on PVC " + a.Name
}

func (a RecordFormatted) traits() (impact, string) {
	return routine, fmt.Sprintf("mark PVC %s as formatted", a.Claim)
}

func (a RecordImage) traits() (impact, string) {
	return optional, "record the members' image on PVC " + a.Claim
}

func (a MarkRecovery) traits() (impact, string) {
	return routine, "update the recovery mark of PVC " + a.Claim
}

func (a CreateFormatPod) traits() (impact, string) {
	return routine, fmt.Sprintf("format PVC %s of member %d", a.Claim, a.NodeID)
}

func (a CreateRecoverPod) traits() (impact, string) {
	return routine, "recover the quorum from PVC " + a.Claim
}

func (a DeleteFormatPod) traits() (impact, string) { return routine, "delete Pod " + a.Pod }

func (a CreateMemberPod) traits() (impact, string) {
	return routine, fmt.Sprintf("create the Pod of member %d from revision %s", a.NodeID, a.Revision)
}

func (a CheckPod) traits() (impact, string) {
	return routine, fmt.Sprintf("validate the new Pod of member %d with a dry run", a.NodeID)
}

func (a MarkLeaving) traits() (impact, string) {
	return optional, "update the leaving label of Pod " + a.Pod
}

func (a EvictPod) traits() (impact, string) {
	return disruptive, fmt.Sprintf("restart member %d: evict Pod %s", a.NodeID, a.Pod)
}

func (a DeletePod) traits() (impact, string) {
	return disruptive, fmt.Sprintf("delete Pod %s of member %d", a.Pod, a.NodeID)
}

func (a AddVoter) traits() (impact, string) {
	return disruptive, fmt.Sprintf("ask leader %d to add voter %d", a.Leader, a.NodeID)
}

func (a RemoveVoter) traits() (impact, string) {
	return disruptive, fmt.Sprintf("ask leader %d to remove voter %d", a.Leader, a.NodeID)
}

func (a HandOff) traits() (impact, string) {
	return disruptive, fmt.Sprintf("ask leader %d to hand off to member %d", a.Leader, a.Target)
}
