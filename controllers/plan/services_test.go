package plan

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

var allMembers = []int32{0, 1, 2, 1000, 1001}

// withServices gives these members a Service.
func withServices(ids ...int32) change {
	return func(o *Observation) {
		for _, id := range ids {
			o.Services.Live = append(o.Services.Live, MemberService{NodeID: id, UID: "u-service", State: SharedCurrent})
		}
	}
}

func servicesWanted(o *Observation) { o.Services.Wanted = true }

// addressChange makes the wanted revision change the kind of address. The given members have it already.
func addressChange(toService bool, updated ...int32) change {
	return func(o *Observation) {
		upgrade(updated...)(o)
		o.Revisions = []OldRevision{{Name: oldRevision, UID: "u-old", Config: "u-old"}}
		o.Services.Wanted = toService
		if !toService {
			o.Services.Advertising = []string{oldRevision}
		}

		o.Memory.PodRevisions = map[string]string{}
		for _, p := range o.Pods {
			o.Memory.PodRevisions[p.Claim] = p.Revision
		}
	}
}

func certificateLacksNames(o *Observation) {
	o.Security.NewAddresses = Finding{Reason: v1alpha1.ReasonAddressChangeBlocked, Message: "add the names", Stalled: true}
}

func createService(id int32) Action { return ApplyMemberService{NodeID: id} }
func deleteService(id int32) Action { return DeleteMemberService{NodeID: id, UID: "u-service"} }

func TestAChangeOfTheAddressWaitsUntilItWouldWork(t *testing.T) {
	run(t, map[string]row{
		"no member restarts while one lacks its Service": {
			o: quiet(addressChange(true), withServices(0, 1, 1000, 1001)), reason: v1alpha1.ReasonServicePending,
			actions: []Action{createService(2)},
		},
		"with all Services it is an ordinary update": {
			o: quiet(addressChange(true), withServices(allMembers...)), reason: v1alpha1.ReasonReplacing, actions: evict(1000),
		},
		"no member restarts while the certificate lacks the Services": {
			o:      quiet(addressChange(true), withServices(allMembers...), certificateLacksNames),
			reason: v1alpha1.ReasonAddressChangeBlocked, stalled: true,
		},
		"nor on the way back, while it lacks the Pods": {
			o:      quiet(addressChange(false), withServices(allMembers...), certificateLacksNames),
			reason: v1alpha1.ReasonAddressChangeBlocked, stalled: true,
		},
		"a missing Service does not delay the way back": {
			o: quiet(addressChange(false), withServices(0, 1, 1000, 1001)), reason: v1alpha1.ReasonReplacing,
			actions: append([]Action{createService(2)}, evict(1000)...),
		},
		"a drained voter keeps its address meanwhile": {
			o:      quiet(addressChange(true), withServices(allMembers...), certificateLacksNames, noPod(2)),
			reason: v1alpha1.ReasonAddressChangeBlocked, stalled: true,
			actions: []Action{CreateMemberPod{NodeID: 2, Claim: "c2", Revision: oldRevision}},
		},
		"so does an observer, which needs no Service for that": {
			o: quiet(addressChange(true), withServices(0, 1, 2, 1001), noPod(1000)), reason: v1alpha1.ReasonServicePending,
			actions: []Action{createService(1000), CreateMemberPod{NodeID: 1000, Claim: "c1000", Revision: oldRevision}},
		},
		"a broken Pod is not replaced by one with the same revision": {
			o:      quiet(addressChange(true), withServices(allMembers...), certificateLacksNames, crashed("X", 2)),
			reason: v1alpha1.ReasonAddressChangeBlocked, stalled: true,
		},
		"a broken voter that has its new address gets its fix": {
			o: quiet(addressChange(true), withServices(0, 1, 2, 1000), crashed("X", 2),
				pods(func(p *Pod) { p.Revision = "broken" }, 2), func(o *Observation) { o.Services.Advertising = []string{"broken"} }),
			reason: v1alpha1.ReasonReplacingBroken,
			actions: []Action{
				createService(1001),
				CheckPod{NodeID: 2, Claim: "c2", Revision: newRevision},
				DeletePod{Pod: "orders-2", UID: "u-2", NodeID: 2},
			},
		},
		"a new member gets the others' kind of address": {
			o: quiet(addressChange(true), withServices(0, 1), noPod(1001), func(o *Observation) { delete(o.Memory.PodRevisions, "c1001") }),

			reason: v1alpha1.ReasonServicePending,
			actions: []Action{
				createService(2), createService(1000), createService(1001),
				CreateMemberPod{NodeID: 1001, Claim: "c1001", Revision: oldRevision},
			},
		},
		"a requested restart replaces a broken Pod": {
			o: quiet(addressChange(true), withServices(allMembers...), certificateLacksNames, crashed("X", 2),
				want(func(w *Want) { w.RestartedAt = now })),
			reason:  v1alpha1.ReasonReplacingBroken,
			actions: []Action{CheckPod{NodeID: 2, Claim: "c2", Revision: newRevision}, DeletePod{Pod: "orders-2", UID: "u-2", NodeID: 2}},
		},
	})
}

