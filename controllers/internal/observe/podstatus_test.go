package observe

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/controllers/internal/kube"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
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
		if got := FormatPodFact(&pod, 0).Phase; got != want {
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
		"the end of the log":     {runs, corev1.ContainerStateTerminated{ExitCode: 1, Message: "quorum: " + foreign + "\n"}, "Failed " + foreign},
	} {
		pod := corev1.Pod{Status: corev1.PodStatus{Phase: corev1.PodRunning, ContainerStatuses: []corev1.ContainerStatus{
			{Name: "quorum", State: c.state, LastTerminationState: corev1.ContainerState{Terminated: &c.last}},
		}}}
		p := FormatPodFact(&pod, 0)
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
		if got := MemberPodFact(&pod, 1000).Silent; got != want {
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
		if got := MemberPodFact(pod, 0).Evicted; got != want {
			t.Errorf("%+v counts as an eviction: %t", reasons, got)
		}
	}
}

// A cached reconcile must see the same facts as an uncached one. Otherwise it would query the API
// server on every reconcile, or never.
func TestSlimPodsTellTheSame(t *testing.T) {
	at := metav1.NewTime(time.Unix(1e9, 0))
	is := func(kind corev1.PodConditionType, status corev1.ConditionStatus) corev1.PodCondition {
		return corev1.PodCondition{Type: kind, Status: status, LastTransitionTime: at, Reason: "Reason", Message: string(kind)}
	}
	running := corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: at}}
	crashing := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}
	ended := corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 1, Message: "DIR_LOCKED: held", FinishedAt: at}}
	container := func(name string, now corev1.ContainerState) []corev1.ContainerStatus {
		return []corev1.ContainerStatus{{Name: name, Image: "i", RestartCount: 2, State: now, LastTerminationState: ended}}
	}
	for name, status := range map[string]corev1.PodStatus{
		"ready": {
			Phase: corev1.PodRunning, ContainerStatuses: container(resources.ContainerName, running),
			Conditions: []corev1.PodCondition{is(corev1.PodInitialized, "True"), is(corev1.PodReady, "True")},
		},
		"on a silent node": {
			Phase: corev1.PodRunning, ContainerStatuses: container(resources.ContainerName, running),
			Conditions: []corev1.PodCondition{is(corev1.ContainersReady, "True"), is(corev1.PodReady, "False")},
		},
		"without a node":          {Phase: corev1.PodPending, Conditions: []corev1.PodCondition{is(corev1.PodScheduled, "False")}},
		"crashing":                {Phase: corev1.PodRunning, ContainerStatuses: container(resources.ContainerName, crashing)},
		"ended":                   {Phase: corev1.PodFailed, ContainerStatuses: container(resources.ContainerName, ended)},
		"an init container fails": {Phase: corev1.PodPending, InitContainerStatuses: container("mesh", crashing)},
	} {
		whole := &corev1.Pod{Status: status, Spec: corev1.PodSpec{SecurityContext: &corev1.PodSecurityContext{}, Containers: []corev1.Container{{}}, Volumes: []corev1.Volume{
			{Name: "config", VolumeSource: corev1.VolumeSource{ConfigMap: &corev1.ConfigMapVolumeSource{}}},
			{Name: "data", VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "c"}}},
		}}}
		resources.MountSecret(whole, "s")
		cached := whole.DeepCopy()
		kube.Slim(cached)
		facts := func(p *corev1.Pod) []any {
			return []any{MemberPodFact(p, 0), FormatPodFact(p, 0), resources.MountsSecret(p)}
		}
		if diff := cmp.Diff(facts(whole), facts(cached)); diff != "" {
			t.Errorf("%s: -whole +cached\n%s", name, diff)
		}
	}
}
