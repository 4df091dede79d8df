package observe

import (
	"context"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

func excludesNone(*corev1.Node, *plan.PinnedNode) {}

func TestOnlyTheVolumeOfADeletedNodeIsGone(t *testing.T) {
	volume := func(key, value string) *corev1.PersistentVolume {
		v := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: value}}
		v.Spec.NodeAffinity = &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
			MatchExpressions: []corev1.NodeSelectorRequirement{{Key: key, Operator: corev1.NodeSelectorOpIn, Values: []string{value}}},
		}}}}
		return v
	}
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1", Labels: map[string]string{corev1.LabelHostname: "drained"}}, Spec: corev1.NodeSpec{Unschedulable: true}}
	off := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n2", Labels: map[string]string{corev1.LabelHostname: "off"}}}
	off.Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeOutOfService, Value: "nodeshutdown", Effect: corev1.TaintEffectNoExecute}}
	r := &Reader{Now: time.Now, APIReader: readerOf(node, off, volume(corev1.LabelHostname, "off"),
		volume(corev1.LabelHostname, "drained"), volume(corev1.LabelHostname, "deleted"), volume(corev1.LabelTopologyZone, "empty-zone"))}
	for name, want := range map[string]plan.PinnedNode{
		"drained":    {Name: "n1", Cordoned: true},
		"deleted":    {Name: "deleted", Gone: true},
		"off":        {Name: "n2", OutOfService: true},
		"empty-zone": {},
		"unreadable": {},
	} {
		if got := r.pinnedTo(t.Context(), name, excludesNone); got != want {
			t.Errorf("volume %s is pinned to %+v, want %+v", name, got, want)
		}
	}
}

func TestOnlyAReadThatMaySucceedLaterLeavesTheNodeUnknown(t *testing.T) {
	for failure, unknown := range map[error]bool{
		apierrors.NewTooManyRequests("busy", 1):                                true,
		context.DeadlineExceeded:                                               true,
		apierrors.NewForbidden(corev1.Resource("persistentvolumes"), "v", nil): false,
	} {
		fail := func(context.Context, client.WithWatch, client.ObjectKey, client.Object, ...client.GetOption) error {
			return failure
		}
		r := &Reader{Now: time.Now, APIReader: fake.NewClientBuilder().WithInterceptorFuncs(interceptor.Funcs{Get: fail}).Build()}
		if got := r.pinnedTo(t.Context(), "v", excludesNone); got != (plan.PinnedNode{Unknown: unknown}) {
			t.Errorf("after %v the volume is pinned to %+v, want Unknown: %t", failure, got, unknown)
		}
	}
}

// Any other result would start the wait for a deleted Node again.
func TestAFailedSearchByNameLeavesTheNodeUnknown(t *testing.T) {
	onHost := corev1.NodeSelectorRequirement{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{"deleted"}}
	volume := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "v"}, Spec: corev1.PersistentVolumeSpec{
		NodeAffinity: &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{
			NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: []corev1.NodeSelectorRequirement{onHost}}},
		}},
	}}
	failByName := func(_ context.Context, _ client.WithWatch, _ client.ObjectList, options ...client.ListOption) error {
		if _, byName := options[0].(client.MatchingFields); byName {
			return context.DeadlineExceeded
		}
		return nil
	}
	r := &Reader{Now: time.Now, APIReader: fake.NewClientBuilder().WithObjects(volume).WithInterceptorFuncs(interceptor.Funcs{List: failByName}).Build()}
	if got := r.pinnedTo(t.Context(), "v", excludesNone); got != (plan.PinnedNode{Unknown: true}) {
		t.Errorf("the volume is pinned to %+v, want an unknown node", got)
	}
}