func TestTheOnlyVoterKeepsItsAddressInADrain(t *testing.T) {
	o := build(1, 0, addressChange(true), noPod(0), noView)
	want := []Action{createService(0), CreateMemberPod{NodeID: 0, Claim: "c0", Revision: oldRevision}}
	if diff := cmp.Diff(want, Next(o).Actions); diff != "" {
		t.Error(diff)
	}
}

func TestALostVoterKeepsItsAddressWithTheBestRevision(t *testing.T) {
	const untried = "untried"
	lostAfterTwoCommits := func(o *Observation) {
		o.Revisions = append(o.Revisions, OldRevision{Name: untried, UID: "u-untried", Config: "u-untried"})
		o.Memory.Update.StableRevision = oldRevision
		o.Memory.PodRevisions["c2"] = untried
	}
	othersCannotPull := pods(func(p *Pod) { p.Running, p.Ready, p.Problem = false, false, "ImagePullBackOff" }, 0, 1)
	advertising := func(revisions ...string) change {
		return func(o *Observation) { o.Services.Advertising = revisions }
	}

	for name, tc := range map[string]struct {
		changes []change
		want    string
	}{
		"the stable one before its last":           {changes: []change{noPod(0), noPod(1)}, want: oldRevision},
		"its last, if the stable one cannot start": {changes: []change{othersCannotPull}, want: untried},
		"its last, if no other has its address":    {changes: []change{advertising(oldRevision)}, want: untried},
	} {
		t.Run(name, func(t *testing.T) {
			changes := []change{addressChange(true), withServices(0, 1, 2), certificateLacksNames, lostAfterTwoCommits, noPod(2), noView}
			actions := Next(build(3, 0, append(changes, tc.changes...)...)).Actions

			var want Action = CreateMemberPod{NodeID: 2, Claim: "c2", Revision: tc.want}
			if !slices.Contains(actions, want) {
				t.Errorf("got %+v, want %+v", actions, want)
			}
		})
	}
}

