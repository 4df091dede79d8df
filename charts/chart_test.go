package charts

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/yaml"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

const (
	image      = "registry.example.com/kraft-operator"
	definition = "CustomResourceDefinition metadataquorums.kraft-operator.io"
	deployment = "Deployment kraft-operator-controller-manager"
)

// objects is keyed by kind and name, plus the namespace if that is not the operator's.
type objects map[string]map[string]any

// The chart and the kustomization must install the same objects, except for the Namespace, which Helm
// creates with --create-namespace.
func TestChartRendersWhatKustomizeRenders(t *testing.T) {
	want := overlay(t, "../config/default", "images: [{name: controller, newName: "+image+", newTag: v1}]")
	delete(want, "Namespace kraft-operator-system")
	got := render(t, "image.repository="+image, "image.tag=v1")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("objects differ (-config/default +chart):\n%s", diff)
	}
	want = kustomize(t, "../config/prometheus")
	got = render(t, "image.repository="+image, "monitoring.podMonitors.enabled=true", "monitoring.alerts.enabled=true")
	for name := range want {
		if diff := cmp.Diff(want[name], got[name]); diff != "" {
			t.Errorf("%s differs (-config/prometheus +chart):\n%s", name, diff)
		}
	}
}

func TestValuesReachTheOperator(t *testing.T) {
	digest := "sha256:" + strings.Repeat("a1", 32)
	values := []struct{ set, want string }{
		{"image.digest=" + digest, "image: " + image + "@" + digest + "\n"},
		{"image.pullPolicy=Always", "imagePullPolicy: Always"},
		{"imagePullSecrets[0].name=a", "imagePullSecrets:\n      - name: a\n      - name: b"},
		{"imagePullSecrets[1].name=b", "- --image-pull-secrets=a,b"}, // for the members
		{"replicas=2", "replicas: 2"},
		{"dnsCacheTTL=0", "- --dns-cache-ttl=0\n"},
		{"logLevel=DEBUG", "- --log-level=DEBUG"},
		{"watchNamespaces={a,b}", "- --watch-namespaces=a,b"},
		{"nodeSelector.disk=fast", "nodeSelector:\n        disk: fast"},
		{"tolerations[0].operator=Exists", "tolerations:\n      - operator: Exists"},
		{"affinity.podAntiAffinity.x=y", "affinity:\n        podAntiAffinity:"},
		{"topologySpreadConstraints[0].maxSkew=1", "topologySpreadConstraints:\n      - maxSkew: 1"},
		{"priorityClassName=system-cluster-critical", "priorityClassName: system-cluster-critical"},
		{"commonLabels.team=x", "  labels:\n    app.kubernetes.io/part-of: kraft-operator\n    team: x"},
		{"commonAnnotations.note=x", "  annotations:\n    note: x"},
		{"podLabels.zone=b", "        team: x\n        zone: b"},
		{"podAnnotations.zone=b", "        note: x\n        zone: b"},
		{"serviceAccount.name=mine", "serviceAccountName: mine"},
		{"podSecurityContext.fsGroup=1", "fsGroup: 1"},
		{"extraArgs={--metrics-bind-address=0}", "- --metrics-bind-address=0"},
		{"extraEnv[0].name=HTTPS_PROXY", "- name: HTTPS_PROXY"},
		{"resources.limits.memory=1Gi", "memory: 1Gi"},
	}
	sets := []string{"image.repository=" + image}
	for _, v := range values {
		sets = append(sets, v.set)
	}
	got := render(t, sets...)
	text, err := yaml.Marshal(got[deployment])
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range values {
		if !strings.Contains(string(text), v.want) {
			t.Errorf("%s: no %q in\n%s", v.set, v.want, text)
		}
	}
	if got["PodDisruptionBudget kraft-operator-controller-manager"] == nil {
		t.Error("two replicas have no PDB")
	}
}

