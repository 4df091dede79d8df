package plan

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// cloned adds a copy of a member's PVC with all annotations. Its name sorts before the original's.
func cloned(id int32, edits ...func(*Claim)) change {
	return func(o *Observation) {
		c := *voterClaim(o.Claims, id)
		c.Name, c.UID = "backup", "u-backup"
		c.Renamed = true
		for _, edit := range edits {
			edit(&c)
		}
		o.Claims = append(o.Claims, c)
		slices.SortFunc(o.Claims, func(a, b Claim) int {
			return cmp.Or(cmp.Compare(a.NodeID, b.NodeID), cmp.Compare(a.Name, b.Name))
		})
	}
}

func acceptedByUser(c *Claim) { c.Accepted = true }

func statusWritten(o *Observation) {
	named := map[int32]string{}
	for _, m := range Members(ScreenClaims(*o)) {
		named[m.NodeID] = m.Claim
	}
	o.Memory.Claims = named
}

func claimGone(name string) change {
	return func(o *Observation) {
		o.Claims = slices.DeleteFunc(o.Claims, func(c Claim) bool { return c.Name == name })
	}
}

func TestPVCsInDoubt(t *testing.T) {
	stalls := func(o Observation, actions ...Action) row {
		return row{o: o, reason: v1alpha1.ReasonIdentityConflict, stalled: true, actions: actions}
	}
	podOn := func(id int32, claim string) Action {
		return CreateMemberPod{NodeID: id, Claim: claim, Revision: newRevision}
	}
	replacedDisk := claims(func(c *Claim) { c.Name = "second" }, 2)
	restoredDisks := func(ids ...int32) change { return claims(func(c *Claim) { c.UID += "-restored" }, ids...) }
	statusNamesClone := func(id int32) change {
		return func(o *Observation) { o.Memory.Claims = map[int32]string{id: "backup"} }
	}
	renewalDue := func(o *Observation) { o.Security.WritesDue = true }
	markedAsOriginal := func(c *Claim) { c.FormattedFor = c.UID }

	run(t, map[string]row{
		"a voter returns beside a clone that has only labels": stalls(
			quiet(cloned(1000, func(c *Claim) { c.ClusterID = "" }), noPod(0)), podOn(0, "c0")),
		"a replaced voter uses its marked PVC, whatever the status says": stalls(
			quiet(replacedDisk, cloned(2), statusNamesClone(2), noPod(2)), podOn(2, "second")),
		"an observer uses the PVC in the status": stalls(
			quiet(statusWritten, cloned(1000), noPod(1000)), podOn(1000, "c1000")),
		"its Pod corrects the status": stalls(
			quiet(cloned(1000), statusNamesClone(1000), statusWritten, noPod(1000)), podOn(1000, "c1000")),
		"without either it uses neither, also in the next reconcile": stalls(
			quiet(cloned(1000), noPod(1000), statusWritten)),
		"the status decides between two marked PVCs": stalls(
			quiet(statusWritten, cloned(2, markedAsOriginal), noPod(2)), podOn(2, "c2")),
		"another cluster's mark is no evidence": stalls(
			quiet(cloned(2, markedAsOriginal, func(c *Claim) { c.ClusterID = "other" }), noPod(2)), podOn(2, "c2")),
		"a clone is not accepted beside its original": stalls(quiet(cloned(2, acceptedByUser))),
		"nor once the original is lost": stalls(
			quiet(cloned(2, acceptedByUser), statusWritten, claimGone("c2"), noPod(2), statusWritten)),
		"a clone without its original waits": stalls(quiet(cloned(2), claimGone("c2"), noPod(0, 2)), podOn(0, "c0")),
		"also if it predates the original's mark": stalls(
			quiet(statusWritten, cloned(2, func(c *Claim) { c.FormattedFor = "" }), claimGone("c2"), noPod(2), statusWritten)),
		"it is accepted then, before it gets a Pod": {
			o:      quiet(statusWritten, cloned(2), claimGone("c2"), noPod(2), statusWritten, claims(acceptedByUser, 2)),
			reason: v1alpha1.ReasonBootstrapping, actions: []Action{AcceptClaim{Name: "backup", UID: "u-backup", Formatted: true}},
		},
		"a restored PVC waits although the status names it": stalls(
			quiet(replacedDisk, statusWritten, restoredDisks(2), noPod(2))),
		"no observer starts if all voters are restored": stalls(quiet(restoredDisks(0, 1, 2), noPod(1000), renewalDue)),
		"nothing starts for another spec.clusterID": stalls(
			quiet(want(func(w *Want) { w.ClusterID = "other" }), noPod(0), renewalDue)),
		"no identity record is rebuilt beside a clone": stalls(quiet(noIdentity, cloned(1000))),
		"no quorum forms beside a PVC without a node ID": stalls(
			empty(func(o *Observation) { o.Claims = []Claim{{Name: "backup", NodeID: noNodeID, Unusable: "no node ID"}} })),
		"a terminated Pod is replaced": stalls(quiet(cloned(2), ended(0)), DeletePod{Pod: "orders-0", UID: "u-0"}),
		"but not on a PVC in doubt":    stalls(quiet(restoredDisks(0), ended(0))),
		"certificates, Services and revisions go on": stalls(
			quiet(cloned(2), renewalDue, func(o *Observation) {
				o.Shared[0].State = SharedAbsent
				o.Revision.Newest = false
			}),
			WriteSecrets{}, CreateShared{Kind: KindService, Name: "orders-peers"}, RaiseRevision{Name: newRevision}),
		"updates, scaling and changes of PVCs wait": stalls(quiet(cloned(2), upgrade(), func(o *Observation) {
			o.Want.Voters, o.Want.Observers = 5, 0
			o.Want.DeleteWithQuorum = true
			o.StableImage = "quorum:2"
		})),
		"a disk repair waits": stalls(quiet(cloned(2), noClaim(0), noPod(0), notFollowing(0))),
		"Retain keeps both PVCs": stalls(
			quiet(cloned(2, func(c *Claim) { c.Owned = true })), OwnClaim{Name: "backup", UID: "u-backup"}),
		"a clone that is being deleted costs no voter": {
			o: quiet(replacedDisk, cloned(2, func(c *Claim) { c.Deleting = true })), reason: v1alpha1.ReasonUpToDate,
		},
		"nor is it an observer once its original is gone": {
			o: quiet(cloned(1001), claimGone("c1001"), deletingClaim(1001), noPod(1001),
				want(func(w *Want) { w.Observers = 1 })),
			reason: v1alpha1.ReasonUpToDate,
		},
		"a parked clone is in no doubt": {
			o: quiet(cloned(2, func(c *Claim) { c.Parked = true })), reason: v1alpha1.ReasonUpToDate,
		},
		"a scale-up does not reuse the clone of a parked PVC": {
			o:      quiet(cloned(1001), parked(1001), noPod(1001)),
			reason: v1alpha1.ReasonScalingObservers, actions: []Action{UnparkClaim{Name: "c1001", UID: "u-c1001", NodeID: 1001}},
		},
	})
}

