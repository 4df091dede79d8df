package plan

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

func accepted(Action) Finding { return Finding{} }

// checkForecast changes the spec of a settled quorum at random, and checks that the restarts that Predict names are
// those that happen, as are the handoff and the new size. Some forecasts are made halfway through the change,
// and some are for its revert.
func (m *model) checkForecast(draw func(from, to int) int) {
	stable := m.revision
	for range draw(1, 3) {
		switch draw(0, 6) {
		case 0, 1:
			m.revision += "+"
		case 2:
			m.want.RestartedAt = m.now.Add(time.Duration(draw(0, 1)) * time.Hour)
		case 3:
			m.want.Voters = int32(1 + 2*draw(0, 2))
		case 4:
			m.want.Observers = int32(draw(0, 3))
		case 5:
			m.want.Class, m.want.Migrate = "forecast", true
		case 6:
			m.want.MinReady = time.Duration(draw(0, 10)) * time.Second
			m.want.LeaderTrial = time.Duration(draw(0, 15)) * time.Second
		}
	}
	for range draw(0, 1) * draw(0, 40) {
		m.reconcile(everything)
	}
	if draw(0, 3) == 0 {
		m.revision = stable
	}
	o := m.observe()
	withStatus := o
	withStatus.Memory.Voters = nil
	for _, e := range m.voters() { // as in status.members
		withStatus.Memory.Voters = append(withStatus.Memory.Voters, e.id)
	}
	f := Predict(withStatus, accepted)
	if !reflect.DeepEqual(o, m.observe()) {
		m.fail("the forecast has changed its observation:\n%s", cmp.Diff(m.observe(), o))
	}

	var restarted []int32
	stoppedOn := map[int32]string{} // the PVC of each Pod that the operator has deleted
	handedOff, intercept := false, m.intercept
	m.intercept = func(a Action) bool {
		switch a := a.(type) {
		case EvictPod:
			if m.mayEvict(a.NodeID) {
				stoppedOn[a.NodeID] = m.pods[a.NodeID].Claim
			}
		case DeletePod:
			stoppedOn[a.NodeID] = m.pods[a.NodeID].Claim
		case CreateClaim: // it may get the name of a deleted one
			delete(stoppedOn, a.NodeID)
		case CreateMemberPod:
			if stoppedOn[a.NodeID] == a.Claim {
				restarted = append(restarted, a.NodeID)
			}
		case HandOff:
			handedOff = handedOff || a.Leader == f.Leader
		default:
		}
		return intercept != nil && intercept(a)
	}
	m.settle(1200)
	if m.want.RestartedAt.After(m.now) {
		m.now = m.want.RestartedAt
		m.tick()
		m.settle(1200)
	}
	m.intercept = intercept

	type outcome struct {
		Reason            string
		Restarted         []int32
		LeaderMoves       bool
		Voters, Observers int
	}
	set := func(ids []int32) []int32 { return slices.Compact(slices.Sorted(slices.Values(ids))) }
	predicted := outcome{Reason: f.Reason, Restarted: set(f.Restarted), LeaderMoves: f.LeaderMoves, Voters: f.Voters.To, Observers: f.Observers.To}
	happened := outcome{
		Reason: v1alpha1.ReasonUpToDate, Restarted: set(restarted), LeaderMoves: handedOff, Voters: len(m.voters()), Observers: len(observerSlots(m.observe())),
	}
	if diff := cmp.Diff(predicted, happened); diff != "" {
		m.fail("the forecast was wrong (-predicted +happened):\n%s%+v\n%+v\n%s", diff, f, m.want, m)
	}
}

