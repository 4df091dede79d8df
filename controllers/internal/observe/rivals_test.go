package observe

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// Voter 0 is outdated and runs on node n1. Node n2 is in the same zone, and n3 in another. Observer 1000 has no node.
func TestWhichMembersCouldTakeAVotersNode(t *testing.T) {
	const host, zone = corev1.LabelHostname, corev1.LabelTopologyZone
	const quorum = "labelSelector: {matchLabels: {kraft-operator.io/quorum: orders}}"
	const voters = "labelSelector: {matchLabels: {kraft-operator.io/pool: voters}}"
	apart := func(key, term string) string {
		return fmt.Sprintf("affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: %s, %s}]}}", key, term)
	}
	all := func(pod string) string { return "podTemplate: {spec: {" + pod + "}}" }
	required := all(apart(host, quorum))
	byZone := all(apart(zone, quorum))
	observers := func(pod string) string { return "observers: {" + all(pod) + "}" }
	tolerant := all(apart(host, quorum) + ", tolerations: [{key: dedicated, operator: Exists}]")

	volume := func(key, value string) *corev1.PersistentVolume {
		v := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: value}}
		v.Spec.NodeAffinity = &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
			MatchExpressions: []corev1.NodeSelectorRequirement{{Key: key, Operator: corev1.NodeSelectorOpIn, Values: []string{value}}},
		}}}}
		return v
	}
	network := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "network"}}

	for name, c := range map[string]struct {
		before, spec                string // before defaults to spec
		voterVolume, observerVolume string // the voter's defaults to one on n1
		tainted, neighborTainted    bool
		nodesHidden                 bool
		change                      func(*plan.Observation)
		rival, repelled             bool
	}{
		"required anti-affinity":         {spec: required, rival: true},
		"by zone":                        {spec: byZone, rival: true},
		"only the observer's":            {spec: observers(apart(host, voters)), rival: true},
		"only the voter's":               {spec: required + ", " + observers("priorityClassName: low"), rival: true},
		"the observer has no Pod yet":    {spec: required, change: func(o *plan.Observation) { o.Pods = o.Pods[:1] }, rival: true},
		"its volume is in that zone":     {spec: required, observerVolume: "a", rival: true},
		"admission adds the toleration":  {spec: required, tainted: true, rival: true},
		"it still has the dropped terms": {before: required, change: func(o *plan.Observation) { o.Pods[1].Revision = o.Pods[0].Revision }, rival: true},

		"a zonal volume":                      {spec: required, voterVolume: "a", rival: true},
		"a network volume":                    {spec: required, voterVolume: "network", rival: true},
		"a zonal volume, by zone":             {spec: byZone, voterVolume: "a", rival: true},
		"its disk is elsewhere in the zone":   {spec: byZone, voterVolume: "a", observerVolume: "n2", rival: true},
		"it selects another node of the zone": {spec: byZone + ", " + observers("nodeSelector: {pool: readers}"), voterVolume: "a", rival: true},
		"no Nodes are readable":               {spec: required, nodesHidden: true, rival: true},

		"only the old voter has the dropped terms": {before: required, repelled: true},

		"the default spreading":                     {},
		"the observer has a node":                   {spec: required, change: func(o *plan.Observation) { o.Pods[1].Node = "n2" }},
		"terms within each pool":                    {spec: all(apart(host, quorum+", matchLabelKeys: [kraft-operator.io/pool]"))},
		"terms for other quorums":                   {spec: all(apart(host, "labelSelector: {}, mismatchLabelKeys: [kraft-operator.io/quorum]"))},
		"terms for another program":                 {spec: all(apart(host, "labelSelector: {matchLabels: {app: kafka}}"))},
		"terms for another namespace":               {spec: all(apart(host, quorum+", namespaces: [other]"))},
		"a topology that n1 lacks":                  {spec: all(apart("rack", quorum))},
		"its disk is in another zone":               {spec: byZone, observerVolume: "n3"},
		"it selects another zone":                   {spec: byZone + ", " + observers("nodeSelector: {pool: far}")},
		"its node in the zone is tainted":           {spec: byZone + ", " + observers("nodeSelector: {pool: readers}"), neighborTainted: true},
		"no Nodes are readable, and no terms apply": {nodesHidden: true},
		"the observer's disk is on n2":              {spec: required, observerVolume: "n2"},
		"it selects other nodes":                    {spec: required + ", " + observers("nodeSelector: {pool: readers}")},
		"only voters tolerate a taint":              {spec: tolerant + ", " + observers("priorityClassName: low"), tainted: true},
		"it is larger than the node":                {spec: required + ", " + observers("containers: [{name: quorum, resources: {requests: {cpu: 64}}}]")},
		"its PVC is parked":                         {spec: required, change: func(o *plan.Observation) { o.Claims[1].Parked = true }},
	} {
		t.Run(name, func(t *testing.T) {
			s := &scope{}
			for i, spec := range []string{cmp.Or(c.before, c.spec), c.spec} {
				s.Quorum = &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "orders"}}
				if err := yaml.UnmarshalStrict([]byte("{"+spec+"}"), &s.Quorum.Spec); err != nil {
					t.Fatal(err)
				}
				stored, err := resources.Render(s.Quorum, "cluster", fmt.Sprint("quorum:", i))
				if err != nil {
					t.Fatal(err)
				}
				s.Revisions = append(s.Revisions, *resources.Revision(s.Quorum, stored, int64(i)))
			}

			s.Obs.Revision.Name = s.Revisions[1].Name
			s.Obs.Claims = []plan.Claim{
				{Name: "c0", VolumeName: cmp.Or(c.voterVolume, "n1")},
				{Name: "c1000", NodeID: 1000, VolumeName: c.observerVolume},
			}
			s.Obs.Pods = []plan.Pod{
				{Name: "orders-0", Claim: "c0", Revision: s.Revisions[0].Name, Node: "n1"},
				{Name: "orders-1000", NodeID: 1000, Claim: "c1000", Revision: s.Revisions[1].Name},
			}
			if c.change != nil {
				c.change(&s.Obs)
			}

			node := func(name, inZone, pool string, tainted bool) *corev1.Node {
				n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{host: name, zone: inZone, "pool": pool}}}
				n.Status.Allocatable = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("8")}
				if tainted {
					n.Spec.Taints = []corev1.Taint{{Key: "dedicated", Effect: corev1.TaintEffectNoSchedule}}
				}
				return n
			}
			reader := readerOf(node("n1", "a", "voters", c.tainted), node("n2", "a", "readers", c.neighborTainted), node("n3", "b", "far", false),
				volume(host, "n1"), volume(host, "n2"), volume(host, "n3"), volume(zone, "a"), network)
			if c.nodesHidden {
				reader = withoutNodes{reader}
			}
			(&Reader{Now: time.Now, APIReader: reader}).observePinnedNodes(t.Context(), s)

			rival := slices.Equal(s.Obs.Claims[0].Rivals, []int32{1000})
			repelled := slices.ContainsFunc(s.Obs.Pods, func(p plan.Pod) bool { return p.RepelledByOutdated })
			if rival != c.rival || repelled != c.repelled {
				t.Errorf("the observer is a rival: %t, want %t; it is only repelled: %t, want %t", rival, c.rival, repelled, c.repelled)
			}
		})
	}
}

// withoutNodes may not list Nodes.
type withoutNodes struct{ client.Reader }

func (r withoutNodes) List(ctx context.Context, list client.ObjectList, options ...client.ListOption) error {
	if _, isNodes := list.(*corev1.NodeList); isNodes {
		return apierrors.NewForbidden(corev1.Resource("nodes"), "", nil)
	}
	return r.Reader.List(ctx, list, options...)
}