func TestAMissingServiceDelaysOnlyAMemberWithoutAVote(t *testing.T) {
	triedBefore := func(o *Observation) { o.Memory.WithoutPod = []int32{1001} }
	updating := func(o *Observation) {
		upgrade(1000)(o)
		o.Services.Advertising = []string{oldRevision}
	}
	run(t, map[string]row{
		"the quorum is not ready": {
			o: quiet(servicesWanted, withServices(0, 1, 1000, 1001)), reason: v1alpha1.ReasonServicePending,
			actions: []Action{createService(2)},
		},
		"nor while a finalizer holds the Service": {
			o: quiet(servicesWanted, withServices(allMembers...), func(o *Observation) { o.Services.Live[2].State = SharedDeleting }),

			reason: v1alpha1.ReasonServicePending,
		},
		"a voter gets its Pod": {
			o: quiet(servicesWanted, withServices(0, 1, 1000, 1001), noPod(2)), reason: v1alpha1.ReasonCreatingMembers,
			actions: []Action{createService(2), CreateMemberPod{NodeID: 2, Claim: "c2", Revision: newRevision}},
		},
		"an observer does not": {
			o: quiet(servicesWanted, withServices(0, 1, 2, 1000), noPod(1001)), reason: v1alpha1.ReasonCreatingMembers,
			actions: []Action{createService(1001)},
		},
		"an update goes on": {
			o: quiet(servicesWanted, updating, withServices(0, 1, 1000, 1001)), reason: v1alpha1.ReasonReplacing,
			actions: append([]Action{createService(2)}, evict(2)...),
		},
		"also if the only observer waits, and the update changes the Pods' resources": {
			o: build(3, 1, servicesWanted, updating, withServices(0, 1, 2), noPod(1000), func(o *Observation) { o.Memory.WithoutPod = []int32{1000} }),

			reason: v1alpha1.ReasonReplacing, actions: append([]Action{createService(1000)}, evict(2)...),
		},
		"a broken voter gets its fix beside an observer that waits": {
			o:      quiet(servicesWanted, updating, withServices(0, 1, 2, 1000), noPod(1001), triedBefore, crashed("X", 2)),
			reason: v1alpha1.ReasonReplacingBroken,
			actions: []Action{
				createService(1001),
				CheckPod{NodeID: 2, Claim: "c2", Revision: newRevision},
				DeletePod{Pod: "orders-2", UID: "u-2", NodeID: 2},
			},
		},
	})
}

func TestANewQuorumIsSealedOnlyWithItsServices(t *testing.T) {
	formatted := func(changes ...change) Observation {
		o := build(1, 0, append([]change{servicesWanted, unformatted(0), noPod(0), noView}, changes...)...)
		o.FormatPods = []FormatPod{{Name: "orders-0-format", Claim: "c0", ClaimUID: "u-c0", Revision: newRevision, Phase: "Succeeded"}}
		return o
	}
	run(t, map[string]row{
		"the Service is missing": {
			o: formatted(unsealed), reason: v1alpha1.ReasonServicePending, actions: []Action{createService(0)},
		},
		"it exists": {
			o: formatted(unsealed, withServices(0)), reason: v1alpha1.ReasonBootstrapping,
			actions: []Action{SealIdentity{UID: "u-identity", Voters: formatted().Identity.Voters}},
		},
		"a quorum on retained PVCs does not wait": {
			o: build(1, 0, servicesWanted, noPod(0), noView), reason: v1alpha1.ReasonNoLeader,
			actions: []Action{createService(0), CreateMemberPod{NodeID: 0, Claim: "c0", Revision: newRevision}},
		},
	})
}

func TestTheNewDiskOfAVoterDoesNotWaitForItsService(t *testing.T) {
	o := quiet(servicesWanted)
	o.Identity.Replacements = []Replacement{{NodeID: 3}}
	if o.awaitsService(3) || !o.awaitsService(4) {
		t.Errorf("the replaced voter waits: %t, and a new one: %t; want false and true", o.awaitsService(3), o.awaitsService(4))
	}
}

