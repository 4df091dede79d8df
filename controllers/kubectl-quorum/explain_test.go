package main

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestExplainLeadsWithARefusal(t *testing.T) {
	for name, c := range map[string]struct {
		reported   string
		generation int64
		next       []string
		want       string
	}{
		"the step was refused":    {v1alpha1.ReasonVolumeNotGrown, 1, []string{"resize"}, "q: VolumeNotGrown\n  no\n\nThe operator keeps trying to:\n  resize\n"},
		"the spec is newer":       {v1alpha1.ReasonRefused, 2, []string{"resize"}, "q: ResizingStorage\n"},
		"there is nothing to try": {v1alpha1.ReasonRefused, 1, nil, "q: ResizingStorage\n"},
		"it is no refusal":        {v1alpha1.ReasonNoLeader, 1, []string{"resize"}, "q: ResizingStorage\n"},
	} {
		mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Generation: c.generation}}
		mq.Status.ObservedGeneration = 1
		mq.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: c.reported, Message: "no"}}
		e := &explanation{Name: "q", Reason: v1alpha1.ReasonResizingStorage, Next: c.next}
		e.compareWith(mq)
		var out strings.Builder
		if err := e.show(&out); err != nil || !strings.HasPrefix(out.String(), c.want) || e.Refused == strings.Contains(out.String(), "a different state") {
			t.Errorf("%s: %v\n%s\nwant it to begin with\n%s", name, err, &out, c.want)
		}
	}
}

func TestExplainTellsHowToEndAPause(t *testing.T) {
	const want = `kubectl patch mq -n shop q --type merge -p '{"spec":{"paused":false}}'`
	var out strings.Builder
	if err := (&explanation{Name: "q", namespace: "shop", Reason: v1alpha1.ReasonPaused}).show(&out); err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("%v\n%s\nwant it to say %s", err, &out, want)
	}
}

func TestExplainNamesTheWayOutOfAnOutage(t *testing.T) {
	const remedy = "To request a restart, run: kubectl quorum restart -n shop q"
	e := &explanation{Name: "q", Reason: v1alpha1.ReasonNoLeader, Message: "0 of 3 voters run"}
	e.addRemedy(remedy)
	if !strings.HasSuffix(e.Message, remedy) {
		t.Errorf("the message for -o json is %q, want it to end with the remedy", e.Message)
	}

	const want = "q: NoLeader\n  0 of 3 voters run\n\n" + remedy + "\n"
	var out strings.Builder
	if err := e.show(&out); err != nil || out.String() != want {
		t.Errorf("%v\n%s\nwant\n%s", err, &out, want)
	}
}

func TestExplainReportsAnOverdueWait(t *testing.T) {
	for name, status := range map[string]v1alpha1.MetadataQuorumStatus{
		"during the wait":         {WaitingSince: &metav1.Time{}},
		"while its cause remains": {Stall: &v1alpha1.StallStatus{Check: "HeldClaim"}},
	} {
		mq := &v1alpha1.MetadataQuorum{Status: status}
		mq.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionStalled, Reason: v1alpha1.ReasonClaimDeleting, Message: "no progress"}}

		e := &explanation{Reason: v1alpha1.ReasonReplacingVoter}
		e.compareWith(mq)
		if !e.Stalled || e.Message != "no progress" {
			t.Errorf("%s: got %+v, want the stall in the status", name, e)
		}
	}
}