func TestAPVCInDoubtNeitherAddsNorRemovesAMember(t *testing.T) {
	for name, o := range map[string]Observation{
		"a clone with an unused node ID": quiet(statusWritten, cloned(2, func(c *Claim) { c.NodeID = 7 })),
		"two PVCs without evidence":      quiet(cloned(1000), noPod(1000), statusWritten),
	} {
		o = ScreenClaims(o)
		if got := Members(o); len(got) != 5 {
			t.Errorf("%s: the members are %+v, want five", name, got)
		}
		if !reflect.DeepEqual(o, ScreenClaims(o)) {
			t.Errorf("%s: a second call changes the observation", name)
		}
	}
}

func TestARecoveredPVCOutranksTheLostDiskWithItsNodeID(t *testing.T) {
	o := ScreenClaims(quiet(statusWritten, deletingClaim(2), noPod(2, 1000), claims(func(c *Claim) {
		c.NodeID = 2
		c.Recovery = &Recovery{NodeID: 2, Done: true}
	}, 1000)))
	if got := voterClaim(o.Claims, 2).Name; got != "c1000" || firstDoubt(&o) != "" {
		t.Errorf("voter 2 has PVC %s with the doubt %q, want c1000 without one", got, firstDoubt(&o))
	}
}

func TestTheMessageOfACloneOffersOnlyToRemoveItsLabel(t *testing.T) {
	for _, o := range []Observation{quiet(cloned(2)), quiet(cloned(1000)), quiet(cloned(1000), noPod(1000))} {
		got := Next(o).Message
		if !strings.HasSuffix(got, "kubectl label pvc -n '' backup kraft-operator.io/quorum-") || strings.Contains(got, "accept") {
			t.Errorf("the message is %q", got)
		}
	}
}

func TestARefusedAcceptanceStaysRefusedBesideASecondClone(t *testing.T) {
	second := func(c *Claim) {
		c.Name, c.UID = "backup2", "u-backup2"
		c.Accepted = false
	}
	s := Next(quiet(statusWritten, cloned(2, acceptedByUser), cloned(2, second), statusWritten,
		claimGone("c2"), noPod(2), statusWritten, claimGone("backup2")))
	if len(s.Actions) > 0 || !strings.Contains(s.Message, "To decide again") {
		t.Errorf("got %+v, want a stall that asks for a new decision", s)
	}
}

func TestTheCloneOfAParkedPVCIsNotDeleted(t *testing.T) {
	deletes := want(func(w *Want) { w.Observers, w.DeleteWhenScaled = 1, true })
	got := Next(quiet(cloned(1001), parked(1001), noPod(1001), deletes)).Actions
	if want := []Action{DeleteClaim{Name: "c1001", UID: "u-c1001", NodeID: 1001}}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestAnAcceptanceThatWaitsForAnotherPVCWarnsOfTheLostPod(t *testing.T) {
	restored := claims(func(c *Claim) { c.UID += "-restored" }, 2)
	s := Next(quiet(statusWritten, restored, claims(acceptedByUser, 2), noPod(2), cloned(1000)))
	if want := PodsNotRecreated + " for orders-2"; !strings.Contains(s.Message, want) {
		t.Errorf("got %q, want %q", s.Message, want)
	}
}
