package envtest_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// The commits of earlier releases.
const (
	release010  = "47ad2c2"
	release020  = "406963f"
	release080  = "c830a18d"
	release090  = "deffcaee"
	release0100 = "f1781825"
	release0110 = "c0776bf6"
	release0120 = "18336754"
	release0130 = "e0e05608"
	release0140 = "ebe47930"
)

// weekly marks the operators between the first and the previous release. Only make test-operators
// runs them, so that the tests of a change do not grow with each release.
var weekly = Label("weekly")

// withBuild leaves a busy machine time to compile a release. The Makefile does that first,
// except with FOCUS and for the weekly specs.
const withBuild = SpecTimeout(20 * time.Minute)

// released recreates the quorum in testdata/released.yaml. The file has all objects that the operator
// of release 0.1.0 wrote, after an upgrade from image a to b and after scaling the observers from 2 to
// 1. The members run, but no operator does.
//
// The API server assigns new UIDs, so references to the old ones are replaced.
func released(ctx context.Context) *v1alpha1.MetadataQuorum {
	GinkgoHelper()
	file, err := os.ReadFile(filepath.Join("testdata", "released.yaml"))
	Expect(err).NotTo(HaveOccurred())
	ns := newNamespace(ctx)
	uids := []string{"NAMESPACE", ns}
	mq := &v1alpha1.MetadataQuorum{}
	mq.Namespace, mq.Name = ns, "orders"
	for doc := range strings.SplitSeq(string(file), "---\n") {
		read := func() *unstructured.Unstructured {
			u := &unstructured.Unstructured{}
			Expect(yaml.Unmarshal([]byte(strings.NewReplacer(uids...).Replace(doc)), &u.Object)).To(Succeed())
			return u
		}
		u := read()
		old := string(u.GetUID())
		switch u.GetKind() {
		case "Service":
			if ip, _, _ := unstructured.NestedString(u.Object, "spec", "clusterIP"); ip != corev1.ClusterIPNone {
				unstructured.RemoveNestedField(u.Object, "spec", "clusterIP")
				unstructured.RemoveNestedField(u.Object, "spec", "clusterIPs")
			}
		case "Pod":
			unstructured.RemoveNestedField(u.Object, "spec", "nodeName")
		}
		Expect(c.Create(ctx, u, client.FieldOwner("kraft-operator"))).To(Succeed())
		uids = append(uids, old, string(u.GetUID()))
		switch {
		case u.GetKind() == "MetadataQuorum":
			full := read()
			full.SetResourceVersion(u.GetResourceVersion())
			Expect(c.Status().Update(ctx, full, client.FieldOwner("kraft-operator"))).To(Succeed())
		case u.GetKind() == "PersistentVolumeClaim" && u.GetAnnotations()[v1alpha1.AnnotationFormatted] != "":
			patch := client.RawPatch(types.MergePatchType, []byte(`{"metadata":{"annotations":{"`+v1alpha1.AnnotationFormatted+`":"`+string(u.GetUID())+`"}}}`))
			Expect(c.Patch(ctx, u, patch, client.FieldOwner("kraft-operator"))).To(Succeed())
		case u.GetLabels()[v1alpha1.LabelFormat] != "":
			Eventually(func(g Gomega) {
				var pod corev1.Pod
				g.Expect(c.Get(ctx, client.ObjectKeyFromObject(u), &pod)).To(Succeed())
				g.Expect(pod.Status.Phase).To(Equal(corev1.PodSucceeded))
			}).WithContext(ctx).Should(Succeed())
			Expect(c.Delete(ctx, u)).To(Succeed())
		}
	}
	Eventually(func(g Gomega) {
		pods := podsOf(ctx, mq)
		g.Expect(pods).To(HaveLen(4))
		for _, p := range pods {
			g.Expect(podReady(&p)).To(BeTrue(), p.Name)
		}
		g.Expect(pollMembers(ctx, ns, mq.Name).contributing).To(HaveLen(3))
	}).WithContext(ctx).WithTimeout(time.Minute).Should(Succeed())
	return refreshed(ctx, mq)
}

