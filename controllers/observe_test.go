package controllers

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

// Revisions b and c schedule observers on other nodes than a does. Voters that run b say nothing about
// those nodes.
func TestPlacedAlike(t *testing.T) {
	s := &scope{mq: &v1alpha1.MetadataQuorum{}}
	for name, nodes := range map[string]string{"a": "small", "b": "large", "c": "large"} {
		rev := appsv1.ControllerRevision{Data: runtime.RawExtension{Raw: []byte(`{"image":"` + name + `","properties":"p","observer":{"spec":{"nodeSelector":{"size":"` + nodes + `"}}}}`)}}
		rev.Name = name
		s.revisions = append(s.revisions, rev)
	}
	s.obs.Revision.Name = "c"
	for observerRuns, want := range map[string]bool{"a": false, "b": true, "c": true, "": false} {
		s.obs.Pods = []plan.Pod{{NodeID: 0, Revision: "b", Node: "n0"}, {NodeID: 1000, Revision: observerRuns}}
		if observerRuns != "" {
			s.obs.Pods[1].Node = "n1"
		}
		if got := s.placedAlike(v1alpha1.PoolObservers); got != want || !s.placedAlike(v1alpha1.PoolVoters) {
			t.Errorf("an observer runs %q: observers are placed alike: %t, want %t; voters always are", observerRuns, got, want)
		}
	}
}

func TestAnApplicationsPodWithTheQuorumsLabelIsIgnored(t *testing.T) {
	api := readerOf(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{
		Namespace: "ns", Name: "app", Labels: map[string]string{v1alpha1.LabelQuorum: "q"},
	}})
	s := &scope{mq: appending(passTime, 1).mq, from: api}
	r := &MetadataQuorumReconciler{APIReader: api}

	if err := r.observePods(t.Context(), s); err != nil || len(s.obs.Pods)+len(s.obs.Conflicts) > 0 {
		t.Errorf("got the members %v, the conflicts %v and the error %v, want none", s.obs.Pods, s.obs.Conflicts, err)
	}
}