// With watched namespaces, the operator gets a Role in each of them instead of the ClusterRole.
func TestWatchedNamespacesAreAllThatTheOperatorMayTouch(t *testing.T) {
	everywhere := render(t, "image.repository="+image)
	got := render(t, "image.repository="+image, "watchNamespaces={shop,blog}", "rbac.aggregateClusterRoles=false", "crds.install=false",
		"monitoring.podMonitors.enabled=true")
	want := slices.DeleteFunc(everywhere["ClusterRole kraft-operator-manager"]["rules"].([]any), func(rule any) bool {
		resource := rule.(map[string]any)["resources"].([]any)[0]
		return resource == "nodes" || resource == "persistentvolumes" // not namespaced
	})
	for _, ns := range []string{"shop", "blog"} {
		if diff := cmp.Diff(want, got["Role kraft-operator-quorums "+ns]["rules"]); diff != "" {
			t.Errorf("rights in %s (-ClusterRole +Role):\n%s", ns, diff)
		}
		if got["RoleBinding kraft-operator-quorums "+ns] == nil {
			t.Errorf("no RoleBinding in %s", ns)
		}
	}
	for name := range got {
		if strings.HasPrefix(name, "Cluster") || strings.HasPrefix(name, "Custom") {
			t.Errorf("%s needs rights in the whole cluster", name)
		}
	}
	spec := got["PodMonitor kraft-operator-members"]["spec"].(map[string]any)
	if diff := cmp.Diff(map[string]any{"matchNames": []any{"shop", "blog"}}, spec["namespaceSelector"]); diff != "" {
		t.Errorf("the PodMonitor of members looks elsewhere (-want +got):\n%s", diff)
	}
}

func TestMistakesInValuesAreNamed(t *testing.T) {
	for set, want := range map[string]string{
		"image.tag=v1":                           "make push",
		"image.repository=r,replicaCount=2":      "'replicaCount' not allowed",
		"image.repository=r,image.tag=1":         "'/image/tag': got number, want string",
		"image.repository=r,dnsCacheTTL=30":      "/dnsCacheTTL",
		"image.repository=r,logLevel=loud":       "/logLevel",
		"image.repository=r,image.digest=latest": "/image/digest",
	} {
		out, err := helm(t, "template", "x", "kraft-operator", "--set", set)
		if err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: %v, want %q in\n%s", set, err, want, out)
		}
	}
}

// `helm upgrade --reuse-values` passes only the values of the older chart.
func TestValuesOfAnOlderChartAreEnough(t *testing.T) {
	sets := []string{"image.repository=" + image, "image.digest=null"}
	want := render(t, sets[0])
	var values map[string]any
	if err := yaml.Unmarshal(read(t, "kraft-operator/values.yaml"), &values); err != nil {
		t.Fatal(err)
	}
	for key := range values {
		if !slices.Contains([]string{"image", "imagePullSecrets", "replicas", "resources", "crds"}, key) {
			sets = append(sets, key+"=null")
		}
	}
	if diff := cmp.Diff(want, render(t, sets...)); diff != "" {
		t.Errorf("objects differ (-all values +those of the first chart):\n%s", diff)
	}
}

// The operator detects its own image and uses it for members. Older overlays, which had to set the
// image twice, still work.
func TestOverlayThatSetsTheImageNamesTheMembersToo(t *testing.T) {
	images := "images: [{name: controller, newName: " + image + ", newTag: v1}]\n"
	for _, test := range []struct{ text, members string }{
		{images, ""},
		{images + `replacements:
- source: {kind: Deployment, name: kraft-operator-controller-manager, fieldPath: "spec.template.spec.containers.[name=manager].image"}
  targets:
  - select: {kind: Deployment, name: kraft-operator-controller-manager}
    fieldPaths: ["spec.template.spec.containers.[name=manager].env.[name=QUORUM_IMAGE].value"]
`, image + ":v1"},
	} {
		text, err := yaml.Marshal(overlay(t, "../config/default", test.text)[deployment])
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"image: " + image + ":v1\n", fmt.Sprintf("- name: QUORUM_IMAGE\n          value: %s\n", orEmpty(test.members))} {
			if !strings.Contains(string(text), want) {
				t.Errorf("no %q in\n%s", want, text)
			}
		}
	}
}

func orEmpty(s string) string {
	if s == "" {
		return `""`
	}
	return s
}

// This checks what `kubectl delete -k config/operator` deletes.
func TestOperatorIsRemovedWithoutTheQuorums(t *testing.T) {
	all, removed := kustomize(t, "../config/default"), kustomize(t, "../config/operator")
	for name := range all {
		kept := removed[name] == nil
		if want := name == definition || name == "CustomResourceDefinition quorumrecoveries.kraft-operator.io" || name == "Namespace kraft-operator-system"; kept != want {
			t.Errorf("%s is kept: %t, want %t", name, kept, want)
		}
	}
}

