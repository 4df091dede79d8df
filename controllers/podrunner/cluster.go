package podrunner

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// This file simulates controllers that envtest does not run: the disruption controller, the volume
// binder and the provider of load balancers.

// evictionTimeout is how long an evicted pod counts as disrupted if its deletion is never observed.
// The real disruption controller waits two minutes.
const evictionTimeout = 3 * time.Second

// conflictDelay is the delay before a conflicting status update is retried.
const conflictDelay = 20 * time.Millisecond

// reconcileBudget updates a PDB's status, which the API server uses to allow or deny evictions.
func (r *Runner) reconcileBudget(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	var pdb policyv1.PodDisruptionBudget
	if err := r.client.Get(ctx, req.NamespacedName, &pdb); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if pdb.Spec.MinAvailable == nil { // not one of the operator's
		return ctrl.Result{}, nil
	}
	selector, err := metav1.LabelSelectorAsSelector(pdb.Spec.Selector)
	if err != nil {
		return ctrl.Result{}, err
	}
	var pods corev1.PodList
	if err := r.client.List(ctx, &pods, client.InNamespace(req.Namespace), client.MatchingLabelsSelector{Selector: selector}); err != nil {
		return ctrl.Result{}, err
	}
	status := budgetStatus(&pdb, pods.Items, time.Now())
	var again ctrl.Result
	if len(status.DisruptedPods) > 0 {
		again.RequeueAfter = evictionTimeout // entries of DisruptedPods expire without a watch event
	}
	if equality.Semantic.DeepEqual(status, pdb.Status) {
		return again, nil
	}
	pdb.Status = status
	if err := r.client.Status().Update(ctx, &pdb); apierrors.IsConflict(err) {
		return ctrl.Result{RequeueAfter: conflictDelay}, nil // an eviction has just changed the status
	} else if err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	return again, nil
}

// budgetStatus counts pods as the disruption controller does for an integer minAvailable. A pod that
// is terminating or was just evicted is not healthy.
func budgetStatus(pdb *policyv1.PodDisruptionBudget, pods []corev1.Pod, now time.Time) policyv1.PodDisruptionBudgetStatus {
	s := *pdb.Status.DeepCopy()
	s.ObservedGeneration = pdb.Generation
	s.DesiredHealthy = int32(pdb.Spec.MinAvailable.IntValue())
	s.ExpectedPods = 0
	s.CurrentHealthy = 0
	disrupted := map[string]metav1.Time{}
	for i := range pods {
		p := &pods[i]
		if finished(p) {
			continue
		}
		s.ExpectedPods++
		if at, ok := s.DisruptedPods[p.Name]; ok && p.DeletionTimestamp == nil && now.Sub(at.Time) < evictionTimeout {
			disrupted[p.Name] = at
			continue
		}
		if p.DeletionTimestamp == nil && ready(p) {
			s.CurrentHealthy++
		}
	}
	s.DisruptedPods = nil
	if len(disrupted) > 0 {
		s.DisruptedPods = disrupted
	}
	s.DisruptionsAllowed = max(0, s.CurrentHealthy-s.DesiredHealthy)
	cond := metav1.Condition{
		Type: policyv1.DisruptionAllowedCondition, Status: metav1.ConditionTrue,
		Reason: policyv1.SufficientPodsReason, ObservedGeneration: pdb.Generation,
	}
	if s.ExpectedPods == 0 || s.DisruptionsAllowed == 0 {
		s.DisruptionsAllowed = 0
		cond.Status, cond.Reason = metav1.ConditionFalse, policyv1.InsufficientPodsReason
	}
	meta.SetStatusCondition(&s.Conditions, cond)
	return s
}

