package controllers

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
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
