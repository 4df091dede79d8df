package plan

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file maintains the Service of each member, and holds back a change of spec.advertisedAddress
// that would send clients to an address that does not work. The change itself is an ordinary rolling
// update, because the advertised address is part of a revision. See ADR 63.

// MemberServices is the state of the members' own Services. It is zero for a quorum that has only
// ever advertised its Pods.
type MemberServices struct {
	Wanted      bool            // spec.advertisedAddress is Service
	Advertising []string        // the stored revisions whose members advertise their Services
	Live        []MemberService // by node ID
}

// MemberService is a member's Service that exists.
type MemberService struct {
	NodeID int32
	UID    types.UID
	State  SharedState
}

type (
	// ApplyMemberService creates or updates a member's Service. UID is empty for a new one.
	ApplyMemberService struct {
		NodeID int32
		UID    types.UID
	}
	// DeleteMemberService deletes a member's Service.
	DeleteMemberService ApplyMemberService
)

func (a ApplyMemberService) traits(quorum string) (impact, string) {
	return optional, "create or update Service " + PodName(quorum, a.NodeID)
}

func (a DeleteMemberService) traits(quorum string) (impact, string) {
	return optional, "delete Service " + PodName(quorum, a.NodeID)
}

// AdvertisesService reports whether a member's Pod, or else its last one, advertises its Service. A
// member that has never had a Pod follows the spec.
func AdvertisesService(o Observation, nodeID int32) bool {
	if last := o.lastRevision(nodeID); last != "" {
		return o.advertises(last)
	}
	return o.Services.Wanted
}

// UsesService reports whether a member's Service exists or is to be created.
func UsesService(o Observation, nodeID int32) bool {
	return o.service(nodeID) != nil || o.needsService(nodeID)
}

// missingServices returns the node IDs of the members that need a Service and have none.
func missingServices(o Observation) []int32 {
	if !o.Services.relevant() {
		return nil
	}

	var ids []int32
	for _, m := range members(o) {
		if o.needsService(m.id) && !o.hasService(m.id) {
			ids = append(ids, m.id)
		}
	}
	return ids
}

// GateAddressChange is closed while the restart of a member would give it an address at which
// clients cannot reach or verify it. It is open once all members have their new address.
func GateAddressChange(o Observation) Finding {
	changes := func(m member) bool { return o.addressChanges(m.id) }
	if !o.Services.relevant() || !slices.ContainsFunc(members(o), changes) {
		return Finding{}
	}
	if f := o.Security.NewAddresses; f.Reason != "" {
		return f
	}

	missing := slices.DeleteFunc(missingServices(o), func(id int32) bool { return !o.addressChanges(id) })
	if o.Services.Wanted && len(missing) > 0 {
		return Finding{
			Reason:  v1alpha1.ReasonServicePending,
			Message: "the change of spec.advertisedAddress is waiting for " + o.serviceNames(missing),
		}
	}
	return Finding{}
}

// keepsItsAddress reports whether that gate keeps a restart from giving this member the wanted revision.
func (o Observation) keepsItsAddress(m member) bool {
	return o.addressChanges(m.id) && GateAddressChange(o).Reason != ""
}

// addressChangeBlocked reports why the rollout has not been tried.
func addressChangeBlocked(o Observation) (Step, bool) {
	if f := GateAddressChange(o); f.Reason != "" {
		return refused(f)
	}
	return Step{}, false
}

// servicePending keeps a quorum from being Ready while clients cannot reach one of its members.
func servicePending(o Observation) (Step, bool) {
	missing := missingServices(o)
	if len(missing) == 0 {
		return Step{}, false
	}
	return wait(v1alpha1.ReasonServicePending, "clients cannot reach every member; waiting for %s", o.serviceNames(missing))
}

// memberServices returns the routine actions for the members' Services.
func memberServices(o Observation) []Action {
	if !o.Services.relevant() {
		return nil
	}

	var acts []Action
	for _, s := range o.Services.Live { // deletions go first, because they free quota
		if s.State != SharedDeleting && o.serviceUnused(s.NodeID) {
			acts = append(acts, DeleteMemberService{NodeID: s.NodeID, UID: s.UID})
		} else if s.State == SharedOutdated {
			acts = append(acts, ApplyMemberService{NodeID: s.NodeID, UID: s.UID})
		}
	}
	for _, id := range missingServices(o) {
		if o.service(id) == nil {
			acts = append(acts, ApplyMemberService{NodeID: id})
		}
	}
	return acts
}

