package envtest_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// openShiftKinds adds the kind by which the operator detects OpenShift. A real CRD would affect all
// other specs too.
type openShiftKinds struct{ meta.RESTMapper }

func (m openShiftKinds) RESTMapping(kind schema.GroupKind, versions ...string) (*meta.RESTMapping, error) {
	if kind.String() == "SecurityContextConstraints.security.openshift.io" {
		return &meta.RESTMapping{GroupVersionKind: kind.WithVersion("v1"), Scope: meta.RESTScopeRoot}, nil
	}
	return m.RESTMapper.RESTMapping(kind, versions...)
}

var _ = DescribeTable("The user and the groups of a Pod", long, func(ctx SpecContext, openShift bool) {
	ns := newNamespace(ctx)
	kinds, want := c.RESTMapper(), Not(BeNil())
	if openShift {
		kinds, want = openShiftKinds{kinds}, BeNil()
	}
	startOperator(ctx, ns, withKinds(kinds))
	mq := testQuorum(ns, "q").voters(1).create(ctx)
	var pods []corev1.Pod
	Eventually(func() []corev1.Pod { pods = podsOf(ctx, mq); return pods }).WithContext(ctx).ShouldNot(BeEmpty())
	ids := pods[0].Spec.SecurityContext
	Expect([]*int64{ids.RunAsUser, ids.RunAsGroup, ids.FSGroup}).To(HaveEach(want))
},
	Entry("are left to a cluster that has SecurityContextConstraints", true, SpecTimeout(time.Minute)),
	Entry("are set in any other cluster", false, SpecTimeout(time.Minute)),
)

var _ = DescribeTable("A user ID that is unset with kubectl", long, func(ctx SpecContext, command, user string, want OmegaMatcher) {
	ns, kubeconfig := newNamespace(ctx), filepath.Join(GinkgoT().TempDir(), "kubeconfig")
	Expect(os.WriteFile(kubeconfig, adminKubeConfig, 0o600)).To(Succeed())
	kubectl := exec.CommandContext(ctx, filepath.Join(os.Getenv("KUBEBUILDER_ASSETS"), "kubectl"),
		append(strings.Fields(command), "--kubeconfig", kubeconfig, "--cache-dir", filepath.Dir(kubeconfig), "--namespace", ns, "--filename", "-")...)
	kubectl.Stdin = strings.NewReader(fmt.Sprintf(`
apiVersion: kraft-operator.io/v1alpha1
kind: MetadataQuorum
metadata: {name: q}
spec: {voters: {replicas: 1}, podTemplate: {spec: {securityContext: {runAsUser: %s}}}}`, user))
	out, err := kubectl.CombinedOutput()
	Expect(err).NotTo(HaveOccurred(), string(out))
	startOperator(ctx, ns)
	mq := &testQuorum(ns, "q").MetadataQuorum
	var pods []corev1.Pod
	Eventually(func() []corev1.Pod { pods = podsOf(ctx, mq); return pods }).WithContext(ctx).ShouldNot(BeEmpty())
	Expect(pods[0].Spec.SecurityContext.RunAsUser).To(want)
},
	Entry("apply, as -1, is left out", "apply", "-1", BeNil(), SpecTimeout(time.Minute)),
	Entry("apply, as null, is set: kubectl drops the null", "apply", "null", Not(BeNil()), SpecTimeout(time.Minute)),
	Entry("apply --server-side, as null, is left out", "apply --server-side", "null", BeNil(), SpecTimeout(time.Minute)),
	Entry("create, as null, is left out", "create", "null", BeNil(), SpecTimeout(time.Minute)),
)