// reconcileClaim binds a PVC immediately. Its volume is a directory that is created on first use and
// outlives every pod.
func (r *Runner) reconcileClaim(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	var pvc corev1.PersistentVolumeClaim
	if err := r.client.Get(ctx, req.NamespacedName, &pvc); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if pvc.DeletionTimestamp != nil {
		return r.releaseClaim(ctx, &pvc)
	}
	if pvc.Status.Phase == corev1.ClaimBound {
		return ctrl.Result{}, nil
	}
	if missingClass(&pvc) {
		return ctrl.Result{}, r.reportMissingClass(ctx, &pvc)
	}
	pvc.Status.Phase = corev1.ClaimBound
	pvc.Status.AccessModes = pvc.Spec.AccessModes
	pvc.Status.Capacity = corev1.ResourceList{corev1.ResourceStorage: *pvc.Spec.Resources.Requests.Storage()}
	if err := r.client.Status().Update(ctx, &pvc); apierrors.IsConflict(err) {
		return ctrl.Result{RequeueAfter: conflictDelay}, nil
	} else if err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	return ctrl.Result{}, nil
}

// MissingClass is a StorageClass that does not exist. Its PVCs stay pending, and their pods unscheduled.
const MissingClass = "missing"

func missingClass(pvc *corev1.PersistentVolumeClaim) bool {
	return pvc.Spec.StorageClassName != nil && *pvc.Spec.StorageClassName == MissingClass
}

func (r *Runner) reportMissingClass(ctx context.Context, pvc *corev1.PersistentVolumeClaim) error {
	return client.IgnoreAlreadyExists(r.client.Create(ctx, &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{Namespace: pvc.Namespace, Name: string(pvc.UID)},
		InvolvedObject: corev1.ObjectReference{Kind: "PersistentVolumeClaim", Namespace: pvc.Namespace, Name: pvc.Name, UID: pvc.UID},
		Type:           corev1.EventTypeWarning, Reason: "ProvisioningFailed", LastTimestamp: metav1.Now(),
		Message: `storageclass.storage.k8s.io "` + MissingClass + `" not found`,
	}))
}

// releaseClaim removes the finalizer of a deleted PVC once no scheduled pod mounts it.
func (r *Runner) releaseClaim(ctx context.Context, pvc *corev1.PersistentVolumeClaim) (ctrl.Result, error) {
	const protection = "kubernetes.io/pvc-protection"
	if len(pvc.Finalizers) == 0 {
		return ctrl.Result{}, nil
	}
	var pods corev1.PodList
	if err := r.client.List(ctx, &pods, client.InNamespace(pvc.Namespace)); err != nil {
		return ctrl.Result{}, err
	}
	for i := range pods.Items {
		if pods.Items[i].Spec.NodeName == "" {
			continue
		}
		for _, v := range pods.Items[i].Spec.Volumes {
			if v.PersistentVolumeClaim != nil && v.PersistentVolumeClaim.ClaimName == pvc.Name && !finished(&pods.Items[i]) {
				return ctrl.Result{RequeueAfter: 50 * time.Millisecond}, nil
			}
		}
	}
	kept := pvc.Finalizers[:0]
	for _, f := range pvc.Finalizers {
		if f != protection {
			kept = append(kept, f)
		}
	}
	pvc.Finalizers = kept
	return ctrl.Result{}, client.IgnoreNotFound(r.client.Update(ctx, pvc))
}

// reconcileLoadBalancer gives a load balancer the name of its Service as its address, which Dial resolves.
func (r *Runner) reconcileLoadBalancer(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	var svc corev1.Service
	if err := r.client.Get(ctx, req.NamespacedName, &svc); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	pending := svc.Spec.Type == corev1.ServiceTypeLoadBalancer && len(svc.Status.LoadBalancer.Ingress) == 0
	if !pending || svc.Labels[v1alpha1.LabelQuorum] == "" {
		return ctrl.Result{}, nil
	}

	svc.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{Hostname: svc.Name + "." + svc.Namespace + ".svc"}}
	err := r.client.Status().Update(ctx, &svc)
	if apierrors.IsConflict(err) {
		return ctrl.Result{RequeueAfter: conflictDelay}, nil
	}
	return ctrl.Result{}, client.IgnoreNotFound(err)
}
