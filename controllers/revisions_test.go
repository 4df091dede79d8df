package controllers

import (
	"os"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

func TestOnlyAQuorumRestoredFromAnotherNamespaceIsACopy(t *testing.T) {
	type revisions = []appsv1.ControllerRevision
	mq := quorumIn("shop")
	owned := func(rev appsv1.ControllerRevision) appsv1.ControllerRevision {
		rev.OwnerReferences = []metav1.OwnerReference{resources.Owner(mq)}
		return rev
	}

	for release, render := range map[string]func(*testing.T, string) appsv1.ControllerRevision{
		"0.1.0": releasedRevision, "this release": currentRevision,
	} {
		orphan := func(namespace string) appsv1.ControllerRevision {
			rev := render(t, namespace)
			rev.ObjectMeta = metav1.ObjectMeta{Name: "orders-" + namespace}
			return rev
		}
		here, there, unreadable := orphan("shop"), orphan("shop-2"), orphan("shop-2")
		unreadable.Data.Raw = []byte("{}")

		for name, c := range map[string]struct {
			revisions revisions
			want      string
		}{
			"restored from another namespace":        {revisions: revisions{there}, want: "shop-2"},
			"new":                                    {},
			"running":                                {revisions: revisions{owned(here)}},
			"orphaned, or restored in its namespace": {revisions: revisions{here}},
			"running beside a restored revision":     {revisions: revisions{owned(here), there}},
			"moved under an earlier release":         {revisions: revisions{owned(there)}},
			"moved, updated and then orphaned":       {revisions: revisions{there, here}},
			"with an unreadable revision":            {revisions: revisions{unreadable}},
		} {
			s := &scope{mq: mq, revisions: c.revisions}
			if got := s.copiedFrom(); got != c.want {
				t.Errorf("a quorum of %s, %s: copied from %q, want %q", release, name, got, c.want)
			}
		}
	}
}

func quorumIn(namespace string) *v1alpha1.MetadataQuorum {
	return &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "orders", UID: "u"}}
}

func currentRevision(t *testing.T, namespace string) appsv1.ControllerRevision {
	t.Helper()
	mq := quorumIn(namespace)
	stored, err := resources.Render(mq, "u_4hNjSXTWOX66rdCsh2pw", "image")
	if err != nil {
		t.Fatal(err)
	}
	return *resources.Revision(mq, stored, 1)
}

// releasedRevision returns a revision that the operator of release 0.1.0 wrote.
func releasedRevision(t *testing.T, namespace string) (rev appsv1.ControllerRevision) {
	t.Helper()
	file, err := os.ReadFile("envtest/testdata/released.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for doc := range strings.SplitSeq(strings.ReplaceAll(string(file), "NAMESPACE", namespace), "---\n") {
		if yaml.Unmarshal([]byte(doc), &rev) == nil && rev.Kind == "ControllerRevision" {
			return rev
		}
	}
	t.Fatal("released.yaml has no ControllerRevision")
	return rev
}
