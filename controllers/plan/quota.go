package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/shellquote"
)

// This file holds an update that a ResourceQuota has rejected, and gives free quota to voters
// first. The package comment lists that order. See ADR 9.

// OverQuotaMark returns Pod.OverQuota for the Pod that falls back after a ResourceQuota has rejected
// action a, or "". It includes the revision's number, so that it holds no later attempt, as after a
// revert.
func OverQuotaMark(o Observation, a CreateMemberPod) string {
	if a.Revision != o.Revision.Name {
		return ""
	}
	return o.Revision.overQuotaMark()
}

func (r Revision) overQuotaMark() string { return fmt.Sprintf("%s %d", r.Name, r.Number) }

// rejectedFor reports whether a quota has rejected this revision for a Pod.
func (r Revision) rejectedFor(p Pod) bool {
	// Release 0.13.0 wrote the exceeded limits in place of the number, such as "pods=3".
	name, rest, _ := strings.Cut(p.OverQuota, " ")
	return p.OverQuota == r.overQuotaMark() || (name == r.Name && strings.Contains(rest, "="))
}

// ExceedsQuota judges a ResourceQuota's rejection of a dry run. That usually means nothing, because
// deleting the current Pod frees quota. But once a quota has rejected the wanted revision after such
// a deletion, another restart could end the same way. The API server names only one of several
// exceeded quotas, so its message cannot show that the cause has gone.
func ExceedsQuota(o Observation) Finding {
	i := slices.IndexFunc(o.Pods, o.Revision.rejectedFor)
	if i < 0 {
		return Finding{}
	}

	p := &o.Pods[i]
	return Finding{Reason: v1alpha1.ReasonRefusedForNow, Message: fmt.Sprintf(
		"a ResourceQuota has rejected revision %s, so Pod %s has returned with an older one. Lower the Pods' resources, "+
			"or raise the quota (see %s). If that leaves no room for a spare Pod, wait until the other voters are ready, and run: %s",
		o.Revision.Name, p.Name, shellquote.Command("kubectl describe quota -n %s", o.Want.Namespace),
		o.deletePodCommand(member{id: p.NodeID, pod: p}))}
}

// overQuota reports whether m is not in the voter set and has no Pod because a ResourceQuota rejected
// it, or its Service.
func (o Observation) overQuota(m member) bool {
	rejected := (m.pod == nil && slices.Contains(o.Memory.OverQuota, m.id)) || o.refusedService(m)
	return rejected && !slices.ContainsFunc(voterSet(o), func(voter member) bool { return voter.id == m.id })
}

// voterFreesQuota reports whether a voter is about to get a new Pod. A ResourceQuota stops counting
// the old Pod when its containers exit, before the new Pod can be created. Other members must not take
// that quota.
func voterFreesQuota(o Observation) bool {
	if c := o.recovering(); voterTerminating(o) || c != nil && c.changing() {
		return true
	}
	return slices.ContainsFunc(voterSet(o), func(m member) bool {
		diskGoes := m.claim == nil || m.claim.Deleting
		if m.pod == nil {
			return diskGoes && gateLeader(o).Reason == "" // without a leader, the voter gets no new disk
		}
		return m.pod.ended() && !m.pod.Terminating && !m.pod.Rejected && !diskGoes
	})
}

// observerFreesQuota reports whether an observer with a node ID below id is about to get a new Pod,
// and so needs the quota that its old Pod frees.
func observerFreesQuota(o Observation, id int32) bool {
	return slices.ContainsFunc(observerMembers(o), func(m member) bool {
		return m.id < id && m.pod != nil && (m.pod.Terminating || m.pod.ended() && !m.pod.Rejected) && !o.onLostNode(m.pod)
	})
}

// freesQuota reports whether action a deletes the Pod of a former member. An earlier failure does not
// block that deletion, because the failed action may be waiting for the quota that the Pod uses.
func freesQuota(o Observation, a Action) bool {
	d, ok := a.(DeletePod)
	return ok && !slices.ContainsFunc(members(o), func(m member) bool { return m.id == d.NodeID })
}

// waitsForQuota reports whether action a retries the Pod of a non-voter that a ResourceQuota has
// rejected.
func waitsForQuota(o Observation, a Action) bool {
	pod, ok := a.(CreateMemberPod)
	return ok && o.overQuota(member{id: pod.NodeID})
}

// needSameQuota reports whether both actions create observers that request the same resources.
func needSameQuota(o Observation, a, b Action) bool {
	first, ok1 := a.(CreateMemberPod)
	second, ok2 := b.(CreateMemberPod)
	if !ok1 || !ok2 || min(first.NodeID, second.NodeID) < v1alpha1.FirstObserverID || createsVoterPod(o, b) {
		return false
	}
	likeWanted := func(name string) bool { return name == o.Revision.Name || slices.Contains(o.Revision.SameQuota, name) }
	return first.Revision == second.Revision || likeWanted(first.Revision) && likeWanted(second.Revision)
}
