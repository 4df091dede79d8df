package envtest_test

import (
	"fmt"
	"log"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing/fstest"
	"time"

	lua "github.com/yuin/gopher-lua"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/yaml"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// Helm 4 and Flux both use the library kstatus to judge a resource.
var _ = Describe("Helm's --wait and Argo CD's health check", func() {
	It("wait for a quorum, and for a paused one only if it has pending changes", long, func(ctx SpecContext) {
		program, err := exec.CommandContext(ctx, "../../hack/tools/program", "helm").Output()
		if err != nil {
			need.Missing(GinkgoT(), "there is no helm: %v", err)
		}
		ns, dir := newNamespace(ctx), GinkgoT().TempDir()
		Expect(os.CopyFS(dir, fstest.MapFS{
			"kubeconfig":             {Data: kubeConfigWithConsistentLists()},
			"chart/Chart.yaml":       {Data: []byte("{apiVersion: v2, name: q, version: 1.0.0}")},
			"chart/values.yaml":      {Data: []byte("{voters: {replicas: 1}, rollout: {minReadySeconds: 0}}")},
			"chart/templates/q.yaml": {Data: []byte("apiVersion: kraft-operator.io/v1alpha1\nkind: MetadataQuorum\nmetadata: {name: q}\nspec: {{ toJson .Values }}")},
		})).To(Succeed())
		helm := func(timeout, values string) string {
			out, _ := exec.CommandContext(ctx, strings.TrimSpace(string(program)), "upgrade", "--install", "q", filepath.Join(dir, "chart"), "--namespace", ns,
				"--kubeconfig", filepath.Join(dir, "kubeconfig"), "--wait", "--timeout", timeout, "--set", values).CombinedOutput()
			return string(out)
		}
		mq := &testQuorum(ns, "q").MetadataQuorum
		health := func() string { return argoHealth(refreshed(ctx, mq)) }
		deployed, timedOut := ContainSubstring("STATUS: deployed"), ContainSubstring("deadline exceeded")

		Expect(helm("2s", "paused=false")).To(timedOut, "no operator runs")
		Expect(health()).To(Equal("Progressing"))
		startOperator(ctx, ns)
		for _, values := range []string{"paused=false", "paused=true"} {
			Expect(helm("2m", values)).To(deployed)
			Eventually(health).WithContext(ctx).Should(Equal("Healthy"))
		}
		Expect(helm("2s", "paused=true,observers.replicas=1")).To(timedOut)
		Eventually(health).WithContext(ctx).Should(Equal("Suspended"))
		Expect(helm("2m", "observers.replicas=1")).To(deployed)
		Expect(membersOf(ctx, mq)).To(HaveLen(2))
		Expect(helm("2s", "podTemplate.spec.hostNetwork=true")).To(ContainSubstring("UPGRADE FAILED"))
		Eventually(health).WithContext(ctx).Should(Equal("Degraded"))
	})
})

var _ = Describe("Argo CD's health check", func() {
	It("reports a trial as Healthy only if rollout.leaderTrial is set", func() {
		mq := &v1alpha1.MetadataQuorum{}
		mq.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonLeaderTrial}}
		Expect(argoHealth(mq)).To(Equal("Progressing"))
		mq.Spec.Rollout = &v1alpha1.RolloutSpec{LeaderTrial: &metav1.Duration{Duration: time.Minute}}
		Expect(argoHealth(mq)).To(Equal("Healthy"))
		mq.Status.Conditions[0].Reason = v1alpha1.ReasonHandingOff
		Expect(argoHealth(mq)).To(Equal("Progressing"))
	})
})

// kubeConfigWithConsistentLists returns a kubeconfig for a proxy of the API server that drops resourceVersion=0.
// With an etcd that is too old for streaming lists, such as that of conda-forge, Helm's --wait starts with such a list.
// The API server serves it from a cache that may lack Helm's own change, and Helm then accepts the previous generation.
func kubeConfigWithConsistentLists() []byte {
	GinkgoHelper()
	target, err := url.Parse(cfg.Host)
	Expect(err).NotTo(HaveOccurred())
	transport, err := rest.TransportFor(cfg)
	Expect(err).NotTo(HaveOccurred())

	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Transport: transport,
		ErrorLog:  log.New(GinkgoWriter, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			if query := r.Out.URL.Query(); query.Get("resourceVersion") == "0" {
				query.Del("resourceVersion")
				r.Out.URL.RawQuery = query.Encode()
			}
		},
	})
	DeferCleanup(proxy.Close)
	return fmt.Appendf(nil, "{current-context: c, contexts: [{name: c, context: {cluster: c}}], clusters: [{name: c, cluster: {server: %q}}]}", proxy.URL)
}

// argoHealth runs the health check in Argo CD's Lua interpreter, with only the base library.
func argoHealth(mq *v1alpha1.MetadataQuorum) string {
	GinkgoHelper()
	file, err := os.ReadFile("../../config/argocd/health.yaml")
	Expect(err).NotTo(HaveOccurred())
	var patch struct{ Data map[string]string }
	Expect(yaml.Unmarshal(file, &patch)).To(Succeed())
	var conditions []string
	for _, c := range mq.Status.Conditions {
		conditions = append(conditions, fmt.Sprintf("{type=%q, status=%q, reason=%q, message=%q}", c.Type, c.Status, c.Reason, c.Message))
	}
	spec := ""
	if r := mq.Spec.Rollout; r != nil && r.LeaderTrial != nil {
		spec = fmt.Sprintf("rollout={leaderTrial=%q}", r.LeaderTrial.Duration)
	}
	obj := fmt.Sprintf("obj = {metadata={generation=%d}, spec={%s}, status={observedGeneration=%d, conditions={%s}}}\n",
		mq.Generation, spec, mq.Status.ObservedGeneration, strings.Join(conditions, ","))
	vm := lua.NewState(lua.Options{SkipOpenLibs: true})
	defer vm.Close()
	lua.OpenBase(vm)
	Expect(vm.DoString(obj + patch.Data["resource.customizations.health.kraft-operator.io_MetadataQuorum"])).To(Succeed())
	return vm.GetField(vm.Get(-1), "status").String()
}
