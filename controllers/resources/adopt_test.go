package resources

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

func TestVerifyPodRunsWhereMembersRunAndOnlyReads(t *testing.T) {
	mq := orders(`
podTemplate:
  spec:
    priorityClassName: high
    runtimeClassName: sandbox
    nodeSelector: {pool: quorum}
    tolerations: [{key: dedicated, operator: Exists}]
    initContainers: [{name: chown, image: busybox}]
    containers: [{name: sidecar, image: proxy}]
    topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule}]
    affinity:
      nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: ssd, operator: Exists}]}]}}
      podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone}]}`)
	mq.Status.Image = testIdentity().Image
	options := VerifyOptions{PullSecrets: []corev1.LocalObjectReference{{Name: "operators"}}}
	pod, err := VerifyPod(mq, "claim", options)
	if err != nil {
		t.Fatal(err)
	}
	member := MemberPod(mq, render(t, mq), plan.CreateMemberPod{Claim: "claim"}).Spec
	member.ImagePullSecrets = options.PullSecrets
	shared := func(s corev1.PodSpec) []any {
		return []any{
			s.ImagePullSecrets, s.ServiceAccountName, s.Affinity.NodeAffinity, s.NodeSelector, s.Tolerations, s.PriorityClassName,
			s.RuntimeClassName, s.SecurityContext, s.Containers[0].Image,
		}
	}
	s := pod.Spec
	if diff := cmp.Diff(shared(member), shared(s)); diff != "" {
		t.Errorf("-member +verifier:\n%s", diff)
	}
	if len(s.InitContainers) > 0 || len(s.Containers) > 1 || len(s.TopologySpreadConstraints) > 0 || s.Affinity.PodAntiAffinity != nil {
		t.Errorf("the Pod has other containers, or is spread: %+v", s)
	}
	if source, mount := s.Volumes[0].PersistentVolumeClaim, s.Containers[0].VolumeMounts[0]; source.ReadOnly || !mount.ReadOnly {
		t.Errorf("the source is %+v and the mount %+v; want only the mount read-only, so that the kubelet applies fsGroup and SELinux labels", source, mount)
	}
	if pod.Labels[v1alpha1.LabelQuorum] != "" {
		t.Errorf("the Pod has the quorum's label: %v", pod.Labels)
	}

	mq.Spec = orders("podTemplate: {spec: {imagePullSecrets: [{name: own}]}}").Spec
	if pod, err := VerifyPod(mq, "claim", options); err != nil || !cmp.Equal(pod.Spec.ImagePullSecrets, []corev1.LocalObjectReference{{Name: "own"}}) {
		t.Errorf("got %v, %v, want only the template's pull Secret", pod, err)
	}
}
