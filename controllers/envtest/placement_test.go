package envtest_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// schedulerName is set only in the Pods of these specs.
const schedulerName = "the-real-one"

// startScheduler runs Kubernetes' own scheduler, for the Pods that name it.
func startScheduler() {
	GinkgoHelper()
	binary := filepath.Join(os.Getenv("KUBEBUILDER_ASSETS"), "kube-scheduler")
	if _, err := os.Stat(binary); err != nil {
		need.Missing(GinkgoT(), "KUBEBUILDER_ASSETS has no kube-scheduler (that of hack/localkube/build has)")
	}
	dir := GinkgoT().TempDir()
	kubeConfig := filepath.Join(dir, "kubeconfig")
	Expect(os.WriteFile(kubeConfig, adminKubeConfig, 0o600)).To(Succeed())
	file := filepath.Join(dir, "scheduler.yaml")
	Expect(os.WriteFile(file, fmt.Appendf(nil, `apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
clientConnection: {kubeconfig: %s}
leaderElection: {leaderElect: false}
profiles: [{schedulerName: %s}]
`, kubeConfig, schedulerName), 0o600)).To(Succeed())
	scheduler := exec.Command(binary, "--config", file, "--secure-port=0")
	scheduler.Stdout, scheduler.Stderr = GinkgoWriter, GinkgoWriter
	Expect(scheduler.Start()).To(Succeed())
	DeferCleanup(func() {
		Expect(scheduler.Process.Kill()).To(Succeed())
		_ = scheduler.Wait()
	})
}

// makeNodes creates a Node in each of the zones, where "" means no zone. The Nodes are empty and
// ready, and take only Pods that select the pool. The first is the largest, so without spreading all
// Pods would go there.
func makeNodes(ctx context.Context, pool string, zones ...string) {
	GinkgoHelper()
	for i, zone := range zones {
		name := fmt.Sprintf("%s-%d", pool, i)
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{corev1.LabelHostname: name, "pool": pool}}}
		if zone != "" {
			node.Labels[corev1.LabelTopologyZone] = zone
		}
		Expect(c.Create(ctx, node)).To(Succeed())
		DeferCleanup(func(ctx SpecContext) { Expect(c.Delete(ctx, node)).To(Succeed()) })
		before := node.DeepCopy()
		node.Spec.Taints = nil // remove the taint of a node whose kubelet has not started
		Expect(c.Patch(ctx, node, client.MergeFrom(before))).To(Succeed())
		cpu, memory := "4", "16Gi"
		if i == 0 {
			cpu, memory = "64", "256Gi"
		}
		node.Status.Capacity = corev1.ResourceList{
			corev1.ResourceCPU: resource.MustParse(cpu), corev1.ResourceMemory: resource.MustParse(memory), corev1.ResourcePods: resource.MustParse("110"),
		}
		node.Status.Allocatable = node.Status.Capacity
		node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
		Expect(c.Status().Update(ctx, node)).To(Succeed())
	}
}

// awaitSchedulable waits until the scheduler places a Pod with these requirements, which shows that its cache has what they select.
// The scheduler updates its cache and its queue independently, so it may otherwise place a new Pod before it sees an earlier change.
func awaitSchedulable(ctx context.Context, ns string, spec corev1.PodSpec) {
	GinkgoHelper()
	spec.SchedulerName = schedulerName
	spec.Containers = []corev1.Container{{Name: "probe", Image: imageA}}
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: ns, GenerateName: "probe-"}, Spec: spec}
	Expect(c.Create(ctx, pod)).To(Succeed())
	Eventually(func(g Gomega) {
		g.Expect(c.Get(ctx, client.ObjectKeyFromObject(pod), pod)).To(Succeed())
		g.Expect(pod.Spec.NodeName).NotTo(BeEmpty())
	}).WithContext(ctx).WithTimeout(time.Minute).Should(Succeed())
	Expect(c.Delete(ctx, pod, client.GracePeriodSeconds(0))).To(Succeed())
}

// besidePod requires the node of a Pod with these labels.
func besidePod(labels map[string]string) *corev1.Affinity {
	term := corev1.PodAffinityTerm{TopologyKey: corev1.LabelHostname, LabelSelector: &metav1.LabelSelector{MatchLabels: labels}}
	return &corev1.Affinity{PodAffinity: &corev1.PodAffinity{RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{term}}}
}

