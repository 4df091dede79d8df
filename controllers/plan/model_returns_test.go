package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file gives the model users' copies and admission, and checks in every history that a member
// whose PVC is beyond doubt gets a Pod on that PVC again.

type returnState struct {
	copies    []Claim         // users' copies of PVCs, which are not in model.claims
	conflicts []Conflict      // users' copies of other objects, under names that the quorum needs
	rejected  map[string]bool // the revisions whose Pods admission rejects
	// withoutService has the observers whose Pods need a Service that a quota has rejected in this reconcile.
	withoutService []int32
	// waited is the number of reconciles for which each PVC has been owed a Pod.
	waited map[string]int
}

// admit returns the action as the API server accepts it, or false if it rejects the action.
func (m *model) admit(o Observation, a Action) (Action, bool) {
	switch a := a.(type) {
	case CheckPod:
		return a, !m.returns.rejected[a.Revision]
	case CreateMemberPod:
		for _, revision := range append([]string{a.Revision}, Fallbacks(o, a, true)...) {
			if !m.returns.rejected[revision] {
				a.Revision = revision
				return a, true
			}
		}
		return a, false
	default:
		return a, true
	}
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
	const reconcilesMax = 10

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
	hasRevision := !m.returns.rejected[m.revision] || m.knowsAdmittedRevision(c)
	managed := m.identity != nil && !m.want.Paused && !m.want.Hibernated
	return inUse && beyondDoubt && hasRevision && managed && m.refuses == nil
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
	admitted := func(revision string) bool { return revision != "" && !m.returns.rejected[revision] }
	return admitted(m.memory.PodRevisions[c.Name]) ||
		slices.ContainsFunc(m.liveVoters(), func(id int32) bool { return admitted(m.pods[id].Revision) })
}
