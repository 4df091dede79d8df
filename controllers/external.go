package controllers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/csaupgrade"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

// +kubebuilder:rbac:groups=gateway.networking.k8s.io,resources=tcproutes;tlsroutes,verbs=get;list;watch;create;patch;delete

// outside is the state of one reconcile that concerns external access.
type outside struct {
	live, wanted map[objectName]client.Object
	routeVersion string // the served API version of the desired routes; "" if none are needed or the kind is unavailable
	status       *v1alpha1.ExternalStatus
}

type objectName struct {
	kind plan.Kind
	name string
}

// observeExternal compares the Services and routes with spec.external, and reads the external
// addresses from them.
func (r *MetadataQuorumReconciler) observeExternal(ctx context.Context, s *scope) error {
	if s.mq.Spec.External == nil && s.mq.Status.External == nil {
		return nil
	}
	s.outside = outside{live: map[objectName]client.Object{}, wanted: map[objectName]client.Object{}}
	var services corev1.ServiceList
	if err := s.from.List(ctx, &services, s.labelled()...); err != nil {
		return fmt.Errorf("list Services: %w", err)
	}
	for i := range services.Items {
		s.foundExternal(plan.KindService, &services.Items[i])
	}
	for _, kind := range []string{resources.TCPRoute, resources.TLSRoute} {
		r.observeRoutes(ctx, s, kind)
	}
	if s.mq.Spec.External != nil {
		s.wantEndpoints()
	}
	for key, obj := range s.outside.live {
		if s.outside.wanted[key] == nil && obj.GetDeletionTimestamp() == nil {
			s.obs.External.Surplus = append(s.obs.External.Surplus, plan.Shared{Kind: key.kind, Name: key.name, UID: obj.GetUID()})
		}
	}
	slices.SortFunc(s.obs.External.Surplus, func(a, b plan.Shared) int { return strings.Compare(string(a.Kind)+a.Name, string(b.Kind)+b.Name) })
	if s.outside.status == nil && len(s.obs.External.Surplus) > 0 {
		s.outside.status = &v1alpha1.ExternalStatus{} // makes the next reconcile check again
	}
	return nil
}

func (s *scope) foundExternal(kind plan.Kind, obj client.Object) {
	if resources.IsExternal(obj) && ownership(s.mq, obj) == ours {
		s.outside.live[objectName{kind, obj.GetName()}] = obj
	}
}

// observeRoutes lists the quorum's routes of one kind. Routes of a kind that the spec does not need
// are leftovers of an earlier spec, so a cached reconcile skips them. An error here does not block
// other repairs.
func (r *MetadataQuorumReconciler) observeRoutes(ctx context.Context, s *scope, kind string) {
	wanted := kind == resources.RouteKind(s.mq.Spec.External)
	if !wanted && s.cached {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, plan.MaxViewAge)
	defer cancel()
	var routes unstructured.UnstructuredList
	mapping, err := r.RESTMapper().RESTMapping(schema.GroupKind{Group: resources.GatewayGroup, Kind: kind})
	if err == nil {
		routes.SetGroupVersionKind(mapping.GroupVersionKind)
		err = r.listRoutes(ctx, s, &routes)
	}
	switch {
	case !wanted:
	case meta.IsNoMatchError(err), apierrors.IsNotFound(err):
		s.externalPending(time.Time{}, "the cluster does not know the kind %s: install it with the Gateway API, or choose another external.type", kind)
	case err != nil:
		s.externalPending(s.awaitedSince(s.mq), "the operator cannot list %ss: %v", kind, err)
	default:
		s.outside.routeVersion = mapping.GroupVersionKind.Version
	}
	for i := range routes.Items {
		s.foundExternal(plan.Kind(kind), &routes.Items[i])
	}
}