func TestForecasts(t *testing.T) {
	type summary struct {
		Reason                      string
		Stalls, LeaderMoves         bool
		Restarted, Started, Stopped []int32
		Claims                      string
	}
	const done = v1alpha1.ReasonUpToDate
	unstored := func(o *Observation) { o.Revision = Revision{Name: newRevision} }
	oldStored := func(o *Observation) { o.Revisions = []OldRevision{{Name: oldRevision, UID: "r", Config: "c"}} }
	volumes := claims(func(c *Claim) { c.Asked, c.Volume = 1<<30, 1<<30 }, 0)
	asleep := func(o *Observation) { o.Pods, o.View = nil, nil }
	for name, c := range map[string]struct {
		o       Observation
		rejects func(Action) bool
		want    summary
	}{
		"no change": {o: quiet(), want: summary{Reason: done}},
		"a new revision": {
			o: quiet(upgrade(), unstored), want: summary{Reason: done, LeaderMoves: true, Restarted: []int32{1000, 2, 0, 1, 1001}},
		},
		"a revision for observers": {
			o:    quiet(upgrade(), func(o *Observation) { o.Revision.VotersAlike = []string{oldRevision} }),
			want: summary{Reason: done, Restarted: []int32{1000, 1001}},
		},
		"a single voter": {o: build(1, 0, upgrade()), want: summary{Reason: done, Restarted: []int32{0}}},
		"a scale-down that deletes PVCs": {
			o:    quiet(want(func(w *Want) { w.Observers, w.DeleteWhenScaled = 1, true })),
			want: summary{Reason: done, Stopped: []int32{1001}, Claims: "park PVC c1001, delete PVC c1001"},
		},
		"a removed voter is not restarted first": {
			o:    build(3, 0, upgrade(), leader(0), want(func(w *Want) { w.Voters = 1 })),
			want: summary{Reason: done, Restarted: []int32{0}, Stopped: []int32{2, 1}, Claims: "park PVC c2, park PVC c1"},
		},
		"another VolumeAttributesClass": {
			o:    build(1, 0, volumes, want(func(w *Want) { w.AttributesClass = "fast" })),
			want: summary{Reason: done, Claims: Describe("orders", ModifyClaim{Name: "c0", Class: "fast"})},
		},
		"hibernation": {
			o: build(3, 0, want(func(w *Want) { w.Hibernated = true })), want: summary{Reason: v1alpha1.ReasonHibernated, Stopped: []int32{0, 1, 2}},
		},
		"its end": {o: build(3, 0, asleep), want: summary{Reason: done, Started: []int32{0, 1, 2}}},
		"a pause": {o: quiet(upgrade(), want(func(w *Want) { w.Paused = true })), want: summary{Reason: v1alpha1.ReasonPaused}},
		"a new quorum": {
			o:    empty(want(func(w *Want) { w.Voters = 1 })),
			want: summary{Reason: done, Started: []int32{0}, Claims: "create PVC " + claimName("orders", "u-orders", 0, 0) + " for member orders-0"},
		},
		"a corrected spec": {
			o:    build(3, 0, upgrade(), oldStored, waiting("ImagePullBackOff", 2), lagging(time.Hour, 2)),
			want: summary{Reason: done, LeaderMoves: true, Restarted: []int32{2, 0, 1}},
		},
		"an invalid spec": {
			o: quiet(upgrade(), unstored, func(o *Observation) { o.Revision.Invalid = "no" }), want: summary{Reason: v1alpha1.ReasonInvalidTemplate, Stalls: true},
		},
		"a Pod that the API server rejects": {o: quiet(upgrade()), rejects: is[CheckPod], want: summary{Reason: "Rejected", Stalls: true}},
		"a volume that cannot grow does not stop the update": {
			o: build(1, 0, upgrade(), volumes, want(func(w *Want) { w.Size = 2 << 30 })), rejects: is[ResizeClaim],
			want: summary{Reason: "Rejected", Stalls: true, Restarted: []int32{0}},
		},
		"a disk on an excluded node": {
			o:    build(3, 0, upgrade(), excluded(0)),
			want: summary{Reason: v1alpha1.ReasonNodeExcluded, Stalls: true, LeaderMoves: true, Restarted: []int32{2, 1}},
		},
		"a voter on a dead node": {o: build(3, 0, upgrade(), silent(2)), want: summary{Reason: v1alpha1.ReasonNodeNotReady, Stalls: true}},
		"no member responds":     {o: quiet(upgrade(), noView), want: summary{Reason: v1alpha1.ReasonNoLeader, Stalls: true}},
	} {
		f := Predict(c.o, func(a Action) Finding {
			if c.rejects != nil && c.rejects(a) {
				return Finding{Reason: "Rejected"}
			}
			return Finding{}
		})
		var claims []string
		for _, a := range f.Claims {
			claims = append(claims, Describe("orders", a))
		}
		got := summary{
			Reason: f.Reason, Stalls: f.Stalls, LeaderMoves: f.LeaderMoves, Restarted: f.Restarted, Started: f.Started, Stopped: f.Stopped,
			Claims: strings.Join(claims, ", "),
		}
		if diff := cmp.Diff(c.want, got, cmpopts.EquateEmpty()); diff != "" || f.Incomplete {
			t.Errorf("%s: %s; incomplete: %t (-want +got):\n%s", name, f.Message, f.Incomplete, diff)
		}
	}
}

func TestTheForecastOfTheLargestUpdateIsComplete(t *testing.T) {
	need.Long(t)
	slow := want(func(w *Want) { w.MinReady, w.LeaderTrial = time.Minute, time.Hour })
	f := Predict(build(7, 128, upgrade(), slow), accepted)
	if f.Incomplete || f.Stalls || len(f.Restarted) != 7+128 {
		t.Errorf("%d restarts, incomplete: %t, stalls: %t: %s", len(f.Restarted), f.Incomplete, f.Stalls, f.Message)
	}
}

func TestAForecastNamesTheTrialAndTheWayBack(t *testing.T) {
	trial := want(func(w *Want) { w.LeaderTrial = 20 * time.Minute })
	late := func(o *Observation) {
		o.Memory.Update.StableRevision, o.Memory.Update.PreviousRevision = oldRevision, newRevision
	}
	for name, c := range map[string]struct {
		o    Observation
		want Forecast
	}{
		"no change":     {o: quiet(trial)},
		"an update":     {o: quiet(trial, upgrade()), want: Forecast{Trial: 20 * time.Minute, WayBack: oldRevision}},
		"a late revert": {o: quiet(trial, upgrade(), late), want: Forecast{Revert: true}},
	} {
		f := Predict(c.o, accepted)
		if diff := cmp.Diff(c.want, Forecast{Trial: f.Trial, Revert: f.Revert, WayBack: f.WayBack}); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
