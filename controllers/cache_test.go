package controllers

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/kube"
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
		kube.Slim(cached)
		facts := func(p *corev1.Pod) []any {
			return []any{memberPodFact(p, 0), formatPodFact(p, 0), resources.MountsSecret(p)}
		}
		if diff := cmp.Diff(facts(whole), facts(cached)); diff != "" {
			t.Errorf("%s: -whole +cached\n%s", name, diff)
		}
	}
}

func TestLargeRevisionIsReadWhenNeeded(t *testing.T) {
	mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "q"}}
	mq.Spec.PodTemplate = &runtime.RawExtension{Raw: fmt.Appendf(nil, `{"metadata":{"annotations":{"a":%q}}}`, strings.Repeat("x", 60_000))}
	const cluster = "5L6g3nShT-eMCtK--X86sw"
	rendered, err := resources.Render(mq, cluster, "image")
	if err != nil {
		t.Fatal(err)
	}
	rev := resources.Revision(mq, rendered, 1)
	api, reads := fake.NewClientBuilder().WithObjects(rev.DeepCopy()).Build(), 0
	s := &scope{mq: mq, revisions: []appsv1.ControllerRevision{*kube.SlimForCache(rev.DeepCopy()).(*appsv1.ControllerRevision)}}
	s.load = func(rev *appsv1.ControllerRevision) error {
		reads++
		return kube.LoadRevision(t.Context(), api, rev)
	}
	for range 2 {
		if got := s.stored(rev.Name); got == nil || got.Voter.Annotations["a"] != rendered.Voter.Annotations["a"] || reads != 1 {
			t.Fatalf("the content is missing, or took %d requests: %v", reads, s.loadErr)
		}
	}
	config := kube.SlimForCache(resources.Config(mq, rev.Name, rendered))
	if !resources.Configures(config, cluster) || resources.Configures(config, "other") {
		t.Errorf("the cached ConfigMap does not tell its cluster: %v", config)
	}
}