// startReleasedOperator runs the operator of an earlier commit until the spec ends or it is stopped.
func startReleasedOperator(ctx context.Context, ns, commit string) (stop func()) {
	GinkgoHelper()
	dir := GinkgoT().TempDir()
	program, kubeConfig := need.Release(ctx, GinkgoT(), commit, "manager"), filepath.Join(dir, "kubeconfig")
	Expect(os.WriteFile(kubeConfig, adminKubeConfig, 0o600)).To(Succeed())
	manager := exec.Command(program, "--kubeconfig", kubeConfig, "--watch-namespaces", ns, "--quorum-image", imageA,
		"--metrics-bind-address", "0", "--health-probe-bind-address", "0")
	manager.Stdout, manager.Stderr = GinkgoWriter, GinkgoWriter
	Expect(manager.Start()).To(Succeed())
	stop = sync.OnceFunc(func() {
		Expect(manager.Process.Kill()).To(Succeed())
		_ = manager.Wait()
	})
	DeferCleanup(stop)
	return stop
}

var _ = Describe("The released operator", func() {
	It("manages and updates a quorum that had five voters and lost a disk, after a downgrade", long, func(ctx SpecContext) {
		op, mq := newQuorum().start(ctx)
		expectCurrent(ctx, mq)
		writes := startAppender(ctx, mq)
		scaleVoters(ctx, mq, 5)
		expectVoters(ctx, mq, 0, 1, 2, 3, 4)
		scaleVoters(ctx, mq, 3)
		live := expectVoters(ctx, mq, 0, 1, 2)
		lost := memberStatusOf(live, (live.Status.Leader.NodeID+1)%3)
		deleteClaim(ctx, mq.Namespace, lost.Claim)
		deletePod(ctx, mq, lost.Pod)
		eventuallyEvents(ctx, mq, "VoterReplaced").WithTimeout(time.Minute).Should(HaveLen(1))
		expectVoters(ctx, mq, 0, 1, 2)
		op.stop()
		uids, claims := uidsOf(ctx, mq), keysOf(claimsOf(ctx, mq))

		By("downgrading, with an edit that shows when the old operator has reconciled")
		stop := startReleasedOperator(ctx, mq.Namespace, release010)
		change(ctx, mq, func(q *v1alpha1.MetadataQuorum) { q.Spec.Rollout.MinReadySeconds = new(int32(1)) })
		before := expectVoters(ctx, mq, 0, 1, 2)
		Expect(uidsOf(ctx, mq)).To(Equal(uids), "no member restarts")
		var budget policyv1.PodDisruptionBudget
		Expect(c.Get(ctx, client.ObjectKey{Namespace: mq.Namespace, Name: "q-voters"}, &budget)).To(Succeed())
		Expect(budget.Spec.MinAvailable).To(HaveValue(Equal(intstr.FromInt32(2))))

		change(ctx, mq, setImage(imageB))
		expectOneElection(before, expectRolled(ctx, mq, imageB))
		stop()
		uids = uidsOf(ctx, mq)

		By("upgrading again")
		op = startOperator(ctx, mq.Namespace)
		change(ctx, mq, func(q *v1alpha1.MetadataQuorum) { q.Spec.Rollout.MinReadySeconds = new(int32(0)) })
		expectVoters(ctx, mq, 0, 1, 2)
		expectSteadyState(ctx, op, mq)
		Expect(uidsOf(ctx, mq)).To(Equal(uids), "no member restarts")
		Expect(keysOf(claimsOf(ctx, mq))).To(ConsistOf(claims), "no disk is made, and none is deleted")
		writes.expectAllKept(ctx, mq)
	}, withBuild, slow)
})

