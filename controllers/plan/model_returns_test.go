package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file gives the model users' copies, and checks in every history that a member whose PVC is
// beyond doubt gets a Pod on that PVC again, and which revision a voter's Pod has.

type returnState struct {
	copies    []Claim         // users' copies of PVCs, which are not in model.claims
	conflicts []Conflict      // users' copies of other objects, under names that the quorum needs
	rejected  map[string]bool // the revisions whose Pods admission rejects
	// withoutService has the observers whose Pods need a Service that a quota has rejected in this reconcile.
	withoutService []int32
	// waited is the number of reconciles for which each PVC has been owed a Pod.
	waited map[string]int
	// breaksAddress is nil in histories without changes of spec.advertisedAddress.
	breaksAddress func(CreateMemberPod) bool
}

// checkCopies requires that no action names a user's PVC, and that only Pods are repaired beside one.
func (m *model) checkCopies(s Step) {
	for _, c := range m.returns.copies {
		for _, a := range s.Actions {
			if strings.Contains(fmt.Sprint(a), c.Name) {
				m.fail("the operator uses a user's copy: %#v", a)
			}
			if !c.Deleting && !m.allowedInDoubt(a) {
				m.fail("%#v while PVC %s is in doubt", a, c.Name)
			}
		}
	}
}

func (m *model) allowedInDoubt(a Action) bool {
	switch a := a.(type) {
	case CreateMemberPod, CheckPod, CreateShared, ApplyShared, CloseBudget, OpenBudget,
		CreateRevision, RaiseRevision, DeleteRevision:
		return true
	case DeletePod:
		return !m.pods[a.NodeID].Running
	default:
		return false
	}
}

// checkPodsReturn runs after each reconcile that was not interrupted.
func (m *model) checkPodsReturn() {
	reconcilesMax := 10
	if m.quotas != nil && len(m.quotas.limits) > 0 {
		reconcilesMax += int(fallbackDelay.Seconds())
	}

	waited := map[string]int{}
	for name, c := range m.claims {
		switch {
		case !m.owesPod(c):
		case m.pods[c.NodeID] == nil && slices.Contains(m.returns.withoutService, c.NodeID):
			waited[name] = m.returns.waited[name]
		default:
			waited[name] = m.returns.waited[name] + 1
		}
		if waited[name] > reconcilesMax {
			m.fail("a member gets no Pod (%s): PVC %s: %s\n%s", m.status.Reason, name, m.status.Message, m)
		}
	}
	m.returns.waited = waited
}

// owesPod reports whether a PVC lacks a Pod, and no exception in docs/troubleshooting.md applies. The caller
// checks the exception for a rejected Service.
func (m *model) owesPod(c *modelClaim) bool {
	if p := m.pods[c.NodeID]; p != nil && (!p.ended() || m.anyPodTerminates()) {
		return false // terminated Pods are deleted one at a time
	}

	isMember := c.NodeID >= v1alpha1.FirstObserverID || slices.Contains(m.voters(), entry{id: c.NodeID, dir: c.dir})
	inUse := isMember && c.end > 0 && !c.Parked && !c.Deleting && c.Recovery == nil
	hasCopy := slices.ContainsFunc(m.returns.copies, func(other Claim) bool { return other.NodeID == c.NodeID })
	beyondDoubt := !hasCopy || c.FormattedFor == c.UID || m.memory.PodRevisions[c.Name] != ""
	hasRevision := m.admits(m.revision) || m.knowsAdmittedRevision(c)
	yieldsQuota := c.NodeID >= v1alpha1.FirstObserverID && m.quotas != nil && len(m.quotas.limits) > 0
	managed := m.identity != nil && !m.want.Paused && !m.want.Hibernated
	return inUse && beyondDoubt && hasRevision && !yieldsQuota && managed && m.refuses == nil
}

func (m *model) anyPodTerminates() bool {
	for _, p := range m.pods {
		if p.Terminating {
			return true
		}
	}
	return false
}

func (m *model) knowsAdmittedRevision(c *modelClaim) bool {
	return slices.ContainsFunc(m.knownRevisions(c), m.admits)
}

// knownRevisions returns those that voters run, the stable one, and the last one on a PVC.
func (m *model) knownRevisions(c *modelClaim) []string {
	known := []string{m.update.stable, m.memory.PodRevisions[c.Name]}
	for _, id := range m.liveVoters() {
		known = append(known, m.pods[id].Revision)
	}
	return slices.DeleteFunc(known, func(revision string) bool { return !slices.Contains(m.revisions, revision) })
}

// checkUntriedRevision requires that at most one voter gets a revision that has run on no voter,
// while a known revision has run and is admitted. Nor may a voter get such a revision once the spec
// has left it, unless all others would break its address. A Pod that has had no node for a minute does not count.
// A restart that is requested in an outage lifts the rule.
func (m *model) checkUntriedRevision(a CreateMemberPod) {
	if m.opaque != nil {
		m.checkBadRevisionSpreads(a)
		return
	}

	c := m.claims[a.Claim]
	votes := c != nil && slices.Contains(m.voters(), entry{id: a.NodeID, dir: c.dir})
	if !votes || m.hasRun[a.Revision] || (a.Revision == m.revision && m.restartIsOrdered()) {
		return
	}

	hasItToo := slices.ContainsFunc(m.voters(), func(e entry) bool {
		p := m.pods[e.id]
		return m.isVoter(e.id) && p.Revision == a.Revision && (p.Node != "" || m.now.Sub(p.Created) < problemGrace)
	})
	isLostAlone := !slices.ContainsFunc(slices.Collect(maps.Values(m.claims)), func(other *modelClaim) bool {
		return other != c && other.NodeID < v1alpha1.FirstObserverID && m.pods[other.NodeID] == nil && m.owesPod(other)
	})
	for _, known := range m.knownRevisions(c) {
		if !m.hasRun[known] || !m.admits(known) || (isLostAlone && m.aVoterCannotStart(known)) {
			continue
		}

		other := CreateMemberPod{NodeID: a.NodeID, Claim: a.Claim, Revision: known}
		breaksAddress := m.returns.breaksAddress != nil && m.returns.breaksAddress(other)
		if hasItToo || (a.Revision != m.revision && !breaksAddress) {
			m.fail("voter %d gets revision %s, which has run on no voter, although %s works\n%s", a.NodeID, a.Revision, known, m)
		}
	}
}

// aVoterCannotStart reports whether a revision is seen not to work. After its image has returned, the
// operator cannot know better until the kubelet has retried.
func (m *model) aVoterCannotStart(revision string) bool {
	return slices.ContainsFunc(m.voters(), func(e entry) bool {
		p := m.pods[e.id]
		if p == nil || p.Revision != revision {
			return false
		}
		return p.Problem == "ImagePullBackOff" || (p.Phase == corev1.PodPending && m.now.Sub(p.Created) >= problemGrace)
	})
}
