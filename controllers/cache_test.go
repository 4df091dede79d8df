package controllers

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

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
		slimPod(cached)
		facts := func(p *corev1.Pod) []any {
			return []any{memberPodFact(p, 0), formatPodFact(p, 0), resources.MountsSecret(p)}
		}
		if diff := cmp.Diff(facts(whole), facts(cached)); diff != "" {
			t.Errorf("%s: -whole +cached\n%s", name, diff)
		}
	}
}

func TestSharedSizesStayWhatTheyAre(t *testing.T) {
	for _, size := range []string{"1Gi", "1Gi", "2Gi", "1Gi"} {
		got := sharedSize(corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(size)})
		if got.Storage().String() != size {
			t.Errorf("got %s, want %s", got.Storage(), size)
		}
	}
}
