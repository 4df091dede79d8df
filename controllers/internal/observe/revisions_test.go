package observe

import (
	"fmt"
	"os"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/yaml"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/kube"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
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
			s := &scope{Snapshot: Snapshot{Quorum: mq, Revisions: c.revisions}}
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
	file, err := os.ReadFile("../../envtest/testdata/released.yaml")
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

// Revisions b and c schedule observers on other nodes than a does. Voters that run b say nothing about
// those nodes.
func TestPlacedAlike(t *testing.T) {
	s := &scope{Snapshot: Snapshot{Quorum: &v1alpha1.MetadataQuorum{}}}
	for name, nodes := range map[string]string{"a": "small", "b": "large", "c": "large"} {
		rev := appsv1.ControllerRevision{Data: runtime.RawExtension{Raw: []byte(`{"image":"` + name + `","properties":"p","observer":{"spec":{"nodeSelector":{"size":"` + nodes + `"}}}}`)}}
		rev.Name = name
		s.Revisions = append(s.Revisions, rev)
	}
	s.Obs.Revision.Name = "c"
	for observerRuns, want := range map[string]bool{"a": false, "b": true, "c": true, "": false} {
		s.Obs.Pods = []plan.Pod{{NodeID: 0, Revision: "b", Node: "n0"}, {NodeID: 1000, Revision: observerRuns}}
		if observerRuns != "" {
			s.Obs.Pods[1].Node = "n1"
		}
		if got := s.placedAlike(v1alpha1.PoolObservers); got != want || !s.placedAlike(v1alpha1.PoolVoters) {
			t.Errorf("an observer runs %q: observers are placed alike: %t, want %t; voters always are", observerRuns, got, want)
		}
	}
}

func TestASingleVoterStaysPlacedAlikeWhileItsPodIsReplaced(t *testing.T) {
	s := &scope{Snapshot: Snapshot{Quorum: &v1alpha1.MetadataQuorum{}}}
	for name, size := range map[string]string{"moved": "small", "alike": "large", "wanted": "large"} {
		content := fmt.Appendf(nil, `{"image":%q,"properties":"p","voter":{"spec":{"nodeSelector":{"size":%q}}}}`, name, size)
		s.Revisions = append(s.Revisions, appsv1.ControllerRevision{
			ObjectMeta: metav1.ObjectMeta{Name: name}, Data: runtime.RawExtension{Raw: content},
		})
	}
	s.Obs.Revision.Name = "wanted"
	s.Obs.Claims = []plan.Claim{{Name: "c0"}}
	s.Obs.Memory.Voters = []int32{0}

	for last, want := range map[string]bool{"moved": false, "alike": true} {
		s.Obs.Memory.PodRevisions = map[string]string{"c0": last}
		for _, pods := range [][]plan.Pod{{{Revision: last, Node: "n0"}}, nil} {
			s.Obs.Pods = pods
			comparePlacement(t.Context(), s)
			if got := s.Obs.Revision.VotersPlacedAlike; got != want {
				t.Errorf("with %d Pods of revision %s: got %t, want %t", len(pods), last, got, want)
			}
		}
	}
}

func TestLargeRevisionIsReadWhenNeeded(t *testing.T) {
	mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "a", Name: "q"}}
	mq.Spec.PodTemplate = &runtime.RawExtension{Raw: fmt.Appendf(nil, `{"metadata":{"annotations":{"a":%q}}}`, strings.Repeat("x", 60_000))}
	const cluster = "5L6g3nShT-eMCtK--X86sw"
	rendered, err := resources.Render(mq, cluster, "image")
	if err != nil {
		t.Fatal(err)
	}
	rev := resources.Revision(mq, rendered, 1)
	api, reads := fake.NewClientBuilder().WithObjects(rev.DeepCopy()).Build(), 0
	s := &scope{Snapshot: Snapshot{Quorum: mq, Revisions: []appsv1.ControllerRevision{*kube.SlimForCache(rev.DeepCopy()).(*appsv1.ControllerRevision)}}}
	s.load = func(rev *appsv1.ControllerRevision) error {
		reads++
		return kube.LoadRevision(t.Context(), api, rev)
	}
	for range 2 {
		if got := s.stored(rev.Name); got == nil || got.Voter.Annotations["a"] != rendered.Voter.Annotations["a"] || reads != 1 {
			t.Fatalf("the content is missing, or took %d requests: %v", reads, s.loadErr)
		}
	}
	config := kube.SlimForCache(resources.Config(mq, rev.Name, rendered))
	if !resources.Configures(config, cluster) || resources.Configures(config, "other") {
		t.Errorf("the cached ConfigMap does not tell its cluster: %v", config)
	}
}
