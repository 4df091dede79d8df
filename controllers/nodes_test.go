package controllers

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/kube"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

func TestANewPodTemplateExcludesANode(t *testing.T) {
	render := func(spec string) (*v1alpha1.MetadataQuorum, *resources.Stored) {
		mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "orders"}}
		mq.Spec.PodTemplate = &runtime.RawExtension{Raw: fmt.Appendf(nil, `{"spec":{%s}}`, spec)}
		stored, err := resources.Render(mq, "cluster", "quorum:1")
		if err != nil {
			t.Fatal(err)
		}
		return mq, stored
	}
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1", Labels: map[string]string{"pool": "old"}}}
	node.Spec.Taints = []corev1.Taint{{Key: "dedicated", Effect: corev1.TaintEffectNoSchedule}}
	const tolerated = `"tolerations":[{"key":"dedicated","operator":"Exists"}]`
	const notOld = `"affinity":{"nodeAffinity":{"requiredDuringSchedulingIgnoredDuringExecution":
		{"nodeSelectorTerms":[{"matchExpressions":[{"key":"pool","operator":"NotIn","values":["old"]}]}]}}}`
	for name, c := range map[string]struct {
		before, after string
		want          bool
	}{
		"another pool":                    {after: `"nodeSelector":{"pool":"new"}`, want: true},
		"its own pool":                    {after: `"nodeSelector":{"pool":"old"}`},
		"required affinity":               {after: notOld, want: true},
		"a removed toleration":            {before: tolerated, want: true},
		"a kept toleration":               {before: tolerated, after: tolerated + `,"priorityClassName":"high"`},
		"a toleration that a plugin adds": {after: `"priorityClassName":"high"`},
	} {
		mq, before := render(c.before)
		s := &scope{mq: mq}
		s.revisions = append(s.revisions, *resources.Revision(mq, before, 1))
		s.obs.Revision.Name = "next"
		_, s.unstored = render(c.after)
		if got := s.excludes(plan.Pod{Revision: s.revisions[0].Name}, node); got != c.want {
			t.Errorf("%s: the node is excluded: %t, want %t", name, got, c.want)
		}
	}
}

func TestWhichTaintsHoldAMember(t *testing.T) {
	const pressure = corev1.TaintNodeDiskPressure
	const tolerated = `"tolerations":[{"key":"batch","operator":"Exists"}]`
	batch := []corev1.Toleration{{Key: "batch", Operator: corev1.TolerationOpExists}}
	for name, c := range map[string]struct {
		taints        []string
		before, after string
		running       []corev1.Toleration
		want          string
		passes        bool
	}{
		"no Pod tolerates it":            {taints: []string{"batch"}, want: "batch:NoSchedule"},
		"the new revision does":          {taints: []string{"batch"}, after: tolerated},
		"admission adds the toleration":  {taints: []string{"batch"}, running: batch},
		"only the old revision had it":   {taints: []string{"batch"}, before: tolerated, running: batch, want: "batch:NoSchedule"},
		"disk pressure":                  {taints: []string{pressure}, want: pressure + ":NoSchedule", passes: true},
		"a lasting taint is named first": {taints: []string{pressure, "batch"}, want: "batch:NoSchedule"},
		"the taint of a cordon":          {taints: []string{corev1.TaintNodeUnschedulable}},
	} {
		mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "orders"}}
		render := func(spec string) *resources.Stored {
			mq.Spec.PodTemplate = &runtime.RawExtension{Raw: fmt.Appendf(nil, `{"spec":{%s}}`, spec)}
			stored, err := resources.Render(mq, "cluster", "quorum:1")
			if err != nil {
				t.Fatal(err)
			}
			return stored
		}
		pod := kube.PodRef(mq, "orders-0")
		pod.Spec.Tolerations = c.running
		s := &scope{mq: mq}
		s.revisions = append(s.revisions, *resources.Revision(mq, render(c.before), 1))
		s.obs.Revision.Name, s.unstored = "next", render(c.after)
		node := &corev1.Node{}
		for _, key := range c.taints {
			node.Spec.Taints = append(node.Spec.Taints, corev1.Taint{Key: key, Effect: corev1.TaintEffectNoSchedule})
		}
		var got plan.PinnedNode
		r := &MetadataQuorumReconciler{APIReader: readerOf(pod)}
		r.observeTaint(t.Context(), s, plan.Pod{Name: pod.Name, Revision: s.revisions[0].Name}, node, &got)
		if want := (plan.PinnedNode{Taint: c.want, TaintPasses: c.passes}); got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestTheStatusKeepsTheRevisionOfALostPod(t *testing.T) {
	last := reconciled(v1alpha1.MetadataQuorumStatus{}, noTrouble)
	for range 2 {
		last = reconciled(last, func(s *scope, responses []*status.Member) { s.obs.Pods, responses[2] = s.obs.Pods[:2], nil })
	}
	if m := last.Members[2]; m.Pod != "" || m.Revision != "r" {
		t.Errorf("the member has Pod %q and revision %q, want no Pod and revision r", m.Pod, m.Revision)
	}
}

