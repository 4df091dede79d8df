package controllers

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/kube"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

func TestFormatEndsThoughASidecarRunsOn(t *testing.T) {
	runs := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	for want, state := range map[corev1.PodPhase]corev1.ContainerState{
		corev1.PodRunning:   runs,
		corev1.PodSucceeded: {Terminated: &corev1.ContainerStateTerminated{}},
		corev1.PodFailed:    {Terminated: &corev1.ContainerStateTerminated{ExitCode: 1}},
	} {
		pod := corev1.Pod{Status: corev1.PodStatus{Phase: corev1.PodRunning, ContainerStatuses: []corev1.ContainerStatus{
			{Name: "istio-proxy", State: runs}, {Name: "quorum", State: state},
		}}}
		if got := formatPodFact(&pod, 0).Phase; got != want {
			t.Errorf("the format Pod counts as %s, want %s", got, want)
		}
	}
}

// The kubelet restarts the container of a format Pod that keeps its place.
func TestAFormatPodIsJudgedByItsLastExit(t *testing.T) {
	const foreign = "CLUSTER_ID_MISMATCH: /data belongs to cluster x"
	runs := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	backsOff := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}
	for name, c := range map[string]struct {
		state corev1.ContainerState
		last  corev1.ContainerStateTerminated
		want  string
	}{
		"between two runs":       {state: backsOff, want: "Succeeded"},
		"during the next run":    {state: runs, want: "Succeeded"},
		"failed, and runs again": {runs, corev1.ContainerStateTerminated{ExitCode: 1, Message: foreign}, "Failed " + foreign},
		"an old release's log":   {runs, corev1.ContainerStateTerminated{ExitCode: 1, Message: "quorum: " + foreign + "\n"}, "Failed " + foreign},
	} {
		pod := corev1.Pod{Status: corev1.PodStatus{Phase: corev1.PodRunning, ContainerStatuses: []corev1.ContainerStatus{
			{Name: "quorum", State: c.state, LastTerminationState: corev1.ContainerState{Terminated: &c.last}},
		}}}
		p := formatPodFact(&pod, 0)
		got := string(p.Phase) + p.Problem
		if p.ErrorCode != "" {
			got += " " + p.ErrorCode + ": " + p.Message
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestAReadinessGateDoesNotHideAnUnreachableNode(t *testing.T) {
	const gate = "example.com/target-health"
	for status, want := range map[corev1.ConditionStatus]bool{corev1.ConditionTrue: true, corev1.ConditionFalse: false} {
		pod := corev1.Pod{
			Spec: corev1.PodSpec{ReadinessGates: []corev1.PodReadinessGate{{ConditionType: gate}}},
			Status: corev1.PodStatus{
				Phase:             corev1.PodRunning,
				ContainerStatuses: []corev1.ContainerStatus{{Name: "quorum", State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}},
				Conditions: []corev1.PodCondition{
					{Type: corev1.PodReady, Status: corev1.ConditionFalse},
					{Type: corev1.ContainersReady, Status: corev1.ConditionTrue},
					{Type: gate, Status: status},
				},
			},
		}
		if got := memberPodFact(&pod, 1000).Silent; got != want {
			t.Errorf("with the gate %s, the node counts as unreachable: %t, want %t", status, got, want)
		}
	}
}

func TestWhichDisruptionsAreNotTheFaultOfTheRevision(t *testing.T) {
	for reasons, want := range map[struct{ condition, pod string }]bool{
		{condition: "EvictionByEvictionAPI"}:                   true,
		{condition: "PreemptionByScheduler"}:                   true,
		{condition: "DeletionByTaintManager"}:                  true,
		{condition: "DeletionByPodGC"}:                         true,
		{condition: "TerminationByKubelet", pod: "Terminated"}: true,
		{condition: "TerminationByKubelet", pod: "Preempting"}: true,
		{condition: "TerminationByKubelet", pod: "Evicted"}:    false,
		{condition: "TerminationByKubelet"}:                    false,
	} {
		disrupted := corev1.PodCondition{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue, Reason: reasons.condition}
		pod := &corev1.Pod{Status: corev1.PodStatus{Reason: reasons.pod, Conditions: []corev1.PodCondition{disrupted}}}
		kube.Slim(pod)
		if got := memberPodFact(pod, 0).Evicted; got != want {
			t.Errorf("%+v counts as an eviction: %t", reasons, got)
		}
	}
}

func TestStatusKeepsTheEvictedEpoch(t *testing.T) {
	mq := &v1alpha1.MetadataQuorum{Status: v1alpha1.MetadataQuorumStatus{Rollout: &v1alpha1.RolloutStatus{EvictedEpoch: 7}}}
	onTrial := plan.Observation{
		Identity: &plan.Identity{}, Memory: memoryOf(mq), Want: plan.Want{LeaderTrial: time.Hour}, Revision: plan.Revision{Name: "new"},
		Pods: []plan.Pod{{NodeID: 0, Revision: "old"}, {NodeID: 1, Revision: "new"}},
	}
	onTrial.Memory.Voters = []int32{0, 1, 2}
	if got := rolloutStatus(&scope{mq: mq, obs: onTrial}, plan.Finding{}, nil).EvictedEpoch; got != 7 {
		t.Errorf("got epoch %d, want 7", got)
	}
}
