package plan

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// twoBadCommits leaves all members on oldRevision, with a newer stored revision that none has run.
func twoBadCommits(o *Observation) {
	upgrade()(o)
	o.Revisions = []OldRevision{{Name: oldRevision, Config: "u"}, {Name: "broken", Config: "u"}}
	o.Memory.PodRevisions = map[string]string{}
	for _, p := range o.Pods {
		o.Memory.PodRevisions[p.Claim] = p.Revision
	}
}

func failingFor(d time.Duration) change {
	return func(o *Observation) {
		o.Memory.FailingSince = now.Add(-d)
		o.Memory.WithoutPod = []int32{0}
	}
}

func unrenderable(o *Observation) { o.Revision = Revision{Name: newRevision, Invalid: "bad"} }

func TestFallbacks(t *testing.T) {
	lastWasBroken := func(o *Observation) {
		o.Memory.PodRevisions["c0"] = "broken"
		o.Memory.Update.StableRevision = oldRevision
	}
	for name, c := range map[string]struct {
		o    Observation
		want []string
	}{
		"one that a voter runs comes first": {o: quiet(twoBadCommits, lastWasBroken, noPod(0)), want: []string{oldRevision, "broken"}},
		"all Pods are lost":                 {o: build(3, 0, twoBadCommits, noPod(0, 1, 2), noView), want: []string{oldRevision}},
		"a single voter's last Pod never ran": {
			o: build(1, 0, twoBadCommits, lastWasBroken, noPod(0), noView), want: []string{oldRevision, "broken"},
		},
		"a finished update is not undone": {
			o: quiet(noPod(0), func(o *Observation) { o.Revisions = []OldRevision{{Name: oldRevision, Config: "u"}} }),
		},
	} {
		pod := CreateMemberPod{Claim: "c0", Revision: newRevision}
		if got := Fallbacks(c.o, pod, true); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}

		unrenderable(&c.o)
		if got, want := revisionForNewPod(c.o, voterSet(c.o)[0], false), append(c.want, "")[0]; got != want {
			t.Errorf("%s: with an invalid spec, got %q, want %q", name, got, want)
		}
	}
}

func TestOnlyALastingFailureGivesAPodAnOlderRevision(t *testing.T) {
	for lasted, want := range map[time.Duration]string{time.Second: "", fallbackDelay: oldRevision} {
		o := quiet(twoBadCommits, noPod(0), failingFor(lasted))
		if got := strings.Join(Fallbacks(o, CreateMemberPod{Claim: "c0", Revision: newRevision}, false), ","); got != want {
			t.Errorf("after %s over quota: got %q, want %q", lasted, got, want)
		}

		o.Revision.Config = false
		if got := revisionForNewPod(o, voterSet(o)[0], false); got != want {
			t.Errorf("after %s without a ConfigMap: got %q, want %q", lasted, got, want)
		}
	}
}

func TestAQuotaThatHasRejectedTheRevisionHoldsTheUpdate(t *testing.T) {
	marked := func(mark string) change { return pods(func(p *Pod) { p.OverQuota = mark }, 2) }
	rejected := marked(OverQuotaMark(quiet(), CreateMemberPod{Revision: newRevision}))
	for name, c := range map[string]struct {
		o     Observation
		holds bool
	}{
		"no Pod has fallen back":                {o: quiet(upgrade())},
		"a Pod has fallen back":                 {o: quiet(upgrade(), rejected), holds: true},
		"the spec has changed":                  {o: quiet(upgrade(), rejected, func(o *Observation) { o.Revision.Name = "smaller" })},
		"the spec was reverted, and is back":    {o: quiet(upgrade(), rejected, func(o *Observation) { o.Revision.Number += 2 })},
		"release 0.13.0 has marked the Pod":     {o: quiet(upgrade(), marked(newRevision+" limits.memory=2Gi,pods=3")), holds: true},
		"it has marked it for another revision": {o: quiet(upgrade(), marked("larger pods=3"))},
	} {
		got := ExceedsQuota(c.o)
		if holds := got.Cause() == Present; holds != c.holds || (holds && !strings.HasSuffix(got.Message, " orders-2")) {
			t.Errorf("%s: got %q, want a hold that ends with the Pod to delete: %t", name, got.Message, c.holds)
		}
	}
}

func TestARejectedRevisionIsCheckedWhileAMemberReturns(t *testing.T) {
	for _, rejected := range []bool{false, true} {
		o := build(3, 0, twoBadCommits, terminating(2))
		o.Memory.PodRejected = rejected
		if got := Next(o).Actions; slices.ContainsFunc(got, is[CheckPod]) != rejected {
			t.Errorf("rejected: %t, and the actions are %v", rejected, got)
		}
	}
}

func TestTheStatusSaysWhenLostPodsAreNotRecreated(t *testing.T) {
	const all, one = PodsNotRecreated + ": ", PodsNotRecreated + " for orders-0: "
	for name, c := range map[string]struct {
		o       Observation
		rejects func(Action) bool
		want    string
	}{
		"an unreadable record":            {o: quiet(noIdentity, func(o *Observation) { o.Unreadable = "no" }), want: all},
		"a record that cannot be rebuilt": {o: quiet(noIdentity), rejects: is[CreateIdentity], want: all},
		"a record that is rebuilt":        {o: quiet(noIdentity)},
		"a rejected ServiceAccount": {
			o: quiet(func(o *Observation) { o.Shared[1].State = SharedAbsent }), rejects: is[CreateShared], want: all,
		},
		"no working revision":         {o: build(1, 0, unrenderable, noPod(0), noView), want: all},
		"a working revision":          {o: quiet(twoBadCommits, unrenderable, noPod(0))},
		"a rejected Pod":              {o: quiet(twoBadCommits, noPod(0)), rejects: is[CreateMemberPod], want: one},
		"a restored PVC":              {o: quiet(claims(func(c *Claim) { c.UID = "u-restored" }, 0)), want: one},
		"a clone beside its original": {o: quiet(cloned(0))},
		"a copy of the quorum":        {o: quiet(func(o *Observation) { o.CopiedFrom = "shop" }), want: PodsNotRecreated},
		"an observer's rejected Service": {
			o:       quiet(addressChange(true, allMembers...), withServices(0, 1, 2, 1000), noPod(1001)),
			rejects: is[ApplyMemberService], want: PodsNotRecreated + " for orders-1001: ",
		},
	} {
		c.o.Memory.Bootstrapped = true
		step := Next(c.o)
		var out Outcome
		for _, a := range step.Actions {
			if c.rejects == nil || !c.rejects(a) {
				out.Results.Record(a, Succeeded)
				continue
			}
			out.Results.Record(a, Rejected)
			out.Rejected = Finding{Reason: v1alpha1.ReasonRefused, Stalled: true}
		}

		got := Conclude(c.o, step, out).Message
		if !strings.Contains(got, c.want) || (c.want == "" && strings.Contains(got, PodsNotRecreated)) {
			t.Errorf("%s: the message is %q, want the warning %q", name, got, c.want)
		}
	}
}
