package resources

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

// Shared builds the objects that belong to the quorum as a whole, sorted by kind and name. voters is
// the number of voter Pods that must stay ready during a drain.
func Shared(mq *v1alpha1.MetadataQuorum, voters int) []Object {
	observers := int(*v1alpha1.Resolve(&mq.Spec).Observers.Replicas)
	return []Object{
		budget(mq, v1alpha1.PoolObservers, max(observers-int(v1alpha1.MaxUnavailableObservers(&mq.Spec)), 0)),
		budget(mq, v1alpha1.PoolVoters, voters),
		addServiceMetadata(mq, bootstrap(mq)),
		addServiceMetadata(mq, peers(mq)),
		Account(mq),
	}
}

// SharedKind returns an object's kind as the planner's type.
func SharedKind(o Object) plan.Kind { return plan.Kind(o.GetObjectKind().GroupVersionKind().Kind) }

// peers builds the headless Service. It publishes members that are not ready, because they must reach
// each other to become ready.
func peers(mq *v1alpha1.MetadataQuorum) *corev1.Service {
	return &corev1.Service{
		TypeMeta:   typeMeta("v1", "Service"),
		ObjectMeta: meta(mq, PeersService(mq.Name), Labels(mq)),
		Spec: corev1.ServiceSpec{
			ClusterIP:                corev1.ClusterIPNone,
			PublishNotReadyAddresses: true,
			Selector:                 memberSelector(mq.Name),
			Ports: []corev1.ServicePort{
				port("controller", ControllerPort), port("client", ClientPort),
				port("admin", AdminPort), port("health", HealthPort),
			},
		},
	}
}

// bootstrap builds the Service that clients connect to first. They learn the members' addresses from
// it. It selects the same Pods as the headless Service, but by one more label, because policies such as those
// of AKS Automatic reject two Services with equal selectors. The members of every release have that label.
func bootstrap(mq *v1alpha1.MetadataQuorum) *corev1.Service {
	return &corev1.Service{
		TypeMeta:   typeMeta("v1", "Service"),
		ObjectMeta: meta(mq, BootstrapService(mq.Name), Labels(mq)),
		Spec: corev1.ServiceSpec{
			Type:     corev1.ServiceTypeClusterIP,
			Selector: with(memberSelector(mq.Name), map[string]string{managedByLabel: managedBy}),
			Ports:    []corev1.ServicePort{port("client", ClientPort), port("controller", ControllerPort)},
		},
	}
}

func port(name string, number int32) corev1.ServicePort {
	return corev1.ServicePort{Name: name, Port: number, TargetPort: intstr.FromString(name), Protocol: corev1.ProtocolTCP}
}

// Account builds the members' ServiceAccount.
func Account(mq *v1alpha1.MetadataQuorum) *corev1.ServiceAccount {
	return &corev1.ServiceAccount{
		TypeMeta:                     typeMeta("v1", "ServiceAccount"),
		ObjectMeta:                   meta(mq, AccountName(mq.Name), Labels(mq)),
		AutomountServiceAccountToken: new(false),
	}
}

// budget builds the PDB that keeps the given number of a pool's members ready during a drain. It uses
// an absolute minAvailable. For maxUnavailable or a percentage, the disruption controller would read
// the scale subresource, which counts only observers.
func budget(mq *v1alpha1.MetadataQuorum, pool string, ready int) *policyv1.PodDisruptionBudget {
	pdb := &policyv1.PodDisruptionBudget{
		TypeMeta:   typeMeta("policy/v1", "PodDisruptionBudget"),
		ObjectMeta: meta(mq, BudgetName(mq.Name, pool), with(Labels(mq), map[string]string{v1alpha1.LabelPool: pool})),
		Spec:       policyv1.PodDisruptionBudgetSpec{Selector: &metav1.LabelSelector{MatchLabels: poolMembers(mq.Name, pool)}},
	}
	SetMinAvailable(pdb, ready)
	return pdb
}

// SetMinAvailable sets the minAvailable of a rendered PDB, and the policy for unready Pods that goes with it.
func SetMinAvailable(pdb *policyv1.PodDisruptionBudget, ready int) {
	pdb.Spec.MinAvailable = new(intstr.FromInt32(int32(ready)))
	pdb.Spec.UnhealthyPodEvictionPolicy = new(policyv1.AlwaysAllow)
	if plan.ProtectsUnready(pdb.Labels[v1alpha1.LabelPool], ready) {
		pdb.Spec.UnhealthyPodEvictionPolicy = new(policyv1.IfHealthyBudget)
	}
}