// serviceUnused reports whether a Service may be deleted. A new one would get another IP address, so
// only a leader can confirm that its member has left.
func (o Observation) serviceUnused(id int32) bool {
	p := o.pod(id)
	advertised := p != nil && o.advertises(p.Revision)
	if advertised || !LeaderConfirmed(o) {
		return false
	}

	// Until the update is complete, clients may remember the address, and a revert needs it again.
	backOnPods := !o.Services.Wanted && RolloutComplete(o)
	return backOnPods || !o.mayReturn(id)
}

// mayReturn reports whether a node ID belongs to a member, or may soon again: a new PVC of a pool that
// lacks members takes a free ID, and a scale-up reuses a retained PVC.
func (o Observation) mayReturn(id int32) bool {
	if slices.ContainsFunc(members(o), func(m member) bool { return m.id == id }) {
		return true
	}
	if id < v1alpha1.FirstObserverID {
		return len(wanted(o)) < o.wantedVoters()
	}

	retained := slices.ContainsFunc(spareClaims(o), func(c *Claim) bool { return c.NodeID == id })
	return retained || len(observerSlots(o)) < int(o.Want.Observers)
}

// awaitsService reports whether a member gets no Pod until it has its Service, because other members
// would send clients there. A voter never waits, and neither does the new disk of one.
func (o Observation) awaitsService(id int32) bool {
	if !o.Services.Wanted || o.hasService(id) || revisionBeforeAddressChange(o, member{id: id}) != "" {
		return false
	}

	votes := slices.ContainsFunc(voterSet(o), func(m member) bool { return m.id == id })
	replacesDisk := slices.ContainsFunc(o.Identity.Replacements, func(r Replacement) bool { return r.NodeID == id })
	return !votes && !replacesDisk
}

// refusedService reports whether a member has no Pod because the last reconcile could not create its Service.
func (o Observation) refusedService(m member) bool {
	return m.pod == nil && slices.Contains(o.Memory.WithoutPod, m.id) && o.awaitsService(m.id)
}

// revisionBeforeAddressChange returns the revision with which a member keeps its kind of address
// while GateAddressChange is closed, or "". Otherwise a drain would make the change.
func revisionBeforeAddressChange(o Observation, m member) string {
	if GateAddressChange(o).Reason == "" {
		return ""
	}
	last := o.lastRevision(m.id)
	if last != "" && !o.addressChanges(m.id) {
		return ""
	}

	hasNewAddress := func(revision string) bool { return o.advertises(revision) == o.Services.Wanted }
	revisions := slices.DeleteFunc(workingRevisions(o, m), hasNewAddress)
	return cmp.Or(firstUnbroken(o, m, revisions), cmp.Or(revisions...))
}

func (s MemberServices) relevant() bool { return s.Wanted || len(s.Advertising) > 0 || len(s.Live) > 0 }

func (o Observation) advertises(revision string) bool {
	if revision == o.Revision.Name {
		return o.Services.Wanted
	}
	return slices.Contains(o.Services.Advertising, revision)
}

func (o Observation) needsService(id int32) bool {
	return o.Services.Wanted || AdvertisesService(o, id)
}

func (o Observation) addressChanges(id int32) bool {
	return AdvertisesService(o, id) != o.Services.Wanted
}

// lastRevision returns the revision of a member's Pod, or of the last one on its PVC, or "".
func (o Observation) lastRevision(id int32) string {
	if p := o.pod(id); p != nil {
		return p.Revision
	}
	if i := slices.IndexFunc(o.Claims, func(c Claim) bool { return c.NodeID == id && !c.Parked }); i >= 0 {
		return o.Memory.PodRevisions[o.Claims[i].Name]
	}
	return ""
}

func (o Observation) service(id int32) *MemberService {
	if i := slices.IndexFunc(o.Services.Live, func(s MemberService) bool { return s.NodeID == id }); i >= 0 {
		return &o.Services.Live[i]
	}
	return nil
}

func (o Observation) hasService(id int32) bool {
	s := o.service(id)
	return s != nil && s.State != SharedDeleting
}

// serviceNames names missing Services for a message.
func (o Observation) serviceNames(ids []int32) string {
	var names []string
	for _, id := range ids {
		name := fmt.Sprintf("%s %s", KindService, o.podName(id))
		if o.service(id) != nil {
			name += " (it is being deleted: check its finalizers)"
		}
		names = append(names, name)
	}
	return list(names)
}