func TestALocalDriverNamesItsNodeByAKeyOfItsOwn(t *testing.T) {
	type term = []corev1.NodeSelectorRequirement
	in := func(key string, values ...string) corev1.NodeSelectorRequirement {
		return corev1.NodeSelectorRequirement{Key: key, Operator: corev1.NodeSelectorOpIn, Values: values}
	}
	const topolvm = "topology.topolvm.io/node"
	csi := corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{}}
	local := corev1.PersistentVolumeSource{Local: &corev1.LocalVolumeSource{}}
	gone := plan.PinnedNode{Name: "deleted", Gone: true}
	for _, row := range []struct {
		name   string
		source corev1.PersistentVolumeSource
		where  term
		want   plan.PinnedNode
	}{
		{"TopoLVM", csi, term{in(topolvm, "deleted")}, gone},
		{"LVMS", csi, term{in("topology.lvms.io/node", "deleted")}, gone},
		{"OpenEBS by name", csi, term{in("openebs.io/nodename", "deleted")}, gone},
		{"OpenEBS by id", csi, term{in("openebs.io/nodeid", "deleted")}, gone},
		{"DirectPV", csi, term{in("directpv.min.io/rack", "r"), in("directpv.min.io/node", "deleted"), in("directpv.min.io/zone", "z")}, gone},
		{"a host before a zone", csi, term{in(corev1.LabelHostname, "deleted"), in(corev1.LabelTopologyZone, "z")}, gone},
		{"a cordoned node", csi, term{in(topolvm, "drained")}, plan.PinnedNode{Name: "drained", Cordoned: true}},
		{"a node that the driver has not labelled yet", csi, term{in(topolvm, "new")}, plan.PinnedNode{}},
		{"two nodes", csi, term{in(topolvm, "deleted", "other")}, plan.PinnedNode{}},
		{"a pool of nodes", csi, term{in("example.com/nodepool", "deleted")}, plan.PinnedNode{}},
		{"a driver's zone", csi, term{in("directpv.min.io/zone", "z")}, plan.PinnedNode{}},
		{"a local volume with any key", local, term{in("disk", "deleted"), in(corev1.LabelTopologyZone, "z")}, gone},
		{"a local volume with a zone alone", local, term{in(corev1.LabelTopologyZone, "z")}, plan.PinnedNode{}},
	} {
		volume := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "v"}, Spec: corev1.PersistentVolumeSpec{
			PersistentVolumeSource: row.source,
			NodeAffinity:           &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: row.where}}}},
		}}
		r := &Reader{Now: time.Now, APIReader: readerOf(volume,
			&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "drained", Labels: map[string]string{topolvm: "drained"}}, Spec: corev1.NodeSpec{Unschedulable: true}},
			&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "new"}})}
		if got := r.pinnedTo(t.Context(), "v", excludesNone); got != row.want {
			t.Errorf("%s: the volume is pinned to %+v, want %+v", row.name, got, row.want)
		}
	}
}

func TestAVolumeThatOtherNodesCanMountIsNotGone(t *testing.T) {
	host := func(operator corev1.NodeSelectorOperator, name string) corev1.NodeSelectorTerm {
		return corev1.NodeSelectorTerm{MatchExpressions: []corev1.NodeSelectorRequirement{
			{Key: corev1.LabelHostname, Operator: operator, Values: []string{name}},
		}}
	}
	for name, terms := range map[string][]corev1.NodeSelectorTerm{
		"either of two nodes": {host(corev1.NodeSelectorOpIn, "deleted"), host(corev1.NodeSelectorOpIn, "other")},
		"all nodes but one":   {host(corev1.NodeSelectorOpNotIn, "deleted")},
	} {
		volume := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "v"}}
		volume.Spec.NodeAffinity = &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: terms}}
		r := &Reader{Now: time.Now, APIReader: readerOf(volume)}
		if got := r.pinnedTo(t.Context(), "v", excludesNone); got != (plan.PinnedNode{}) {
			t.Errorf("a volume for %s is pinned to %+v, want no node", name, got)
		}
	}
}
