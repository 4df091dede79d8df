package charts

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/envtest"

	"github.com/kraft-operator/kraft-operator/internal/testing/apiserver"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// TestInstallations follows the procedures of docs/install.md against a real API server, which checks
// ownership, RBAC and schemas. No Pods run. A quorum named orders must survive all procedures.
func TestInstallations(t *testing.T) {
	need.Long(t)
	need.Uncached()
	assets := os.Getenv("KUBEBUILDER_ASSETS")
	if assets == "" {
		need.Missing(t, "KUBEBUILDER_ASSETS is not set: it names the directory with kube-apiserver and etcd (`make test` sets it)")
	}
	server := &envtest.Environment{}
	if _, err := apiserver.Start(server); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := server.Stop(); err != nil {
			t.Error(err)
		}
	})
	config := filepath.Join(t.TempDir(), "kubeconfig")
	if err := os.WriteFile(config, server.KubeConfig, 0o600); err != nil {
		t.Fatal(err)
	}
	programs := map[string]string{"helm": program(t, "helm"), "kubectl": filepath.Join(assets, "kubectl")}

	// run runs a command line and returns its output. An error fails the test unless it is expected.
	run := func(command string, fails ...string) string {
		t.Helper()
		words := strings.Fields(command)
		c := exec.CommandContext(t.Context(), programs[words[0]], words[1:]...)
		c.Env = append(os.Environ(), "KUBECONFIG="+config)
		out, err := c.CombinedOutput()
		text := string(out)
		if (err != nil) != (len(fails) > 0) {
			t.Fatalf("$ %s\n%s\n%v", command, text, err)
		}
		for _, want := range fails {
			if !strings.Contains(text, want) {
				t.Fatalf("$ %s\n%s\nwant %q", command, text, want)
			}
		}
		return text
	}
	there := func(object string, want bool) {
		t.Helper()
		if got := run("kubectl get --ignore-not-found --output name --namespace kraft-operator-system " + object); (got != "") != want {
			t.Errorf("%s is there: %t, want %t", object, got != "", want)
		}
	}
	owner := func(want string) {
		t.Helper()
		got := run("kubectl get crd metadataquorums.kraft-operator.io --output jsonpath={.metadata.annotations.meta\\.helm\\.sh/release-name}")
		if got != want {
			t.Errorf("the definition belongs to release %q, want %q", got, want)
		}
	}
	const (
		values     = " --set image.repository=" + image
		namespaced = " --namespace kraft-operator-system --create-namespace"
		manager    = "deployment/kraft-operator-controller-manager"
	)

	t.Log("over a definition that kubectl has applied")
	run("kubectl apply --server-side -k ../config/crd")
	// Make the CRD differ from the chart's, like that of an older release.
	run(`kubectl patch crd metadataquorums.kraft-operator.io --type json --patch ` +
		`[{"op":"remove","path":"/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/config"}]`)
	run("kubectl apply -k ../config/samples")
	notes := run("helm install kraft-operator kraft-operator" + values + namespaced)
	if !strings.Contains(notes, "an installation with kubectl") {
		t.Errorf("the notes don't say that the CRD has another owner:\n%s", notes)
	}
	owner("")

	t.Log("the release takes the definition over, as its notes say")
	handOver := func(release string) {
		t.Helper()
		for _, name := range []string{"metadataquorums.kraft-operator.io", "quorumrecoveries.kraft-operator.io"} {
			run("kubectl label --overwrite crd " + name + " app.kubernetes.io/managed-by=Helm")
			run("kubectl annotate --overwrite crd " + name + " meta.helm.sh/release-name=" + release + " meta.helm.sh/release-namespace=kraft-operator-system")
		}
	}
	handOver("kraft-operator")
	upgrade := regexp.MustCompile(`helm upgrade kraft-operator CHART .*`).FindString(notes)
	notes = run(strings.Replace(upgrade, "CHART", "kraft-operator", 1) + " --set replicas=2")
	if got := run("kubectl get crd metadataquorums.kraft-operator.io --output jsonpath={..properties.spec.properties.config}"); got == "" {
		t.Error("the CRD was not upgraded")
	}
	if strings.Contains(notes, "already exists") {
		t.Errorf("the notes say that the release's own CRD has another owner:\n%s", notes)
	}
	there("pdb/kraft-operator-controller-manager", true)

	t.Log("removed, and installed again under another name")
	run("helm uninstall kraft-operator --namespace kraft-operator-system")
	there(manager, false)
	run("kubectl get mq orders")
	run("helm install other kraft-operator" + values + namespaced)
	there("deployment/other-controller-manager", true)
	owner("kraft-operator")
	run("helm uninstall other --namespace kraft-operator-system")

	t.Log("from Helm to kustomize, and back")
	run("kubectl apply --server-side --force-conflicts -k ../config/default")
	there(manager, true)
	run("kubectl delete -k ../config/operator")
	there(manager, false)
	run("helm install kraft-operator kraft-operator" + values + namespaced)
	run("helm uninstall kraft-operator --namespace kraft-operator-system")
	run("kubectl get mq orders")

	t.Log("in some namespaces only")
	run("kubectl create namespace shop")
	run("helm install kraft-operator kraft-operator --set watchNamespaces={shop} --set rbac.aggregateClusterRoles=false --set crds.install=false" + values + namespaced)
	account := " --as system:serviceaccount:kraft-operator-system:kraft-operator-controller-manager"
	run("kubectl auth can-i create pods --namespace shop" + account)
	run("kubectl auth can-i get pods --namespace kraft-operator-system" + account) // the operator reads its own Pod to find its image
	run("kubectl auth can-i create pods --namespace default"+account, "no")

	t.Log("by the admin of one namespace, with roles from a cluster administrator")
	run("kubectl create namespace blog")
	for _, role := range []string{"admin", "edit", "view"} { // no controller aggregates them into admin here
		run("kubectl create rolebinding " + role + " --namespace blog --user blogger --clusterrole system:aggregate-to-" + role)
	}
	const blog = " blog kraft-operator --namespace blog --set watchNamespaces={blog}" + values
	roles := filepath.Join(t.TempDir(), "roles.yaml")
	text := run("helm template" + blog + " --set serviceAccount.create=false --show-only templates/rbac.yaml")
	if err := os.WriteFile(roles, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	run("kubectl apply --filename " + roles)
	run("helm install" + blog + " --kube-as-user blogger --set crds.install=false --set rbac.create=false --set rbac.aggregateClusterRoles=false")
	run("kubectl auth can-i create controllerrevisions --namespace blog --as system:serviceaccount:blog:blog-controller-manager")
}