// listRoutes starts watching a kind when a cached reconcile first needs it, because most clusters have
// no Gateway API. It reads from the API server until the cache has synced. It stops the watch if the
// API server rejects the request, for example after the CRD was removed.
func (r *MetadataQuorumReconciler) listRoutes(ctx context.Context, s *scope, routes *unstructured.UnstructuredList) error {
	kind, from := &unstructured.Unstructured{}, r.APIReader
	kind.SetGroupVersionKind(routes.GroupVersionKind())
	if s.cached && r.cache != nil {
		if watch, err := r.cache.GetInformer(ctx, kind, cache.BlockUntilSynced(false)); err == nil && watch.HasSynced() {
			from = r.cache
		}
	}
	err := from.List(ctx, routes, client.InNamespace(s.mq.Namespace), client.MatchingLabels{v1alpha1.LabelQuorum: s.mq.Name})
	if r.cache != nil && (apierrors.IsNotFound(err) || apierrors.IsForbidden(err)) {
		return errors.Join(err, r.cache.RemoveInformer(ctx, kind))
	}
	return err
}

// wantEndpoints computes the bootstrap endpoint, the endpoint of each member, and their addresses.
func (s *scope) wantEndpoints() {
	s.obs.External.Wanted = true
	status := &v1alpha1.ExternalStatus{Members: map[string]string{}}
	first := resources.ExternalEndpoint{Quorum: s.mq, NodeID: resources.AnyMember}
	firstService, _ := s.wantEndpoint(first)
	bootstrap := map[string]bool{first.Address(firstService, nil): true}
	for _, m := range plan.Members(s.obs) {
		var node []string
		if m.Pod != nil {
			node = m.Pod.NodeIPs
		}
		if m.Voter {
			bootstrap[first.Address(firstService, node)] = true // a node port is open on every node
		}
		id, entrance := strconv.Itoa(int(m.NodeID)), resources.ExternalEndpoint{Quorum: s.mq, NodeID: m.NodeID}
		service, routed := s.wantEndpoint(entrance)
		address := entrance.Address(service, node)
		if betweenPods := address == "" && len(node) == 0; betweenPods || !routed {
			address = cmp.Or(s.mq.Status.External, status).Members[id] // keep the previous address, if any
		}
		if address == "" {
			s.awaitAddress(service)
			continue
		}
		status.Members[id] = address
		s.obs.External.Addresses += id + "=" + address + "\n"
	}
	delete(bootstrap, "")
	if status.Bootstrap = strings.Join(slices.Sorted(maps.Keys(bootstrap)), ","); status.Bootstrap == "" {
		s.awaitAddress(firstService)
	}
	s.outside.status = status
}

// wantEndpoint returns the endpoint's live Service, or the desired one if none exists. routed is true
// if the endpoint needs no route or has a working one.
func (s *scope) wantEndpoint(e resources.ExternalEndpoint) (service *corev1.Service, routed bool) {
	service = s.wantExternal(e.Service()).(*corev1.Service)
	if s.outside.routeVersion == "" {
		return service, resources.RouteKind(s.mq.Spec.External) == ""
	}
	route := s.wantExternal(e.Route(s.outside.routeVersion)).(*unstructured.Unstructured)
	why := notAccepted(route)
	if why != "" {
		s.externalPending(s.awaitedSince(route), "Gateway %s has not accepted %s %s: %s", s.mq.Spec.External.Gateway.Name, route.GetKind(), e.Name(), why)
	}
	return service, why == ""
}

// wantExternal records how a desired object differs from the live one. It returns the live object if
// there is one.
func (s *scope) wantExternal(want client.Object) client.Object {
	key := objectName{resources.SharedKind(want), want.GetName()}
	s.outside.wanted[key] = want
	live, state := s.outside.live[key], plan.SharedCurrent
	switch {
	case live == nil:
		live, state = want, plan.SharedAbsent
	case live.GetDeletionTimestamp() != nil:
		state = plan.SharedDeleting
		s.externalPending(live.GetDeletionTimestamp().Time, "%s %s is being deleted, and will be recreated", key.kind, key.name)
	case !resources.Current(live, want):
		state = plan.SharedOutdated
	}
	if state != plan.SharedCurrent && opensTooSoon(s.mq) {
		s.externalPending(s.awaitedSince(s.mq), "load balancers without sourceRanges wait until all members require TLS: see the condition Secured")
		return live
	}
	s.obs.External.Objects = append(s.obs.External.Objects, plan.Shared{Kind: key.kind, Name: key.name, UID: live.GetUID(), State: state})
	return live
}

