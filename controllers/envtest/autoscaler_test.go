package envtest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = It("A HorizontalPodAutoscaler takes over the observers once there is one", long, func(ctx SpecContext) {
	program := filepath.Join(os.Getenv("KUBEBUILDER_ASSETS"), "kube-controller-manager")
	if _, err := os.Stat(program); err != nil {
		need.Missing(GinkgoT(), "KUBEBUILDER_ASSETS has no kube-controller-manager")
	}
	kubeConfig := filepath.Join(GinkgoT().TempDir(), "kubeconfig")
	Expect(os.WriteFile(kubeConfig, adminKubeConfig, 0o600)).To(Succeed())
	manager := exec.CommandContext(ctx, program, "--kubeconfig="+kubeConfig, "--controllers=horizontal-pod-autoscaler-controller",
		"--horizontal-pod-autoscaler-sync-period=1s", "--leader-elect=false", "--secure-port=0")
	manager.Stderr = GinkgoWriter
	Expect(manager.Start()).To(Succeed())
	DeferCleanup(func() { _ = manager.Wait() }) // the end of ctx kills it

	ns := newNamespace(ctx)
	startOperator(ctx, ns)
	mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "q"}}
	manifest := map[string]any{"voters": map[string]any{"replicas": int64(1)}, "rollout": map[string]any{"minReadySeconds": int64(0)}}
	Expect(serverSideApply(ctx, mq, "argocd", manifest)).To(Succeed())
	hpa := &autoscalingv2.HorizontalPodAutoscaler{ObjectMeta: mq.ObjectMeta, Spec: autoscalingv2.HorizontalPodAutoscalerSpec{
		ScaleTargetRef: autoscalingv2.CrossVersionObjectReference{APIVersion: v1alpha1.GroupVersion.String(), Kind: "MetadataQuorum", Name: "q"},
		MinReplicas:    new(int32(2)), MaxReplicas: 4,
	}}
	Expect(c.Create(ctx, hpa)).To(Succeed())

	By("ignoring a quorum without observers")
	Eventually(func() (any, error) {
		err := c.Get(ctx, client.ObjectKeyFromObject(hpa), hpa)
		return hpa.Status.Conditions, err
	}).WithContext(ctx).WithTimeout(time.Minute).Should(ContainElement(HaveField("Reason", "ScalingDisabled")))
	observersReady(ctx, mq, "0/0")

	By("scaling to minReplicas after the manual's command")
	scale(ctx, mq, 1)
	observersReady(ctx, mq, "2/2")

	By("keeping that number when the manifest is applied again")
	Expect(serverSideApply(ctx, mq, "argocd", manifest)).To(Succeed())
	Expect(refreshed(ctx, mq).Spec.Observers.Replicas).To(HaveValue(BeEquivalentTo(2)))
}, SpecTimeout(3*time.Minute))
