package plan

import (
	"slices"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// Result is how an action ended.
type Result int

// The results of an action.
const (
	Succeeded     Result = iota
	Failed               // an error that may be transient
	Rejected             // the API server or the leader refused it and gave a reason
	QuotaExceeded        // a ResourceQuota rejected it
)

// Results holds the results of a step's actions so far, and decides whether the next one may run.
// The zero value is ready to use.
type Results struct{ earlier []attempt }

type attempt struct {
	action Action
	result Result
}

// Record adds the result of an action.
func (rs *Results) Record(a Action, r Result) { rs.earlier = append(rs.earlier, attempt{a, r}) }

func (rs *Results) anySucceeded(matches func(Action) bool) bool {
	return slices.ContainsFunc(rs.earlier, func(e attempt) bool { return e.result == Succeeded && matches(e.action) })
}

// postponed reports whether a successful action has left action a for the next reconcile.
func (rs *Results) postponed(o Observation, a Action) bool {
	return slices.ContainsFunc(rs.earlier, func(e attempt) bool { return e.result == Succeeded && e.blocks(o, a) })
}

// Admit reports whether action a may run after the recorded results. Most actions are independent, so
// one failure does not stop the others.
func (rs *Results) Admit(o Observation, a Action) bool {
	if slices.ContainsFunc(rs.earlier, func(e attempt) bool { return e.blocks(o, a) }) {
		return false
	}
	// Observers get quota in the order of their IDs. Once a ResourceQuota has rejected one observer's Pod,
	// skip the later observers that need the same resources. Otherwise one of them could take quota that
	// becomes free a moment later.
	if slices.ContainsFunc(rs.earlier, func(e attempt) bool { return e.result == QuotaExceeded && needSameQuota(o, e.action, a) }) {
		rs.Record(a, QuotaExceeded)
		return false
	}
	return true
}

// OverQuota reports whether a ResourceQuota rejected the member's Pod at the last attempt, in this
// step or an earlier one.
func (rs *Results) OverQuota(o Observation, nodeID int32) bool {
	for _, e := range rs.earlier {
		if pod, ok := e.action.(CreateMemberPod); ok && pod.NodeID == nodeID {
			return e.result == QuotaExceeded
		}
	}
	return slices.Contains(o.Memory.OverQuota, nodeID)
}

// blocks reports whether this attempt rules out the later action a. It lists all dependencies
// between the actions of a step.
func (e attempt) blocks(o Observation, a Action) bool {
	pod, createsPod := a.(CreateMemberPod)
	_, marked := e.action.(RecordFormatted)
	_, deletesFormatPod := a.(DeleteFormatPod)
	eviction, evicts := a.(EvictPod)
	switch {
	case evicts && pacedPool(e.action) == v1alpha1.Pool(eviction.NodeID):
		// The API server refuses evictions until the disruption controller has seen a PDB's change.
		return e.result == Succeeded
	case changesVoters(a) && writesBudget(e.action):
		// A drain may have evicted a voter under the old PDB since the observation.
		return true
	case marked && deletesFormatPod:
		// Until the PVC is marked, only the Pod shows that a format or a restore has finished.
		return e.result != Succeeded
	case Disruptive(a) && e.result == Succeeded:
		// If a member has just been added, or has got the quota for its Pod, skip the disruptive action. The step
		// was planned without that member, which may now have to test the new revision before any other does.
		return (addsMember(o, e.action) && !freesQuota(o, a)) || waitsForQuota(o, e.action)
	case Disruptive(a):
		return !Optional(o, e.action, e.result) && !freesQuota(o, a) && !deletesEndedPod(o, a)
	case !createsPod || e.result == Succeeded:
		return false
	case restoresBudget(o, e.action):
		// The PDB of a hibernated quorum would let a drain evict all voters.
		return true
	case writesBudget(e.action):
		// The PDB could not be updated, so do not create the Pod of a joining voter. Once ready, that Pod
		// would exceed the old minAvailable, and let a drain evict one more voter.
		return pod.NodeID < v1alpha1.FirstObserverID && o.joins(member{id: pod.NodeID})
	}
	// Other members must not take the quota that a voter is waiting for.
	return e.result == QuotaExceeded && createsVoterPod(o, e.action) && !createsVoterPod(o, a)
}

// Optional reports whether the rest of the step can do without an action that failed with result r.
// That is so for the PVCs and Pods of members without a vote, and for actions that are declared optional.
func Optional(o Observation, a Action, r Result) bool {
	switch a := a.(type) {
	case CreateClaim:
		return o.Identity != nil && o.Identity.Sealed && o.entry(a.NodeID) == nil
	case CreateMemberPod:
		return o.View != nil && o.entry(a.NodeID) == nil || waitsForQuota(o, a)
	case WriteSecrets:
		// If the Secrets of a plaintext quorum are rejected, the operator carries on without them. After a
		// transient error it waits instead. Otherwise members would restart once without their Secrets, and
		// again to mount them.
		return !a.Required || o.Security.Plaintext && r != Failed
	default:
		impact, _ := a.traits("")
		return impact == optional
	}
}

// addsMember reports whether action a gives a PVC to a member that is not in the voter set.
func addsMember(o Observation, a Action) bool {
	switch a := a.(type) {
	case CreateClaim:
		return o.entry(a.NodeID) == nil
	case UnparkClaim:
		return o.entry(a.NodeID) == nil
	default:
		return false
	}
}

func createsVoterPod(o Observation, a Action) bool {
	pod, ok := a.(CreateMemberPod)
	return ok && slices.ContainsFunc(voterSet(o), func(m member) bool { return m.id == pod.NodeID })
}

func writesBudget(a Action) bool {
	create, _ := a.(CreateShared)
	apply, _ := a.(ApplyShared)
	return create.Kind == KindBudget || apply.Kind == KindBudget
}

func changesVoters(a Action) bool {
	_, adds := a.(AddVoter)
	_, removes := a.(RemoveVoter)
	return adds || removes
}
