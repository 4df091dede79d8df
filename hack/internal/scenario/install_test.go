package scenario

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/yaml"
)

func TestTheOverlayIsTheSampleWithThePatch(t *testing.T) {
	sample, overlay := t.TempDir(), t.TempDir()
	for name, text := range map[string]string{
		"kustomization.yaml": "resources: [quorum.yaml]",
		"quorum.yaml": `{apiVersion: kraft-operator.io/v1alpha1, kind: MetadataQuorum, metadata: {name: orders},
			spec: {voters: {replicas: 3}, observers: {replicas: 2}, security: {mode: TLS}}}`,
	} {
		if err := WriteFile(sample, name, text); err != nil {
			t.Fatal(err)
		}
	}
	patch := `{"metadata":{"labels":{"a":"it's"}}, "spec":{"observers":{"replicas":0},"security":null,
		"podTemplate":{"spec":{"containers":[{"name":"quorum"}]}}}}`
	if err := writeSampleOverlay(overlay, sample, patch); err != nil {
		t.Fatal(err)
	}

	built, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(filesys.MakeFsOnDisk(), overlay)
	if err != nil {
		t.Fatal(err)
	}
	got, err := built.AsYaml()
	if err != nil {
		t.Fatal(err)
	}
	want, err := yaml.JSONToYAML([]byte(`{apiVersion: kraft-operator.io/v1alpha1, kind: MetadataQuorum, metadata: {name: orders, labels: {a: it's}},
		spec: {voters: {replicas: 3}, observers: {replicas: 0}, podTemplate: {spec: {containers: [{name: quorum}]}}}}`))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}