func TestAServiceStaysWhileItsMemberMayReturn(t *testing.T) {
	oneObserver := want(func(w *Want) { w.Observers = 1 })
	scaledDown := claims(func(c *Claim) { c.Parked, c.ParkedAs = true, ParkedScaled }, 1001)
	for name, c := range map[string]struct {
		changes []change
		deleted []int32
	}{
		"an observer has left":         {changes: []change{servicesWanted, oneObserver, noPod(1001), noClaim(1001)}, deleted: []int32{1001}},
		"no leader confirms that":      {changes: []change{servicesWanted, oneObserver, noPod(1001), noClaim(1001), noView}},
		"its Pod still runs":           {changes: []change{servicesWanted, oneObserver, noClaim(1001)}},
		"its PVC is retained":          {changes: []change{servicesWanted, oneObserver, noPod(1001), scaledDown}},
		"its PVC is being replaced":    {changes: []change{servicesWanted, noPod(1001), noClaim(1001)}},
		"a voter is being replaced":    {changes: []change{servicesWanted, noPod(2), noClaim(2), func(o *Observation) { o.View.Voters = o.View.Voters[:2] }}},
		"the way back has a trial":     {changes: []change{addressChange(false, 0, 2, 1000)}},
		"its last member has to start": {changes: []change{addressChange(false, allMembers...), fresh(1001)}},
		"it is complete":               {changes: []change{addressChange(false, allMembers...)}, deleted: allMembers},
		"the quorum hibernates":        {changes: []change{addressChange(false), noPod(allMembers...), noView}},
	} {
		t.Run(name, func(t *testing.T) {
			var want []Action
			for _, id := range c.deleted {
				want = append(want, deleteService(id))
			}
			if diff := cmp.Diff(want, memberServices(quiet(append(c.changes, withServices(allMembers...))...))); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestForecastOfAChangeOfTheAddress(t *testing.T) {
	f := Predict(quiet(addressChange(true)), accepted)
	if f.Reason != v1alpha1.ReasonUpToDate || len(f.Restarted) != 5 || len(f.Others) != 5 {
		t.Errorf("got %+v, want five Services and five restarts", f)
	}

	f = Predict(quiet(addressChange(true), certificateLacksNames), accepted)
	if f.Reason != v1alpha1.ReasonAddressChangeBlocked || !f.Stalls || len(f.Restarted) != 0 {
		t.Errorf("got %+v, want a stall without a restart", f)
	}
}

// These are the histories of routine operations, in which half of the revisions advertise Services.
func TestAddressHistories(t *testing.T) {
	playAll(t, max(*histories/50, 25), func(seed uint64) string { return playAddresses(seed, func(*Observation) {}) })
}

func TestAddressHistoriesThatOnceFailed(t *testing.T) {
	for _, seed := range []uint64{
		279,  // the only voter is lost with an untried revision, and the stable one has the same address
		912,  // a quota rejects the Service of a retained observer
		1693, // only a lost voter's last revision has an address that clients can verify
	} {
		if failure := playAddresses(seed, func(*Observation) {}); failure != "" {
			t.Errorf("history %d: %s", seed, failure)
		}
	}
}

func TestPlantedBugsInAddressChangesAreFound(t *testing.T) {
	need.Long(t)
	for failure, hide := range map[string]change{
		"changes its address": func(o *Observation) { o.Security.NewAddresses = Finding{} },
		"is left over": func(o *Observation) {
			o.Services.Live = slices.DeleteFunc(o.Services.Live, func(MemberService) bool { return !o.Services.Wanted })
		},
	} {
		t.Run(failure, func(t *testing.T) {
			for seed := range uint64(500) {
				if !strings.Contains(playAddresses(seed, hide), failure) {
					continue
				}
				if other := playAddresses(seed, func(*Observation) {}); other != "" {
					t.Errorf("history %d also fails without the bug: %s", seed, other)
				}
				return
			}
			t.Error("no history finds it")
		})
	}
}

// addresses adds the members' Services to a model, and times in which a quota or a certificate blocks them.
type addresses struct {
	*model
	random      *rand.Rand
	services    map[int32]bool
	advertising map[string]bool // by revision

	reconciles            int
	quotaFull, lacksNames bool
}

func playAddresses(seed uint64, hide change) string {
	h := &addresses{random: rand.New(rand.NewPCG(seed, 9)), services: map[int32]bool{}, advertising: map[string]bool{"r1": false}}
	failure := playOperations(seed, func(m *model) {
		h.model = m
		m.intercept = h.execute
		m.returns.breaksAddress = h.breaksAddress
		m.conclude = func(o Observation, s Step, out Outcome) Finding { return Conclude(h.add(o), s, out) }
		m.plan = func(o Observation) Step {
			h.drawFaults()
			m.returns.withoutService = nil
			o = h.add(o)
			hide(&o)
			return Next(o)
		}
	})
	if failure != "" {
		return failure
	}
	return h.checkEnd()
}

func (h *addresses) advertises(revision string) bool {
	if _, known := h.advertising[revision]; !known {
		h.advertising[revision] = h.random.IntN(2) == 0
	}
	return h.advertising[revision]
}

func (h *addresses) drawFaults() {
	const faultsEnd = 250
	h.reconciles++
	switch event := h.random.IntN(40); {
	case h.reconciles > faultsEnd, event < 2:
		h.quotaFull, h.lacksNames = false, false
	case event == 2:
		h.quotaFull = true
	case event == 3:
		h.lacksNames = true
	}
}

func (h *addresses) add(o Observation) Observation {
	o.Services.Wanted = h.advertises(h.revision)
	o.Services.Advertising = slices.DeleteFunc(slices.Clone(h.revisions), func(r string) bool { return !h.advertises(r) })
	withServices(slices.Sorted(maps.Keys(h.services))...)(&o)
	if h.lacksNames {
		certificateLacksNames(&o)
	}
	return o
}

func (h *addresses) execute(a Action) (executed bool) {
	switch a := a.(type) {
	case ApplyMemberService:
		if !h.quotaFull {
			h.services[a.NodeID] = true
		} else if h.mustAwaitService(a.NodeID) {
			h.returns.withoutService = append(h.returns.withoutService, a.NodeID)
		}
		return true
	case DeleteMemberService:
		if p := h.pods[a.NodeID]; p != nil && h.advertises(p.Revision) {
			h.fail("the Service that member %d advertises is deleted\n%s", a.NodeID, h.model)
		}
		delete(h.services, a.NodeID)
		return true
	case CreateMemberPod:
		h.checkNewPod(a)
	case SelectPod:
		h.selectPod(a)
		return true
	default:
	}
	return false
}

// mustAwaitService reports whether an observer lacks the Service that both its last Pod and the spec
// advertise. Other members would send consumers to that address.
func (h *addresses) mustAwaitService(id int32) bool {
	last := h.memory.PodRevisions[h.memory.Claims[id]]
	return id >= v1alpha1.FirstObserverID && !h.services[id] && h.advertising[last] && h.advertising[h.revision]
}

func (h *addresses) selectPod(a SelectPod) {
	p := h.pods[a.NodeID]
	if p == nil || p.UID != a.UID {
		return
	}
	if !a.Selected && (!p.Terminating || a.NodeID == h.leader) {
		h.fail("member %d leaves its Service while clients need it\n%s", a.NodeID, h.model)
	}
	p.Deselected = !a.Selected
}

func (h *addresses) checkNewPod(a CreateMemberPod) {
	if h.breaksAddress(a) {
		h.fail("member %d changes its address to one that does not work\n%s", a.NodeID, h.model)
	}
	if h.lacksService(a) && h.advertises(h.revision) && a.NodeID >= v1alpha1.FirstObserverID {
		h.fail("observer %d starts without its Service\n%s", a.NodeID, h.model)
	}
}

// breaksAddress reports whether a Pod would give its member the spec's kind of address before that works.
func (h *addresses) breaksAddress(a CreateMemberPod) bool {
	last := h.memory.PodRevisions[a.Claim]
	changes := last != "" && h.advertises(last) != h.advertises(a.Revision)
	toSpec := h.advertises(a.Revision) == h.advertises(h.revision)
	return changes && toSpec && (h.lacksNames || h.lacksService(a))
}

func (h *addresses) lacksService(a CreateMemberPod) bool {
	return h.advertises(a.Revision) && !h.services[a.NodeID]
}

// checkEnd requires a Service for each member, and no other but those of retained PVCs.
func (h *addresses) checkEnd() (failure string) {
	defer recoverFailure(&failure)
	wanted := h.advertises(h.revision)
	for id := range h.pods {
		if wanted && !h.services[id] {
			h.fail("member %d has no Service in the end\n%s", id, h.model)
		}
	}

	spare := spareClaims(h.observe())
	for id := range h.services {
		retained := slices.ContainsFunc(spare, func(c *Claim) bool { return c.NodeID == id })
		if !wanted || (h.pods[id] == nil && !retained) {
			h.fail("the Service of member %d is left over\n%s", id, h.model)
		}
	}
	return ""
}