// PrepareForApply edits a live Service so that the desired Service can be applied to it. Server-side
// apply identifies ports by number and protocol. If a port's number was changed, the apply would add a
// second port with the same name, which the API server rejects. Ports that others added are kept
// unless they collide with the operator's.
func PrepareForApply(live, want *corev1.Service) {
	removeCustomMetadata(live, want) // an apply does not remove fields that Create wrote
	if allocate := want.Spec.AllocateLoadBalancerNodePorts; allocate != nil && !*allocate && live.Spec.Type != corev1.ServiceTypeClusterIP {
		// Kubernetes does not release existing node ports when allocation is turned off.
		live.Spec.Type, live.Spec.AllocateLoadBalancerNodePorts = want.Spec.Type, allocate
		live.Spec.LoadBalancerClass, live.Spec.LoadBalancerSourceRanges = want.Spec.LoadBalancerClass, want.Spec.LoadBalancerSourceRanges
		for i := range live.Spec.Ports {
			live.Spec.Ports[i].NodePort = 0
		}
	}
	if live.Spec.Type == corev1.ServiceTypeExternalName { // an ExternalName Service cannot become headless
		live.Spec = *want.Spec.DeepCopy()
		return
	}
	var ports []corev1.ServicePort
	for _, p := range live.Spec.Ports {
		named := slices.IndexFunc(want.Spec.Ports, func(w corev1.ServicePort) bool { return w.Name == p.Name })
		like := slices.IndexFunc(want.Spec.Ports, func(w corev1.ServicePort) bool {
			return w.Protocol == p.Protocol && (w.Port == p.Port || w.NodePort != 0 && w.NodePort == p.NodePort)
		})
		if named < 0 && like < 0 && p.Name != "" { // an unnamed port is only valid as the only port
			ports = append(ports, p)
			continue
		}
		w := want.Spec.Ports[max(like, 0)]
		if named >= 0 {
			w = want.Spec.Ports[named]
		} else if slices.ContainsFunc(slices.Concat(live.Spec.Ports, ports), func(l corev1.ServicePort) bool { return l.Name == w.Name }) {
			continue
		}
		// keep the node port, which clients already use
		p.Name = w.Name
		p.Port = w.Port
		p.Protocol = w.Protocol
		ports = append(ports, p)
	}
	live.Spec.Ports = ports
}

// Current reports whether a live object contains everything that was rendered. Fields that others or
// the API server added do not count as drift.
func Current(live, rendered Object) bool {
	// This annotation lists the keys of the user's labels and annotations. It reveals a key that was removed
	// from the spec, which the function contains would miss.
	const custom = v1alpha1.AnnotationCustomMetadata
	return live.GetAnnotations()[custom] == rendered.GetAnnotations()[custom] && contains(generic(live), generic(rendered))
}

func generic(o Object) any {
	b, err := json.Marshal(o)
	if err != nil {
		panic(err) // cannot happen: API types always marshal
	}
	var out map[string]any
	if err := json.Unmarshal(b, &out); err != nil {
		panic(err)
	}
	delete(out, "status")
	delete(out, "apiVersion") // a typed client leaves apiVersion and kind empty on live objects
	delete(out, "kind")
	// The object may have other owners too, so owners are compared as a set.
	if m, ok := out["metadata"].(map[string]any); ok {
		owners, _ := m["ownerReferences"].([]any)
		delete(m, "ownerReferences")
		byUID := map[string]any{}
		for _, r := range owners {
			if r, ok := r.(map[string]any); ok {
				byUID[fmt.Sprint(r["uid"])] = r
			}
		}
		m["owners"] = byUID
	}
	return out
}

func contains(live, want any) bool {
	switch want := want.(type) {
	case nil:
		return true
	case map[string]any:
		live, ok := live.(map[string]any)
		if !ok {
			return len(want) == 0
		}
		for k, v := range want {
			if k == "selector" { // an additional label would select other Pods
				if !reflect.DeepEqual(live[k], v) {
					return false
				}
			} else if !contains(live[k], v) {
				return false
			}
		}
		return true
	case []any:
		// Allow extra elements, such as a port that others added to a Service. An apply would not remove them, so
		// the object would never become current.
		live, ok := live.([]any)
		return ok && !slices.ContainsFunc(want, func(w any) bool {
			return !slices.ContainsFunc(live, func(l any) bool { return contains(l, w) })
		})
	}
	return reflect.DeepEqual(live, want)
}
