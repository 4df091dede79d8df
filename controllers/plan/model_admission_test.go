package plan

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file gives the model the admission of Pods: policies that reject revisions, and
// ResourceQuotas. It treats a rejection as package act does.

// podQuotas are the ResourceQuotas of a namespace that limit Pods.
type podQuotas struct {
	// limits has one ResourceQuota for each resource that is limited.
	limits map[quotaResource]int
	// extraMemory is what a revision's Pods need beyond baseMemory.
	extraMemory map[string]int
	// random picks the quota that a rejection names. The API server names only one.
	random *rand.Rand
	// verdict is ExceedsQuota, or ExceedsQuota with a bug.
	verdict func(o Observation, named quotaResource) Finding
}

type quotaResource string

const (
	quotaOfPods   quotaResource = "pods"
	quotaOfMemory quotaResource = "limits.memory"
)

var quotaResources = []quotaResource{quotaOfPods, quotaOfMemory}

const baseMemory = 2

func newPodQuotas(random *rand.Rand) *podQuotas {
	return &podQuotas{
		limits: map[quotaResource]int{}, extraMemory: map[string]int{}, random: random,
		verdict: func(o Observation, _ quotaResource) Finding { return ExceedsQuota(o) },
	}
}

func (q *podQuotas) need(resource quotaResource, revision string) int {
	if resource == quotaOfPods {
		return 1
	}
	return baseMemory + q.extraMemory[revision]
}

func (q *podQuotas) sameNeeds(a, b string) bool { return q.extraMemory[a] == q.extraMemory[b] }

func (m *model) usage(resource quotaResource) int {
	used := 0
	for _, p := range m.pods {
		if !p.ended() {
			used += m.quotas.need(resource, p.Revision)
		}
	}
	return used
}

// exceededQuotas returns the quotas that have no room for one more Pod of this revision.
func (m *model) exceededQuotas(revision string) []quotaResource {
	if m.quotas == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(quotaResources), func(resource quotaResource) bool {
		limit, limited := m.quotas.limits[resource]
		return !limited || m.usage(resource)+m.quotas.need(resource, revision) <= limit
	})
}

func (m *model) admits(revision string) bool {
	return !m.returns.rejected[revision] && len(m.exceededQuotas(revision)) == 0
}

// admission is what the API server makes of an action.
type admission struct {
	action Action // as it is accepted
	result Result
	// refusal is set if the result is Rejected.
	refusal Finding
	// overQuota is the mark of a Pod that has fallen back, and quota is the one that has caused that.
	overQuota string
	quota     quotaResource
}

func rejection(a Action, refusal Finding) admission {
	refusal.Check = CheckRequest
	return admission{action: a, result: Rejected, refusal: refusal}
}

func (m *model) admit(o Observation, a Action) admission {
	switch a := a.(type) {
	case CheckPod:
		return m.admitDryRun(o, a)
	case CreateMemberPod:
		return m.admitPod(o, a)
	default:
		return admission{action: a}
	}
}

// submit sends one Pod to the API server.
func (m *model) submit(a Action, revision string) admission {
	if m.returns.rejected[revision] {
		return rejection(a, Finding{Reason: v1alpha1.ReasonInvalidTemplate, Stalled: true})
	}
	if exceeded := m.exceededQuotas(revision); len(exceeded) > 0 {
		return admission{action: a, result: QuotaExceeded, quota: exceeded[m.quotas.random.IntN(len(exceeded))]}
	}
	return admission{action: a}
}

func (m *model) admitDryRun(o Observation, a CheckPod) admission {
	response := m.submit(a, a.Revision)
	if response.result != QuotaExceeded {
		return response
	}
	if hold := m.quotas.verdict(o, response.quota); hold.Cause() == Present {
		return rejection(a, hold)
	}
	return admission{action: a}
}

func (m *model) admitPod(o Observation, a CreateMemberPod) admission {
	first := m.submit(a, a.Revision)
	if first.result == Succeeded {
		return first
	}

	why := RejectedAsInvalid
	if first.result == QuotaExceeded {
		why = RejectedByQuota
	}
	for _, revision := range Fallbacks(o, a, why) {
		if !m.admits(revision) {
			continue
		}

		other := a
		other.Revision = revision
		if why == RejectedByQuota {
			return admission{action: other, overQuota: OverQuotaMark(o, a, Shortage{}), quota: first.quota}
		}
		return admission{action: other}
	}
	return first
}

// annotate marks the Pod that an action has created from another revision because of a quota.
func (m *model) annotate(admitted admission) {
	if a, ok := admitted.action.(CreateMemberPod); ok && admitted.overQuota != "" {
		p := m.pods[a.NodeID]
		p.OverQuota, p.rejectedBy = admitted.overQuota, admitted.quota
	}
}

// observeNeeds adds the facts that the operator derives from the revisions' resources.
func (m *model) observeNeeds(o *Observation) {
	if m.quotas == nil {
		return
	}

	placedAlike := func(pool string) bool {
		placed := slices.DeleteFunc(slices.Clone(o.Pods), func(p Pod) bool { return v1alpha1.Pool(p.NodeID) != pool })
		others := slices.DeleteFunc(slices.Clone(placed), func(p Pod) bool { return p.Revision == m.revision })
		alike := slices.ContainsFunc(others, func(p Pod) bool { return m.quotas.sameNeeds(p.Revision, m.revision) })
		return len(placed) > 0 && (len(others) == 0 || alike)
	}
	o.Revision.PlacedAlike = placedAlike(v1alpha1.PoolObservers)
	o.Revision.VotersPlacedAlike = placedAlike(v1alpha1.PoolVoters)

	for _, old := range o.Revisions {
		inUse := slices.ContainsFunc(o.Pods, func(p Pod) bool { return p.Revision == old.Name })
		if inUse && m.quotas.sameNeeds(old.Name, m.revision) {
			o.Revision.SameQuota = append(o.Revision.SameQuota, old.Name)
		}
	}
}

// rememberRejections keeps what the status says about missing Pods and failed requests.
func (m *model) rememberRejections(o Observation, results Results) {
	if m.quotas == nil {
		return
	}

	m.memory.WithoutPod, m.memory.OverQuota = nil, nil
	for _, member := range Members(o) {
		if member.Pod != nil {
			continue
		}
		m.memory.WithoutPod = append(m.memory.WithoutPod, member.NodeID)
		if results.OverQuota(o, member.NodeID) {
			m.memory.OverQuota = append(m.memory.OverQuota, member.NodeID)
		}
	}

	m.memory.FailingSince = time.Time{}
	if slices.ContainsFunc(results.earlier, func(e attempt) bool { return e.result != Succeeded }) {
		m.memory.FailingSince = cmp.Or(o.Memory.FailingSince, o.Now)
	}
}
