package main

import (
	"archive/zip"
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

var reported = &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "orders"}}

func TestReportOmitsLogLinesOfOtherQuorums(t *testing.T) {
	for line, want := range map[string]bool{
		`{"msg":"Acted","namespace":"shop","name":"orders"}`:                    true,
		`{"msg":"Starting workers"}`:                                            true,
		`panic: runtime error`:                                                  true,
		`{"msg":"Acted","namespace":"blog","name":"orders"}`:                    false,
		`{"msg":"Acted","namespace":"shop","name":"flags"}`:                     false,
		`{"msg":"Event occurred","object":{"namespace":"blog","name":"flags"}}`: false,
		`{"msg":"Acted","namespace":"bl`:                                        false,
	} {
		if got := linesAbout(reported, []byte("2026-01-01T00:00:00Z "+line+"\n")); (got != nil) != want {
			t.Errorf("%s: got %q, want it kept: %t", line, got, want)
		}
	}
}

func TestReportOmitsEventsOfOtherObjects(t *testing.T) {
	for object, want := range map[string]bool{
		"MetadataQuorum orders": true, "Pod orders-1000": true, "Pod orders-0-format": true, "Service orders-external-2": true,
		"PersistentVolumeClaim orders-0-abcd0123": true, "Service orders-bootstrap": true, "Pod orders-backup": true,
		"Deployment orders": false, "Service orders": false, "Pod orders-api-0": false, "MetadataQuorum orders-2": false,
	} {
		kind, name, _ := strings.Cut(object, " ")
		if got := belongsTo(reported, corev1.ObjectReference{Kind: kind, Name: name}); got != want {
			t.Errorf("%s: got %t, want %t", object, got, want)
		}
	}
}

func TestReportOmitsAnnotationValues(t *testing.T) {
	mq := reported.DeepCopy()
	const a = "{annotations: {key: " + secret + "}}"
	if err := yaml.Unmarshal([]byte("{external: "+a+", storage: "+a+", services: "+a+", security: {userSecrets: "+a+"}}"), &mq.Spec); err != nil {
		t.Fatal(err)
	}
	text, err := yaml.Marshal(visibleQuorum(mq))
	if err != nil || strings.Contains(string(text), secret) || strings.Count(string(text), "key:") != 4 {
		t.Errorf("%v\n%s", err, text)
	}
}

func TestReportOmitsSecretsOfBackups(t *testing.T) {
	mq := reported.DeepCopy()
	const account = "serviceAccountAnnotations: {role: " + secret + "}"
	const template = "podTemplate: {spec: {containers: [{name: quorum, env: [{name: HTTPS_PROXY, value: " + secret + "}]}]}}"
	if err := yaml.Unmarshal([]byte("{backup: {"+account+", "+template+"}, restore: {from: {"+account+"}}}"), &mq.Spec); err != nil {
		t.Fatal(err)
	}
	text, err := yaml.Marshal(visibleQuorum(mq))
	if err != nil || strings.Contains(string(text), secret) || strings.Count(string(text), "role:") != 2 {
		t.Errorf("%v\n%s", err, text)
	}
}

func TestReportReplacesOnlyAnEarlierReport(t *testing.T) {
	zipOf := func(names ...string) []byte {
		var content bytes.Buffer
		w := zip.NewWriter(&content)
		for _, name := range names {
			if _, err := w.Create(name); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		return content.Bytes()
	}
	dir := t.TempDir()
	err := os.Symlink("orders.yaml", filepath.Join(dir, "link"))
	for name, content := range map[string][]byte{
		"orders.yaml": []byte("kind: MetadataQuorum"), "other.zip": zipOf(quorumFile), "report.zip": zipOf(quorumFile, statusFile), "empty": nil,
	} {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}

	for _, name := range []string{"report.zip", "empty", "new"} {
		if err := checkReplaceable(filepath.Join(dir, name)); err != nil {
			t.Error(err)
		}
	}
	for _, name := range []string{"orders.yaml", "link", "other.zip"} {
		cmd, file := newReport(&cluster{}), filepath.Join(dir, name)
		cmd.SetArgs([]string{"-f", file})
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		if err := cmd.Execute(); err == nil || !strings.Contains(err.Error(), file+" exists") {
			t.Errorf("%s: got %v, want a refusal", name, err)
		}
	}
}