func TestTheNodeOfAMemberWithoutPodIsReadOnlyForANewPlacement(t *testing.T) {
	mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "orders"}}
	render := func(image, pool string) *resources.Stored {
		mq.Spec.PodTemplate = &runtime.RawExtension{Raw: fmt.Appendf(nil, `{"spec":{"nodeSelector":{"pool":%q}}}`, pool)}
		stored, err := resources.Render(mq, "cluster", image)
		if err != nil {
			t.Fatal(err)
		}
		return stored
	}
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1", Labels: map[string]string{"pool": "old", corev1.LabelHostname: "n1"}}}
	volume := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "v"}}
	volume.Spec.NodeAffinity = &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
		MatchExpressions: []corev1.NodeSelectorRequirement{{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{"n1"}}},
	}}}}
	for pool, c := range map[string]struct {
		reader client.Reader // nil fails the test if it is used
		want   plan.PinnedNode
	}{
		"new": {reader: readerOf(node, volume), want: plan.PinnedNode{Name: "n1", Excluded: true}},
		"old": {},
	} {
		s := &scope{mq: mq}
		s.revisions = append(s.revisions, *resources.Revision(mq, render("quorum:1", "old"), 1))
		s.obs.Memory.PodRevisions = map[string]string{"c0": s.revisions[0].Name}
		s.obs.Revision.Name, s.unstored = "next", render("quorum:2", pool)
		s.obs.Claims = []plan.Claim{{Name: "c0", VolumeName: "v"}}
		(&MetadataQuorumReconciler{APIReader: c.reader}).observePinnedNodes(t.Context(), s)
		if got := s.obs.Claims[0].PinnedTo; got != c.want {
			t.Errorf("with the pool %q the disk is pinned to %+v, want %+v", pool, got, c.want)
		}
	}
}

// crowdedScope returns a healthy quorum with voter 0 on node a, and voters 1 and 2 on node b.
func crowdedScope(t *testing.T) *scope {
	t.Helper()
	s := &scope{mq: &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "orders"}}}
	var err error
	if s.unstored, err = resources.Render(s.mq, "cluster", "quorum:1"); err != nil {
		t.Fatal(err)
	}
	s.obs = plan.Observation{
		Want: wantOf(s.mq, "quorum:1"), Identity: &plan.Identity{Sealed: true, Baseline: &plan.Baseline{Spec: 3, Set: 3}},
		View: &plan.View{ConfirmedBy: 3, Committed: true, Uptime: map[int32]time.Duration{}},
	}
	for i, node := range []string{"a", "b", "b"} {
		id := int32(i)
		name := plan.PodName("orders", id)
		s.obs.Claims = append(s.obs.Claims, plan.Claim{Name: name, NodeID: id, VolumeName: name, Provisioned: true})
		s.obs.Pods = append(s.obs.Pods, plan.Pod{Name: name, NodeID: id, Claim: name, Node: node, Running: true})
		s.obs.View.Voters = append(s.obs.View.Voters, plan.Progress{NodeID: id, CaughtUpAge: new(time.Duration(0))})
		s.obs.View.Uptime[id] = time.Hour
	}
	return s
}

func TestAvoidableCrowdingIsAnnouncedOnce(t *testing.T) {
	onNodeB := &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
		MatchExpressions: []corev1.NodeSelectorRequirement{{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{"b"}}},
	}}}}
	for name, c := range map[string]struct {
		third    corev1.NodeSpec
		affinity *corev1.VolumeNodeAffinity
		want     string
	}{
		"network volumes":      {want: "kubectl delete pod -n shop orders-2"},
		"local volumes":        {affinity: onNodeB, want: "kubectl delete pvc -n shop orders-2"},
		"a cordoned node":      {third: corev1.NodeSpec{Unschedulable: true}},
		"a control plane node": {third: corev1.NodeSpec{Taints: []corev1.Taint{{Key: "control-plane", Effect: corev1.TaintEffectNoSchedule}}}},
	} {
		s := crowdedScope(t)
		objects := []client.Object{&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "c"}, Spec: c.third}}
		for _, claim := range s.obs.Claims {
			objects = append(objects, &corev1.PersistentVolume{
				ObjectMeta: metav1.ObjectMeta{Name: claim.VolumeName}, Spec: corev1.PersistentVolumeSpec{NodeAffinity: c.affinity},
			})
		}
		recorder := events.NewFakeRecorder(2)
		r := &MetadataQuorumReconciler{APIReader: readerOf(objects...), Recorder: recorder}
		if err := r.observeFreeNodes(t.Context(), s); err != nil {
			t.Fatal(err)
		}
		var before, after v1alpha1.MetadataQuorumStatus
		setConditions(&after, s, plan.Finding{})
		r.announceCrowding(s, &before, &after)
		r.announceCrowding(s, &after, &after)
		close(recorder.Events)
		first, second := <-recorder.Events, <-recorder.Events
		warns := strings.HasPrefix(first, "Warning NodeHoldsMajority")
		if warns != (c.want != "") || !strings.Contains(first, c.want) || second != "" {
			t.Errorf("%s: the events are %q and %q, want at most one, with %q", name, first, second, c.want)
		}
	}
}

type countedLists struct {
	client.Reader
	lists int
}

func (c *countedLists) List(ctx context.Context, list client.ObjectList, opts ...client.ListOption) error {
	c.lists++
	return c.Reader.List(ctx, list, opts...)
}

func TestNodesAreListedRarelyInALargeCluster(t *testing.T) {
	for size, want := range map[int]int{3: 10, 450: 2} {
		nodes := []client.Object{&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cordoned"}, Spec: corev1.NodeSpec{Unschedulable: true}}}
		for i := range size {
			nodes = append(nodes, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("n", i)}})
		}
		from := &countedLists{Reader: readerOf(nodes...)}
		var cache nodeList
		for second := range int64(600) {
			if got := cache.list(t.Context(), from, time.Unix(second, 0)); len(got) != size {
				t.Fatalf("got %d nodes, want %d", len(got), size)
			}
		}
		if from.lists != want {
			t.Errorf("%d nodes were listed %d times in ten minutes, want %d", size, from.lists, want)
		}
	}
}
