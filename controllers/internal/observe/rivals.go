package observe

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourcehelper "k8s.io/component-helpers/resource"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// This file finds the members that could take a voter's only node while that voter restarts.

// observeRivals sets Claim.Rivals for a voter's PVC that only this node can mount. It also marks the
// Pods that only this voter's outdated Pod keeps off the node.
func (r *Reader) observeRivals(ctx context.Context, s *scope, voter plan.Pod, claim *plan.Claim, node *corev1.Node) {
	if voter.NodeID >= v1alpha1.FirstObserverID || voter.Node == "" {
		return
	}

	for _, other := range s.Obs.Claims {
		revision := s.Obs.Revision.Name
		pod := s.podOn(other)
		if pod != nil {
			revision = pod.Revision
		}
		if other.Parked || (pod != nil && pod.Node != "") {
			continue
		}

		waiting := s.memberPod(other.NodeID, revision)
		current, next := s.memberPod(voter.NodeID, voter.Revision), s.memberPod(voter.NodeID, s.Obs.Revision.Name)
		if waiting == nil || current == nil || next == nil {
			continue
		}

		excludesNext := resources.RequiredApart(waiting, next, node)
		excludesCurrent := resources.RequiredApart(waiting, current, node)
		switch {
		case !excludesNext && !excludesCurrent:
		case !fitsInPlaceOf(waiting, current, node) || !r.mayMount(ctx, other, node):
		case excludesNext:
			claim.Rivals = append(claim.Rivals, other.NodeID)
		case pod != nil:
			pod.RepelledByOutdated = true
		}
	}
}

// podOn returns the Pod that mounts a PVC, or nil.
func (s *scope) podOn(c plan.Claim) *plan.Pod {
	if i := slices.IndexFunc(s.Obs.Pods, func(p plan.Pod) bool { return p.Claim == c.Name }); i >= 0 {
		return &s.Obs.Pods[i]
	}
	return nil
}

// memberPod renders a member's Pod, or returns nil if the revision is unknown.
func (s *scope) memberPod(nodeID int32, revision string) *corev1.Pod {
	stored := s.stored(revision)
	if stored == nil {
		return nil
	}
	return resources.MemberPod(s.Quorum, stored, plan.CreateMemberPod{NodeID: nodeID, Revision: revision})
}

// fitsInPlaceOf reports whether the scheduler may put a Pod on the voter's node once the voter has
// left. If the voter runs there despite a taint, admission may add that toleration to both Pods.
func fitsInPlaceOf(pod, voter *corev1.Pod, node *corev1.Node) bool {
	repelsOnlyPod := func(t corev1.Taint) bool { return repels(t, &pod.Spec) && !repels(t, &voter.Spec) }
	if !selects(&pod.Spec, node) || slices.ContainsFunc(node.Spec.Taints, repelsOnlyPod) {
		return false
	}

	for name, requested := range resourcehelper.PodRequests(pod, resourcehelper.PodResourcesOptions{}) {
		if allocatable, known := node.Status.Allocatable[name]; known && requested.Cmp(allocatable) > 0 {
			return false
		}
	}
	return true
}

// mayMount reports whether a node can mount a PVC's volume, or may get it. It is also true if the PV
// cannot be read.
func (r *Reader) mayMount(ctx context.Context, c plan.Claim, node *corev1.Node) bool {
	if c.VolumeName == "" {
		return true
	}

	var volume corev1.PersistentVolume
	err := r.APIReader.Get(ctx, client.ObjectKey{Name: c.VolumeName}, &volume)
	return !c.VolumeLost && (err != nil || mounts(node, &volume))
}
