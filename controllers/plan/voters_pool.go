package plan

import (
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file has the routine actions for the PVCs and Pods of members that join or have left the voter set.

// recordDisks marks the PVCs of voters that were added later as formatted, as the function format does
// for initial voters. The mark holds the PVC's UID, so it reveals a copy that was restored from a
// backup. Such a copy may lack records that the voter has acknowledged.
//
// The new PVC of a voter stays unmarked until the old disk has left the voter set. That tells it apart from a
// PVC whose volume has come back empty.
func recordDisks(o Observation) []Action {
	var acts []Action
	for _, m := range wanted(o) {
		c := m.claim
		if c == nil || c.Deleting || !o.neverVoted(c) {
			continue
		}
		inVoterSet := slices.ContainsFunc(voterSet(o), func(voter member) bool { return voter.id == m.id })
		mayReplaceDisk := inVoterSet && !o.contributes(m)
		if m.pod != nil && m.pod.Running && m.pod.Claim == c.Name && !mayReplaceDisk {
			acts = append(acts, RecordFormatted{Claim: c.Name, UID: c.UID})
		}
	}
	return acts
}

// leaverGrace is how long a member's Pod keeps running after its PVC is parked, because a request to
// add that member to the voter set may still be in flight.
const leaverGrace = 10 * time.Second

// keepParkedPods drops the restart of a joiner whose PVC is parked by a routine action of the same
// step. The Pod would not be recreated, and it has to keep running for leaverGrace.
func keepParkedPods(standing, acts []Action) []Action {
	for _, a := range standing {
		park, ok := a.(ParkClaim)
		if !ok || park.NodeID >= v1alpha1.FirstObserverID {
			continue
		}
		acts = slices.DeleteFunc(acts, func(a Action) bool {
			evict, evicts := a.(EvictPod)
			del, deletes := a.(DeletePod)
			if evicts {
				return evict.NodeID == park.NodeID
			}
			return deletes && del.NodeID == park.NodeID
		})
	}
	return acts
}

// scaleVoters creates PVCs for new voters, and cleans up after members that have left or are no longer
// needed.
func scaleVoters(o Observation) []Action {
	if o.wantedVoters() == 0 || gateVoterChange(o).Reason != "" {
		return nil
	}
	var acts []Action
	coming := joiners(o)
	for _, id := range freeVoterIDs(o, joinersNeeded(o)-len(coming)) {
		acts = append(acts, newClaim(o, id))
	}
	for _, m := range coming {
		if o.unmountable(m.claim, m.pod) {
			// A joiner has no vote, so its PVC is replaced without the cooldown that applies to voters.
			acts = append(acts, ParkClaim{Name: m.claim.Name, UID: m.claim.UID, NodeID: m.id, As: ParkedReplaced})
		}
	}
	for _, m := range surplus(o, coming) {
		acts = append(acts, ParkClaim{Name: m.claim.Name, UID: m.claim.UID, NodeID: m.id, As: ParkedScaled})
	}
	return append(acts, cleanUpLeavers(o)...)
}

// unparkVoters takes a PVC back into use if the operator parked it, but its disk turns out to be in
// the voter set. That happens if the request to add the voter was still in flight, or if its lost node
// returned at the last moment. PVCs that a user parked stay parked.
func unparkVoters(o Observation) []Action {
	var acts []Action
	for _, m := range voterSet(o) {
		c := o.mounted(m.id)
		runsOnParkedClaim := m.claim == nil && c != nil && c.Parked
		if !runsOnParkedClaim || m.id >= v1alpha1.FirstObserverID {
			continue
		}
		joinedLate := c.ParkedAs == ParkedScaled && o.entry(m.id) != nil
		cameBack := o.replacementRecorded(m) && o.contributes(m)
		if joinedLate || cameBack {
			acts = append(acts, UnparkClaim{Name: c.Name, UID: c.UID, NodeID: m.id})
		}
	}
	return acts
}

// surplus returns the joiners that are not needed: first those that have not settled, then those with
// the highest IDs.
func surplus(o Observation, coming []member) []member {
	extra := len(coming) - missingVoters(o)
	if extra <= 0 {
		return nil
	}
	ready := map[int32]bool{}
	for _, m := range readyJoiners(o) {
		ready[m.id] = true
	}
	slices.SortFunc(coming, func(a, b member) int {
		if ready[a.id] != ready[b.id] {
			if ready[a.id] {
				return 1
			}
			return -1
		}
		return int(b.id - a.id)
	})
	return coming[:extra]
}

// cleanUpLeavers deletes the Pods of removed voters, and their PVCs if storage.whenScaled is Delete.
func cleanUpLeavers(o Observation) []Action {
	var acts []Action
	for _, p := range o.Pods {
		if p.NodeID >= v1alpha1.FirstObserverID || p.Terminating || o.entry(p.NodeID) != nil {
			continue
		}
		c := o.claim(p.Claim)
		switch {
		case c != nil && !c.Parked && !c.Deleting:
		case c != nil && !c.Parked:
			acts = append(acts, ParkClaim{Name: c.Name, UID: c.UID, NodeID: c.NodeID, As: ParkedReplaced})
		case c == nil || o.Now.Sub(c.ParkedAt) >= leaverGrace:
			acts = append(acts, DeletePod{Pod: p.Name, UID: p.UID, NodeID: p.NodeID})
		}
	}
	for _, c := range o.Claims {
		used := slices.ContainsFunc(o.Pods, func(p Pod) bool { return p.Claim == c.Name })
		ofRemovedVoter := c.NodeID < v1alpha1.FirstObserverID && c.ParkedAs == ParkedScaled
		policyDeletes := ofRemovedVoter && !c.copied() && o.Want.DeleteWhenScaled
		if policyDeletes && !used && !c.Deleting {
			acts = append(acts, DeleteClaim{Name: c.Name, UID: c.UID, NodeID: c.NodeID})
		}
	}
	return acts
}

// freeVoterIDs returns up to n of the lowest IDs that no voter and no unparked PVC uses. If the old
// Pod of such an ID still exists, it returns one ID fewer, so that the caller waits for that ID. If
// that Pod's node is lost, it takes a higher ID instead.
func freeVoterIDs(o Observation, n int) []int32 {
	held := map[int32]bool{}
	for _, c := range o.Claims {
		held[c.NodeID] = held[c.NodeID] || !c.Parked
	}
	var ids []int32
	for id := int32(0); len(ids) < n && id < v1alpha1.FirstObserverID; id++ {
		if held[id] || o.entry(id) != nil {
			continue
		}
		if p := o.pod(id); p != nil {
			if !o.onLostNode(p) && !p.Silent {
				n--
			}
			continue
		}
		ids = append(ids, id)
	}
	return ids
}

// newClaim returns the action that creates a new PVC for a voter ID. The count in the PVC's name
// starts at 1, because count 0 is reserved for initial voters, whose PVCs are formatted with planned
// directory IDs.
func newClaim(o Observation, id int32) CreateClaim {
	name := ""
	for count := 1; name == "" || o.claim(name) != nil; count++ {
		name = claimName(o.Want.Name, o.Want.UID, id, count)
	}
	return CreateClaim{Name: name, NodeID: id, ClusterID: o.Identity.ClusterID, Image: o.Identity.Image, Initial: withoutClaimUIDs(o.Identity.Voters)}
}
