package plan

import (
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// scaleObservers adds observers up to the wanted number, or removes those with the highest IDs. It
// runs in every reconcile, even while a rollout waits. To remove an observer, it first parks the PVC,
// which takes it out of use, and then deletes the Pod. In that order the Pod is not recreated if the
// operator stops in between.
func scaleObservers(o Observation) []Action {
	var acts []Action
	if !observersMayExist(o) {
		return nil
	}
	var slots []*Claim
	corrupt := corruptObserver(o)
	for _, c := range observerSlots(o) {
		lost := !c.Deleting && o.unmountable(c, o.pod(c.NodeID))
		if c == corrupt || lost {
			// Give up this disk. No data is lost, because other members have the same records.
			acts = append(acts, ParkClaim{c.Name, c.UID, c.NodeID, ParkedReplaced})
		} else {
			slots = append(slots, c)
		}
	}
	have, want := len(slots), int(o.Want.Observers)
	if old := migratingObserver(o); old != nil && want > 0 {
		if have > want && newObserversSettled(o) {
			return append(acts, ParkClaim{old.claim.Name, old.claim.UID, old.id, ParkedScaled})
		}
		want++ // add the replacement before the old observer is removed
	}
	var back []*Claim
	for _, c := range spareClaims(o) {
		if have+len(back) < want {
			back = append(back, c)
			acts = append(acts, UnparkClaim{c.Name, c.UID, c.NodeID})
		}
	}
	for _, id := range freeObserverIDs(o, want-have-len(back)) {
		acts = append(acts, CreateClaim{
			claimName(o.Want.Name, o.Want.UID, id, 0), id,
			o.Identity.ClusterID, o.Identity.Image, withoutClaimUIDs(o.Identity.Voters),
		})
	}
	for _, c := range slices.Backward(slots) {
		if have > want && !c.Deleting && c.Recovery == nil {
			acts = append(acts, ParkClaim{c.Name, c.UID, c.NodeID, ParkedScaled})
			have--
		}
	}
	return append(acts, cleanUpObservers(o, append(slots, back...))...)
}

// corruptObserver returns the PVC of an observer that keeps exiting because of corrupt files, if that
// PVC may be replaced now. It returns nil:
//   - without a leader, because the observer's log may be the best one left
//   - until a voter runs the wanted revision, because that revision may be at fault
//   - soon after another observer's PVC was replaced, so that storage that corrupts every disk does
//     not pile up PVCs
func corruptObserver(o Observation) *Claim {
	slots := observerSlots(o)
	i := slices.IndexFunc(slots, func(c *Claim) bool { return !c.Deleting && c.Recovery == nil && o.pod(c.NodeID).corrupt() })
	recent := func(c Claim) bool {
		return c.NodeID >= v1alpha1.FirstObserverID && c.ParkedAs == ParkedReplaced && o.Now.Sub(c.ParkedAt) < cooldownSameID
	}
	if i < 0 {
		return nil
	}
	dispensable := LeaderConfirmed(o) && revisionProven(o)
	if !dispensable || slices.ContainsFunc(o.Claims, recent) {
		return nil
	}
	return slots[i]
}

// spareClaims returns the parked PVCs of scaled-down observers that can be reused, sorted by node ID.
// They must match the storage spec. Reuse lets the member continue from its copy of the log, and keeps
// an autoscaler from accumulating PVCs.
func spareClaims(o Observation) []*Claim {
	if o.Want.DeleteWhenScaled {
		return nil
	}
	var spare []*Claim
	for i := range o.Claims {
		c := &o.Claims[i]
		if !c.ofRemovedObserver() {
			continue
		}
		notCopied := c.FormattedFor == "" || c.FormattedFor == c.UID
		ours := c.ClusterID == o.Identity.ClusterID && samePlan(c.Initial, o.Identity.Voters) && notCopied
		hasVolume := !c.Deleting && !c.VolumeLost && !c.Pending
		fits := hasVolume && o.Want.Matches(*c)
		p := o.pod(c.NodeID)
		nameBlocked := p != nil && o.unreachable(p) // by an old Pod on a lost node
		hasSuccessor := slices.ContainsFunc(o.Claims, func(other Claim) bool { return other.NodeID == c.NodeID && !other.Parked })
		idTaken := nameBlocked || hasSuccessor || o.entry(c.NodeID) != nil
		if ours && fits && !idTaken {
			spare = append(spare, c)
		}
	}
	return spare
}

// ofRemovedObserver reports whether a scale-down has parked this observer's PVC.
func (c *Claim) ofRemovedObserver() bool {
	return c.NodeID >= v1alpha1.FirstObserverID && c.Parked && c.ParkedAs != ParkedReplaced
}

// observersMayExist reports whether observers' PVCs may be created. The function adopt treats such a
// PVC as proof that the quorum has a log, so none is created before a voter's PVC is formatted.
func observersMayExist(o Observation) bool {
	return o.Identity.Sealed && slices.ContainsFunc(o.Claims, func(c Claim) bool { return c.FormattedFor != "" })
}

// cleanUpObservers deletes the Pods of scaled-down observers, and their PVCs if storage.whenScaled is
// Delete.
func cleanUpObservers(o Observation, slots []*Claim) []Action {
	var acts []Action
	for _, p := range o.Pods {
		if p.NodeID < v1alpha1.FirstObserverID || p.Terminating {
			continue
		}
		if !slices.ContainsFunc(slots, func(c *Claim) bool { return c.NodeID == p.NodeID }) {
			acts = append(acts, DeletePod{p.Name, p.UID, p.NodeID})
		}
	}
	if !o.Want.DeleteWhenScaled || gateLeader(o).Reason != "" { // without a leader, an observer's log may be the best one left
		return acts
	}
	for _, c := range o.Claims {
		if c.ofRemovedObserver() && !c.Deleting && o.pod(c.NodeID) == nil {
			acts = append(acts, DeleteClaim{c.Name, c.UID, c.NodeID})
		}
	}
	return acts
}

// freeObserverIDs returns the n lowest IDs that no Pod, PVC (parked or not) or voter uses.
func freeObserverIDs(o Observation, n int) []int32 {
	held := map[int32]bool{}
	for _, c := range o.Claims {
		held[c.NodeID] = true
	}
	for _, p := range o.Pods {
		held[p.NodeID] = true
	}
	if o.View != nil {
		for _, v := range o.View.Voters {
			held[v.NodeID] = true
		}
	}
	var ids []int32
	for id := v1alpha1.FirstObserverID; len(ids) < n; id++ {
		// Also skip an ID whose PVC name is taken. A recovery may have given that PVC to a voter.
		if !held[id] && o.claim(claimName(o.Want.Name, o.Want.UID, id, 0)) == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// withoutClaimUIDs returns the initial voter set as it is written on PVCs. Only the identity record
// has the UIDs.
func withoutClaimUIDs(voters []InitialVoter) []InitialVoter {
	out := slices.Clone(voters)
	for i := range out {
		out[i].ClaimUID = ""
	}
	return out
}