// placeVoters creates a quorum's format Pods and returns their nodes. These Pods decide where the
// volumes, and so the members, are placed.
func placeVoters(ctx context.Context, ns, name, pool string, from, to int32) map[string]int {
	GinkgoHelper()
	mq := testQuorum(ns, name).DeepCopy()
	mq.UID = "no-uid"
	mq.Spec.PodTemplate = &runtime.RawExtension{Raw: fmt.Appendf(nil, `{"spec":{"nodeSelector":{"pool":%q},"schedulerName":%q}}`, pool, schedulerName)}
	stored, err := resources.Render(mq, "cluster", imageA)
	Expect(err).NotTo(HaveOccurred())
	for id := from; id < to; id++ {
		pod := resources.FormatPod(mq, stored, plan.CreateFormatPod{NodeID: id, Claim: "c"})
		resources.IgnoreLeavingVoters(pod)
		pod.OwnerReferences = nil
		pod.Spec.ServiceAccountName = ""
		pod.Spec.Volumes, pod.Spec.Containers[0].VolumeMounts = nil, nil // volumes are handled by another scheduler plugin
		Expect(c.Create(ctx, pod)).To(Succeed())
	}
	nodes := map[string]int{}
	Eventually(func(g Gomega) {
		clear(nodes)
		for _, p := range podsOf(ctx, mq) {
			g.Expect(p.Spec.NodeName).NotTo(BeEmpty())
			nodes[p.Spec.NodeName]++
		}
		g.Expect(nodes).NotTo(BeEmpty())
	}).WithContext(ctx).WithTimeout(time.Minute).Should(Succeed())
	return nodes
}

var _ = Describe("The scheduler, with the default spread of voters", long, Ordered, func() {
	BeforeAll(startScheduler)
	DescribeTable("gives each a node of its own",
		func(ctx SpecContext, pool string, voters int, zones ...string) {
			ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "no-kubelet-"}}
			Expect(c.Create(ctx, ns)).To(Succeed())
			DeferCleanup(func(ctx SpecContext) {
				Expect(c.DeleteAllOf(ctx, &corev1.Pod{}, client.InNamespace(ns.Name), client.GracePeriodSeconds(0))).To(Succeed())
			})
			account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: ns.Name, Name: "default"}}
			Expect(client.IgnoreAlreadyExists(c.Create(ctx, account))).To(Succeed())
			makeNodes(ctx, pool, zones...)
			lastNode := fmt.Sprintf("%s-%d", pool, len(zones)-1)
			awaitSchedulable(ctx, ns.Name, corev1.PodSpec{NodeSelector: map[string]string{corev1.LabelHostname: lastNode}})
			for i := range 5 {
				name := fmt.Sprintf("q%d", i)
				nodes := placeVoters(ctx, ns.Name, name, pool, 0, int32(voters))
				Expect(nodes).To(HaveLen(voters), "quorum %s: %v", name, nodes)
				if i < 3 { // replace voter i
					old := &corev1.Pod{}
					Expect(c.Get(ctx, client.ObjectKey{Namespace: ns.Name, Name: plan.FormatPodName(name, int32(i))}, old)).To(Succeed())
					old.Labels[v1alpha1.LabelLeaving] = "true"
					Expect(c.Update(ctx, old)).To(Succeed())
					awaitSchedulable(ctx, ns.Name, corev1.PodSpec{Affinity: besidePod(old.Labels)})
					nodes = placeVoters(ctx, ns.Name, name, pool, int32(voters), int32(voters)+1)
					if nodes[old.Spec.NodeName]--; nodes[old.Spec.NodeName] == 0 {
						delete(nodes, old.Spec.NodeName)
					}
					Expect(nodes).To(HaveLen(voters), "quorum %s after a replacement: %v", name, nodes)
				}
				byZone := map[string]int{}
				for n := range nodes {
					var node corev1.Node
					Expect(c.Get(ctx, client.ObjectKey{Name: n}, &node)).To(Succeed())
					if zone := node.Labels[corev1.LabelTopologyZone]; zone != "" {
						byZone[zone]++
					}
				}
				if pool == "three-zones" || pool == "three-large-zones" {
					Expect(byZone).To(HaveLen(3), "quorum %s: %v", name, byZone)
				}
			}
		},
		Entry("on nodes without zones", "no-zones", 3, "", "", "", SpecTimeout(3*time.Minute)),
		Entry("in three zones", "three-zones", 3, "a", "b", "c", SpecTimeout(3*time.Minute)),
		Entry("in three zones with nodes to spare", "three-large-zones", 3, "a", "a", "b", "b", "c", "c", SpecTimeout(3*time.Minute)),
		Entry("where one node has no zone", "some-zones", 3, "a", "b", "", SpecTimeout(3*time.Minute)),
		Entry("where one zone has all nodes but one", "uneven-zones", 5, "a", "b", "b", "b", "b", SpecTimeout(3*time.Minute)),
	)
})