var _ = Describe("A quorum of a released operator", long, func() {
	It("is adopted without a restart, and with only the necessary writes", func(ctx SpecContext) {
		mq := released(ctx)
		writes := startAppender(ctx, mq)
		uids, epoch := uidsOf(ctx, mq), pollMembers(ctx, mq.Namespace, mq.Name).leader.Epoch
		before := versions(ctx, mq.Namespace)

		op := startOperator(ctx, mq.Namespace)
		Eventually(func() any { return exposedToArgoCD(mq.Name, claimsOf(ctx, mq)) }).WithContext(ctx).Should(BeEmpty())
		live := expectCurrent(ctx, mq)
		Expect(live.Status.Summary).To(Equal(&v1alpha1.SummaryStatus{Voters: "3/3", Observers: "1/1", Updated: "4/4"}))
		Expect(live.Status.Security).To(BeNil())
		Expect(live.Status.Leader.Epoch).To(Equal(epoch))
		expectSteadyState(ctx, op, mq)

		Expect(uidsOf(ctx, mq)).To(Equal(uids))
		mended := []string{
			"*v1alpha1.MetadataQuorum orders",       // its status
			"*v1.ConfigMap orders-identity",         // the Baseline
			"*v1.Service orders-bootstrap",          // its selector
			"*v1.PodDisruptionBudget orders-voters", // its policy for unready Pods
		}
		for name := range claimsOf(ctx, mq) {
			mended = append(mended, "*v1.PersistentVolumeClaim "+name)
		}
		Expect(keysOf(difference(before, versions(ctx, mq.Namespace)))).To(ConsistOf(mended))
		var bootstrap corev1.Service
		Expect(c.Get(ctx, client.ObjectKey{Namespace: mq.Namespace, Name: "orders-bootstrap"}, &bootstrap)).To(Succeed())
		var selected corev1.PodList
		Expect(c.List(ctx, &selected, client.InNamespace(mq.Namespace), client.MatchingLabels(bootstrap.Spec.Selector))).To(Succeed())
		Expect(selected.Items).To(HaveLen(len(uids)), "the new selector matches the old members")
		writes.expectAllKept(ctx, mq)
	}, SpecTimeout(3*time.Minute))
})

var _ = Describe("A quorum that an earlier operator created", func() {
	DescribeTable("keeps its Pods and credentials when the operator is upgraded and downgraded", long, func(ctx SpecContext, release string) {
		ns := newNamespace(ctx)
		stop := startReleasedOperator(ctx, ns, release)
		b := testQuorum(ns, "q").observers(1).mode(v1alpha1.ModeTLS)
		b.Spec.Security.Users = []v1alpha1.UserSpec{{Name: "ops", Role: v1alpha1.UserAdmin}}
		mq := b.create(ctx)
		expectCurrent(ctx, mq)
		revision := expectSecured(ctx, mq, v1alpha1.ReasonSecured).Status.Revision
		writes, uids, credentials := startAppender(ctx, mq), uidsOf(ctx, mq), loginOf(mq)
		stop()

		expectUntouched := func(minReadySeconds int32) {
			GinkgoHelper()
			change(ctx, mq, func(q *v1alpha1.MetadataQuorum) { q.Spec.Rollout.MinReadySeconds = &minReadySeconds })
			Expect(expectCurrent(ctx, mq).Status.Revision).To(Equal(revision))
			expectSecured(ctx, mq, v1alpha1.ReasonSecured)
			Expect(uidsOf(ctx, mq)).To(Equal(uids), "no member restarts")
			Expect(ping(ctx, mq, credentials...)).To(Succeed())
		}
		By("upgrading")
		op := startOperator(ctx, ns)
		expectUntouched(1)
		expectSteadyState(ctx, op, mq)
		Expect(refreshed(ctx, mq).Status.Binding).To(Equal(&v1alpha1.BindingStatus{Name: "q-user-app"}))
		op.stop()

		By("downgrading")
		startReleasedOperator(ctx, ns, release)
		expectUntouched(0)
		writes.expectAllKept(ctx, mq)
	},
		Entry("from 0.2.0", release020, withBuild, slow, weekly),
		Entry("from 0.8.0", release080, withBuild, slow, weekly),
		Entry("from 0.9.0", release090, withBuild, slow, weekly),
		Entry("from 0.10.0", release0100, withBuild, slow, weekly),
		Entry("from 0.11.0", release0110, withBuild, slow, weekly),
		Entry("from 0.12.0", release0120, withBuild, slow, weekly),
		Entry("from 0.13.0", release0130, withBuild, slow, weekly),
		Entry("from 0.14.0", release0140, withBuild, slow),
	)
})
