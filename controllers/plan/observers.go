package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// scaleObservers adds observers up to the wanted number, or removes those that matter least. It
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
			acts = append(acts, ParkClaim{Name: c.Name, UID: c.UID, NodeID: c.NodeID, As: ParkedReplaced})
		} else {
			slots = append(slots, c)
		}
	}
	have, want := len(slots), int(o.Want.Observers)
	if old := migratingObserver(o); old != nil && want > 0 {
		if have > want && newObserversSettled(o) {
			return append(acts, ParkClaim{Name: old.claim.Name, UID: old.claim.UID, NodeID: old.id, As: ParkedScaled})
		}
		want++ // add the replacement before the old observer is removed
	}
	var back []*Claim
	for _, c := range spareClaims(o) {
		if have+len(back) < want {
			back = append(back, c)
			acts = append(acts, UnparkClaim{Name: c.Name, UID: c.UID, NodeID: c.NodeID})
		}
	}
	for _, id := range freeObserverIDs(o, want-have-len(back)) {
		acts = append(acts, CreateClaim{
			Name: claimName(o.Want.Name, o.Want.UID, id, 0), NodeID: id,
			ClusterID: o.Identity.ClusterID, Image: o.Identity.Image, Initial: withoutClaimUIDs(o.Identity.Voters),
		})
	}
	for _, m := range observersToRemove(o, slots, have-want) {
		acts = append(acts, ParkClaim{Name: m.claim.Name, UID: m.claim.UID, NodeID: m.id, As: ParkedScaled})
	}
	return append(acts, cleanUpObservers(o, append(slots, back...))...)
}

// observersToRemove chooses up to n observers for a scale-down: first those that do not serve, then those in
// the zone with the most observers, then those with the highest IDs.
func observersToRemove(o Observation, slots []*Claim, n int) []member {
	if n <= 0 {
		return nil
	}
	var candidates, chosen []member
	inZone := map[string]int{}
	for _, c := range slots {
		m := member{id: c.NodeID, observer: true, claim: c, pod: o.pod(c.NodeID)}
		inZone[o.zone(m)]++
		// A PVC that is being deleted goes with its Pod. Without a leader, its log may be the best one left.
		mayHoldBestLog := c.Deleting && !LeaderConfirmed(o)
		if c.Recovery == nil && !mayHoldBestLog {
			candidates = append(candidates, m)
		}
	}
	rank := func(m member) []int {
		peers := 1
		if zone := o.zone(m); zone != "" {
			peers = inZone[zone]
		}
		return []int{int(o.observerHealth(m)), peers, int(m.id)}
	}
	for len(chosen) < n && len(candidates) > 0 {
		next := slices.MaxFunc(candidates, func(a, b member) int { return slices.Compare(rank(a), rank(b)) })
		chosen = append(chosen, next)
		inZone[o.zone(next)]--
		candidates = slices.DeleteFunc(candidates, func(m member) bool { return m.id == next.id })
	}
	return chosen
}

// observerHealth orders observers for a scale-down, which removes the highest value first.
type observerHealth int

const (
	observerServes     observerHealth = iota // or it is only restarting
	observerNotServing                       // it is new, has long been unready for no known cause, or is losing its PVC
	observerBroken                           // a known cause keeps it from serving
)

func (o Observation) observerHealth(m member) observerHealth {
	p := m.pod
	switch {
	case o.overQuota(m), p != nil && o.unreachable(p):
		return observerBroken
	case m.claim.Deleting:
		return observerNotServing
	case p != nil && (p.Ready || p.Terminating):
		return observerServes
	case p != nil && (p.Problem != "" || Fault(o, m.id) != ""):
		return observerBroken
	}
	isNew := o.Now.Sub(m.claim.Created) < problemGrace
	longUnready := p != nil && o.unreadyUnderLeader(p) > problemGrace
	if isNew || longUnready {
		return observerNotServing
	}
	return observerServes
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
	if i < 0 {
		return nil
	}
	dispensable := LeaderConfirmed(o) && revisionProven(o)
	if !dispensable || o.Now.Before(o.observerCooldownEnd()) {
		return nil
	}
	return slots[i]
}

// observerCooldownEnd returns the time before which no corrupt disk of an observer is replaced.
func (o Observation) observerCooldownEnd() time.Time {
	var last time.Time
	for _, c := range o.Claims {
		if c.NodeID >= v1alpha1.FirstObserverID && c.ParkedAs == ParkedReplaced && c.ParkedAt.After(last) {
			last = c.ParkedAt
		}
	}
	return last.Add(cooldownSameID)
}

// corruptObserverAdvice announces that wait for an observer whose disk is corrupt, or returns "".
func (o Observation) corruptObserverAdvice(m member) string {
	end := o.observerCooldownEnd()
	if !m.observer || !m.pod.corrupt() || m.claim == nil || m.claim.Deleting || !o.Now.Before(end) || !LeaderConfirmed(o) {
		return ""
	}
	return fmt.Sprintf(". Another observer's disk was replaced within the hour, so the operator replaces PVC %s at %s. You can do that sooner. %s",
		m.claim.Name, clock(end), o.howToReplaceWithPod(m.claim))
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
		ours := c.ClusterID == o.Identity.ClusterID && samePlan(c.Initial, o.Identity.Voters) && !c.copied()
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
			acts = append(acts, DeletePod{Pod: p.Name, UID: p.UID, NodeID: p.NodeID})
		}
	}
	if !o.Want.DeleteWhenScaled || gateLeader(o).Reason != "" { // without a leader, an observer's log may be the best one left
		return acts
	}
	for _, c := range o.Claims {
		if c.ofRemovedObserver() && !c.copied() && !c.Deleting && o.pod(c.NodeID) == nil {
			acts = append(acts, DeleteClaim{Name: c.Name, UID: c.UID, NodeID: c.NodeID})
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
