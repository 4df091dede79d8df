package main

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func TestStatusShowsZoneAndReadersOfEachMember(t *testing.T) {
	mq := &v1alpha1.MetadataQuorum{}
	mq.Spec.AdvertisedAddress = new(v1alpha1.AdvertiseService)
	mq.Status.Members = []v1alpha1.MemberStatus{
		{NodeID: 0, Role: v1alpha1.RoleVoter, Lag: -1},
		{NodeID: 1000, Role: v1alpha1.RoleObserver, Pod: "q-1000", Node: "n", Zone: "a", Ready: true, CaughtUp: true, Readers: new(int32(12))},
	}
	var out strings.Builder
	if err := showStatus(&out, mq, nil, nil); err != nil {
		t.Fatal(err)
	}
	const want = "ZONE READY CAUGHT UP LAG READERS MESSAGE 0 Voter - - - no no - - 1000 Observer q-1000 n a yes yes 0 12"
	if got := strings.Join(strings.Fields(out.String()), " "); !strings.HasSuffix(got, want) {
		t.Errorf("got\n%s\nwant it to end in %q", &out, want)
	}
}

func TestStatusFirstSaysThatItIsOutOfDate(t *testing.T) {
	const stale = "The status of a/q is out of date: "
	for want, change := range map[string]func(*v1alpha1.MetadataQuorum, *corev1.Pod){
		"a/q is ready":                     func(*v1alpha1.MetadataQuorum, *corev1.Pod) {},
		stale + "Pod q-0 is gone":          func(_ *v1alpha1.MetadataQuorum, p *corev1.Pod) { p.Name = "another" },
		stale + "Pod q-0 is not ready":     func(_ *v1alpha1.MetadataQuorum, p *corev1.Pod) { p.Status.Conditions[0].Status = corev1.ConditionFalse },
		stale + "Pod q-0 is shutting down": func(_ *v1alpha1.MetadataQuorum, p *corev1.Pod) { p.DeletionTimestamp = &metav1.Time{} },
		stale + "Pod q-0 is ready":         func(mq *v1alpha1.MetadataQuorum, _ *corev1.Pod) { mq.Status.Members[0].Ready = false },
		stale + "the operator has not":     func(mq *v1alpha1.MetadataQuorum, _ *corev1.Pod) { mq.Generation++ },
	} {
		mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "q"}}
		mq.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue}}
		mq.Status.Members = []v1alpha1.MemberStatus{{Pod: "q-0", Ready: true}}
		pod := corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "q-0"}}
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
		change(mq, &pod)
		var out strings.Builder
		if err := showStatus(&out, mq, []corev1.Pod{pod}, nil); err != nil || !strings.HasPrefix(out.String(), want) {
			t.Errorf("got %v and\n%s\nwant it to begin with %q", err, &out, want)
		}
	}
}

func TestStatusShowsOutdatedCRDsOfAReadyQuorum(t *testing.T) {
	mq := &v1alpha1.MetadataQuorum{}
	mq.Status.Conditions = []metav1.Condition{
		{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue},
		{Type: v1alpha1.ConditionCRDOutdated, Status: metav1.ConditionTrue, Message: "apply the CRDs"},
	}
	var out strings.Builder
	if err := showStatus(&out, mq, nil, nil); err != nil || !strings.Contains(out.String(), "apply the CRDs") {
		t.Errorf("got %v and\n%s", err, &out)
	}
}

func TestStatusShowsTheHandoffToTheCurrentLeader(t *testing.T) {
	const handedOff = "q-1 handed off to it with EndQuorumEpoch 2m ago"
	now := time.Now()
	for name, c := range map[string]struct {
		change func(*v1alpha1.HandoffStatus)
		want   string
	}{
		"measured by the old leader": {change: func(*v1alpha1.HandoffStatus) {}, want: handedOff + ", and the write pause was 47.2ms.\n"},
		"measured by the successor": {
			change: func(h *v1alpha1.HandoffStatus) { h.MeasuredBy = "Successor" },
			want:   handedOff + ", and the write pause was at least 47.2ms.\n",
		},
		"not measured":       {change: func(h *v1alpha1.HandoffStatus) { h.WriteGap = nil }, want: handedOff + ".\n"},
		"failed":             {change: func(h *v1alpha1.HandoffStatus) { h.Outcome = v1alpha1.HandoffFailed }},
		"before an election": {change: func(h *v1alpha1.HandoffStatus) { h.ToEpoch-- }},
	} {
		h := &v1alpha1.HandoffStatus{
			From: 1, To: 2, FromEpoch: 4, ToEpoch: 5, Outcome: v1alpha1.HandoffSucceeded, At: &metav1.Time{Time: now.Add(-2 * time.Minute)},
			WriteGap: &metav1.Duration{Duration: 47_212_345}, MeasuredBy: "OldLeader",
		}
		c.change(h)
		mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Name: "q"}}
		mq.Status.Leader = &v1alpha1.LeaderStatus{NodeID: 2, Epoch: 5}
		mq.Status.Rollout = &v1alpha1.RolloutStatus{LastHandoff: h}

		var out strings.Builder
		showHandoff(&out, mq, now)
		if out.String() != c.want {
			t.Errorf("%s: got %q, want %q", name, &out, c.want)
		}
	}
}
