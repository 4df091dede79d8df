package plan

import (
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// scaleObservers fills observers up to the wanted number, or parks the highest. It's independent of voters: it runs in
// every pass, also while a roll waits. A claim is parked before its Pod goes, so that whatever happens in between, the
// member doesn't come back.
func scaleObservers(o Observation) []Action {
	var acts []Action
	if !observersMayExist(o) {
		return nil
	}
	var slots []*Claim
	for _, c := range observerSlots(o) {
		if !c.Deleting && o.unmountable(c, o.pod(c.NodeID)) { // what was on it others have, too
			acts = append(acts, ParkClaim{c.Name, c.UID, c.NodeID, ParkedReplaced})
		} else {
			slots = append(slots, c)
		}
	}
	have, want := len(slots), int(o.Want.Observers)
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

// spareClaims are those of observers that were scaled away, by node id. They are used again if a new claim would be of the
// same kind: such a member goes on where its copy of the log ends. Otherwise each turn of an autoscaler would leave claims.
func spareClaims(o Observation) []*Claim {
	if o.Want.DeleteWhenScaled {
		return nil
	}
	var spare []*Claim
	for i := range o.Claims {
		c := &o.Claims[i]
		ours := c.ClusterID == o.Identity.ClusterID && samePlan(c.Initial, o.Identity.Voters) && (c.FormattedFor == "" || c.FormattedFor == c.UID)
		p := o.pod(c.NodeID) // of the member before: on a dead node it would keep the new one out
		held := p != nil && (p.Silent || o.onLostNode(p))
		used := held || slices.ContainsFunc(o.Claims, func(other Claim) bool { return other.NodeID == c.NodeID && !other.Parked }) || o.entry(c.NodeID) != nil
		if c.NodeID >= v1alpha1.FirstObserverID && c.Parked && c.ParkedAs != ParkedReplaced && !c.Deleting && !c.VolumeLost && ours && o.matchesStorageSpec(c) && !used {
			spare = append(spare, c)
		}
	}
	return spare
}

// observersMayExist: an observer's claim is proof that the quorum has lived (see adopt), so none is made before it can
// have.
func observersMayExist(o Observation) bool {
	return o.Identity.Sealed && slices.ContainsFunc(o.Claims, func(c Claim) bool { return c.FormattedFor != "" })
}

// cleanUpObservers removes the Pods of observers that are no more, and their claims if storage.whenScaled says so.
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
	for _, c := range o.Claims {
		if c.NodeID >= v1alpha1.FirstObserverID && c.Parked && c.ParkedAs != ParkedReplaced && !c.Deleting && o.Want.DeleteWhenScaled && o.pod(c.NodeID) == nil &&
			gateLeader(o).Reason == "" { // else its log may be the best that is left
			acts = append(acts, DeleteClaim{c.Name, c.UID, c.NodeID})
		}
	}
	return acts
}

// freeObserverIDs are the n lowest ids that no Pod, claim (parked included), voter or observer of the quorum holds.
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
		if !held[id] && o.claim(claimName(o.Want.Name, o.Want.UID, id, 0)) == nil { // an observer's claim may be a voter's since a recovery
			ids = append(ids, id)
		}
	}
	return ids
}

// withoutClaimUIDs is the plan as it's written on claims: what the seal adds is the record's alone.
func withoutClaimUIDs(voters []InitialVoter) []InitialVoter {
	out := slices.Clone(voters)
	for i := range out {
		out[i].ClaimUID = ""
	}
	return out
}