// The tests of package v1alpha1 check the samples against the schema.
func TestSamplesRender(t *testing.T) {
	if got := kustomize(t, "../config/samples"); got["MetadataQuorum orders"] == nil {
		t.Errorf("no quorum named orders in %v", got)
	}
}

// The chart has copies of files in config/, because Helm reads nothing outside a chart.
func TestCopiesAreCurrent(t *testing.T) {
	for copied, source := range map[string]string{
		"crd.yaml":              "crd/bases/kraft-operator.io_metadataquorums.yaml",
		"recoveries.yaml":       "crd/bases/kraft-operator.io_quorumrecoveries.yaml",
		"role.yaml":             "rbac/role.yaml",
		"podmonitors.yaml":      "prometheus/podmonitors.yaml",
		"alerts.yaml":           "prometheus/alerts.yaml",
		"metadata-quorums.json": "grafana/metadata-quorums.json",
		"values.yaml":           "../charts/kraft-operator/values.yaml",
	} {
		if !bytes.Equal(read(t, filepath.Join("kraft-operator/files", copied)), read(t, filepath.Join("../config", source))) {
			t.Errorf("kraft-operator/files/%s differs from %s: run make generate", copied, source)
		}
	}
}

// overlay renders a kustomization with more lines on top of another one.
func overlay(t *testing.T, base, more string) objects {
	t.Helper()
	dir := t.TempDir()
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	// Use the directory's real path, because kustomize does not follow symbolic links.
	place, err := filepath.EvalSymlinks(dir)
	if err != nil {
		t.Fatal(err)
	}
	path, err := filepath.Rel(place, filepath.Join(here, base))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(place, "kustomization.yaml"), []byte("resources: ["+path+"]\n"+more), 0o600); err != nil {
		t.Fatal(err)
	}
	return kustomize(t, place)
}

func kustomize(t *testing.T, dir string) objects {
	t.Helper()
	m, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), dir)
	if err != nil {
		t.Fatal(err)
	}
	data, err := m.AsYaml()
	if err != nil {
		t.Fatal(err)
	}
	return split(t, string(data))
}

// render renders the chart as a release of the same name as in config/default.
func render(t *testing.T, set ...string) objects {
	t.Helper()
	args := []string{"template", "kraft-operator", "kraft-operator", "--namespace", "kraft-operator-system"}
	for _, s := range set {
		args = append(args, "--set", s)
	}
	out, err := helm(t, args...)
	if err != nil {
		t.Fatalf("helm %v: %v\n%s", args, err, out)
	}
	return split(t, out)
}

// helm runs Helm itself.
func helm(t *testing.T, args ...string) (string, error) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program(t, "helm"), args...).CombinedOutput()
	return string(out), err
}

// program finds a program that Go can't build quickly. If it is missing, the test is skipped, except
// in CI, where it fails.
func program(t *testing.T, name string) string {
	t.Helper()
	need.Uncached()
	var why bytes.Buffer
	find := exec.CommandContext(t.Context(), "../hack/tools/program", name)
	find.Stderr = &why
	path, err := find.Output()
	if err != nil {
		need.Missing(t, "there is no %s: %v: %s", name, err, &why)
	}
	return strings.TrimSpace(string(path))
}

func split(t *testing.T, text string) objects {
	t.Helper()
	all := objects{}
	for doc := range strings.SplitSeq("\n"+text, "\n---\n") {
		m := map[string]any{}
		if err := yaml.UnmarshalStrict([]byte(doc), &m); err != nil {
			t.Fatalf("%v in\n%s", err, doc)
		}
		if len(m) == 0 {
			continue
		}
		metadata := m["metadata"].(map[string]any)
		key := fmt.Sprintf("%s %s", m["kind"], metadata["name"])
		if ns := metadata["namespace"]; ns != nil && ns != "kraft-operator-system" {
			key = fmt.Sprintf("%s %s", key, ns)
		}
		if all[key] != nil {
			t.Fatalf("%s is rendered twice", key)
		}
		all[key] = m
	}
	return all
}

func read(t *testing.T, file string) []byte {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return data
}
