package controllers

import (
	"context"
	"errors"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/event"
	"github.com/kraft-operator/kraft-operator/controllers/internal/kube"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// This file reads, closes and opens the PDBs with which plan/drain.go paces drains.

// DefaultDNSCacheTTL is how long kube-dns and NodeLocal DNSCache keep an address.
const DefaultDNSCacheTTL = 30 * time.Second

// budgetNeedsRereading reports whether an object from the cache is a PDB on whose state an action may depend. The operator deletes
// a Pod only while the PDB is really closed, and an update must not open it. After a short hibernation, the cache
// may still have the PDB from before.
func (s *scope) budgetNeedsRereading(cached, want resources.Object) bool {
	_, isBudget := cached.(*policyv1.PodDisruptionBudget)
	mayResume := len(s.obs.Pods) == 0 && s.obs.Memory.Bootstrapped
	return isBudget && (mayResume || !resources.Current(cached, want))
}

// observeBudget records a PDB of the quorum, and adapts its desired state to it. If it is closed, its
// desired state is closed too, so that an update changes only the stored minAvailable.
func (s *scope) observeBudget(live, want *policyv1.PodDisruptionBudget) {
	b := plan.PoolBudget{
		Pool: want.Labels[v1alpha1.LabelPool], Name: live.Name, UID: live.UID,
		MinAvailable: resources.OrdinaryMinAvailable(live), ClosedUntil: resources.ClosedUntil(live),
	}
	resources.SetMinAvailable(want, plan.MinAvailable(s.obs, b))
	if b.Closed() {
		resources.CloseBudget(want, b.ClosedUntil)
	}
	s.obs.Budgets = append(s.obs.Budgets, b)
}

func (r *MetadataQuorumReconciler) closeBudget(ctx context.Context, mq *v1alpha1.MetadataQuorum, a plan.CloseBudget) error {
	pdb := kube.BudgetRef(mq, a.Name)
	return r.edit(ctx, pdb, a.UID, func(client.Object) { resources.CloseBudget(pdb, a.Until) })
}

// warnOfUnpacedDrains reports a policy that rejects a closed PDB. The quorum does not need the closed
// PDB to match its spec, so that is no failure of the reconcile, and appears in no condition.
func (r *MetadataQuorumReconciler) warnOfUnpacedDrains(mq *v1alpha1.MetadataQuorum, refused *refusal) {
	r.event(mq, nil, corev1.EventTypeWarning, event.ReasonDrainsNotPaced, event.ActionRoll,
		"drains do not wait for DNS caches. Allow the PDB a minAvailable of 1000, or run the operator with --dns-cache-ttl=0: %s",
		refused.Message)
}

func (r *MetadataQuorumReconciler) openBudget(ctx context.Context, mq *v1alpha1.MetadataQuorum, a plan.OpenBudget) error {
	pdb := kube.BudgetRef(mq, a.Name)
	return r.edit(ctx, pdb, a.UID, func(client.Object) { resources.OpenBudget(pdb) })
}

// openExpiredBudgets ends the waits of a quorum that the operator cannot observe. It returns the time until the next deadline, or 0.
func (r *MetadataQuorumReconciler) openExpiredBudgets(ctx context.Context, mq *v1alpha1.MetadataQuorum) (next time.Duration, err error) {
	for _, pool := range []string{v1alpha1.PoolObservers, v1alpha1.PoolVoters} {
		cached := kube.BudgetRef(mq, resources.BudgetName(mq.Name, pool))
		if getErr := r.Get(ctx, client.ObjectKeyFromObject(cached), cached); getErr != nil {
			err = errors.Join(err, client.IgnoreNotFound(getErr))
			continue
		}
		if resources.OwnershipOf(mq, cached) != resources.Ours || resources.ClosedUntil(cached).IsZero() {
			continue
		}
		live := kube.BudgetRef(mq, cached.Name)
		editErr := r.edit(ctx, live, cached.UID, func(client.Object) {
			switch left := resources.ClosedUntil(live).Sub(r.now()); {
			case left <= 0:
				resources.OpenBudget(live)
			case next == 0 || left < next:
				next = left
			}
		})
		err = errors.Join(err, editErr)
	}
	return next, err
}

// drainStatus returns status.drain.
func drainStatus(o plan.Observation) *v1alpha1.DrainStatus {
	s := v1alpha1.DrainStatus{DNSCacheTTL: metav1.Duration{Duration: o.Want.DNSCacheTTL}}
	for _, b := range o.Budgets {
		if b.Pool == v1alpha1.PoolVoters {
			s.VotersWaitUntil = kube.TimePointer(b.ClosedUntil)
		} else {
			s.ObserversWaitUntil = kube.TimePointer(b.ClosedUntil)
		}
	}
	if s == (v1alpha1.DrainStatus{}) {
		return nil
	}
	return &s
}
