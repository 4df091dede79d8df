package resources

import (
	"cmp"
	"slices"

	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
)

// Route holds the fields of a TCPRoute or TLSRoute that the operator reads.
type Route struct {
	metav1.ObjectMeta `json:"metadata"`

	Spec struct {
		ParentRefs []parentRef `json:"parentRefs"`
		Hostnames  []string    `json:"hostnames"`
	} `json:"spec"`
	Status struct {
		Parents []struct {
			ParentRef  parentRef          `json:"parentRef"`
			Conditions []metav1.Condition `json:"conditions"`
		} `json:"parents"`
	} `json:"status"`
}

type parentRef struct {
	Kind        string `json:"kind"`
	Namespace   string `json:"namespace"`
	Name        string `json:"name"`
	SectionName string `json:"sectionName"`
	Port        int32  `json:"port"`
}

// ReadRoute converts a route. Fields with an unexpected type are left empty.
func ReadRoute(u *unstructured.Unstructured) *Route {
	r := &Route{}
	_ = runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, r) // the CRD's schema guarantees the types
	return r
}

// Accepted returns the Accepted condition that the Gateway has reported for the current generation of
// route r, or nil if there is none. It considers only the listener that the operator's route "ours"
// attaches to, and prefers a condition that is true.
func (r *Route) Accepted(ours *Route) (accepted *metav1.Condition) {
	for _, parent := range r.Status.Parents {
		switch c := apimeta.FindStatusCondition(parent.Conditions, "Accepted"); {
		case !r.selectsListenerOf(parent.ParentRef, ours):
		case c == nil, c.ObservedGeneration != 0 && c.ObservedGeneration < r.Generation:
		case c.Status == metav1.ConditionTrue:
			return c
		default:
			accepted = c
		}
	}
	return accepted
}

// ConflictingRoute returns an existing route that uses the same Gateway listener as the desired route
// "want", or nil if there is none. A Gateway accepts all such routes, but sends every connection to
// the oldest.
//
// If the live version of the desired route already uses that listener, only older routes conflict.
// Otherwise younger ones do too, because moving an old route to their listener would take over their
// clients.
func ConflictingRoute(want *Route, all []*Route) *Route {
	isLive := func(r *Route) bool { return r.Namespace == want.Namespace && r.Name == want.Name }
	var rivals []*Route
	for _, r := range all {
		if !r.usesListenerOf(want) {
			continue
		}
		if c := r.Accepted(want); isLive(r) || c == nil || c.Status != metav1.ConditionFalse {
			rivals = append(rivals, r)
		}
	}
	if len(rivals) == 0 {
		return nil
	}
	oldest := slices.MinFunc(rivals, func(a, b *Route) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Namespace+"/"+a.Name, b.Namespace+"/"+b.Name))
	})
	if isLive(oldest) {
		return nil
	}
	return oldest
}

// usesListenerOf reports whether route r attaches to the same Gateway port as the operator's route
// "ours" and, for a TLSRoute, has the same host name. It misses a route that names the listener only
// by sectionName, since the operator does not read Gateways.
func (r *Route) usesListenerOf(ours *Route) bool {
	if len(ours.Spec.Hostnames) > 0 && !slices.Contains(r.Spec.Hostnames, ours.Spec.Hostnames[0]) {
		return false
	}
	return slices.ContainsFunc(r.Spec.ParentRefs, func(p parentRef) bool { return r.selectsListenerOf(p, ours) })
}

// selectsListenerOf reports whether p, a parent reference of route r, selects the Gateway port that
// the operator's route "ours" attaches to.
func (r *Route) selectsListenerOf(p parentRef, ours *Route) bool {
	gateway := ours.Spec.ParentRefs[0]
	return cmp.Or(p.Kind, "Gateway") == "Gateway" && p.Name == gateway.Name &&
		cmp.Or(p.Namespace, r.Namespace) == cmp.Or(gateway.Namespace, ours.Namespace) &&
		(p.Port == gateway.Port || p.Port == 0 && p.SectionName == "")
}