// opensTooSoon reports whether the spec relies on TLS to protect a public load balancer while some
// members may still accept plaintext clients.
func opensTooSoon(mq *v1alpha1.MetadataQuorum) bool {
	e, seen := mq.Spec.External, mq.Status.Security
	secured := seen != nil && seen.Step == string(identity.StepTLS) && seen.UpToDate && mq.Status.ObservedGeneration == mq.Generation
	return e.Type == v1alpha1.ExternalLoadBalancer && len(e.SourceRanges) == 0 && !secured
}

// notAccepted returns the reason why the Gateway controller has not accepted a route, or "" if it has.
func notAccepted(route *unstructured.Unstructured) string {
	var read struct {
		Status struct {
			Parents []struct {
				Conditions []metav1.Condition `json:"conditions"`
			} `json:"parents"`
		} `json:"status"`
	}
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(route.Object, &read); err != nil {
		return err.Error()
	}
	why := "its controller has not reported a status yet"
	for _, parent := range read.Status.Parents {
		switch c := meta.FindStatusCondition(parent.Conditions, "Accepted"); {
		case c == nil, c.ObservedGeneration != 0 && c.ObservedGeneration < route.GetGeneration():
		case c.Status == metav1.ConditionTrue:
			return ""
		default:
			why = c.Reason + parenthesis(c.Message)
		}
	}
	return why
}

func (s *scope) awaitAddress(service *corev1.Service) {
	s.externalPending(s.awaitedSince(service), "Service %s has no external address yet; its events may say why: kubectl describe service -n %s %[1]s", service.Name, service.Namespace)
}

// awaitedSince returns when the wait for an object began: at its creation or when the quorum was last
// ready, whichever is later.
func (s *scope) awaitedSince(obj client.Object) time.Time {
	ready := meta.FindStatusCondition(s.mq.Status.Conditions, v1alpha1.ConditionReady)
	if obj.GetUID() == "" || ready == nil || ready.Status == metav1.ConditionTrue {
		return s.obs.Now
	}
	return slices.MaxFunc([]time.Time{obj.GetCreationTimestamp().Time, ready.LastTransitionTime.Time}, time.Time.Compare)
}

// externalPending records the first reason why external clients cannot connect.
func (s *scope) externalPending(since time.Time, format string, args ...any) {
	if e := &s.obs.External; e.Pending == "" {
		e.Pending, e.Since = fmt.Sprintf(format, args...), since
	}
}

// applyExternal creates or updates an object. Server-side apply only removes fields that were applied
// before, so the fields that Create wrote are first converted to applied fields.
func (r *MetadataQuorumReconciler) applyExternal(ctx context.Context, s *scope, a plan.ApplyExternal) error {
	key := objectName{a.Kind, a.Name}
	if a.UID == "" {
		return r.create(ctx, s.mq, s.outside.wanted[key])
	}
	live := s.outside.live[key]
	patch, err := csaupgrade.UpgradeManagedFieldsPatch(live, sets.New(string(fieldOwner)), string(fieldOwner))
	if err == nil && patch != nil {
		err = r.Patch(ctx, live, client.RawPatch(types.JSONPatchType, patch))
	}
	if err != nil {
		return fmt.Errorf("declare the fields of %s %s as applied: %w", a.Kind, a.Name, err)
	}
	return r.apply(ctx, s.outside.wanted[key], a.UID)
}
