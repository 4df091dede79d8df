package controllers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// This file reads and writes the Services that members advertise if spec.advertisedAddress is Service.

// observeMemberServices finds the members' Services, and the revisions that advertise them.
func (r *MetadataQuorumReconciler) observeMemberServices(ctx context.Context, s *scope) error {
	found := &s.obs.Services
	found.Wanted = resources.WantsServices(s.mq)
	for i := range s.revisions {
		if resources.AdvertisesServices(&s.revisions[i]) {
			found.Advertising = append(found.Advertising, s.revisions[i].Name)
		}
	}

	// The cache is enough to find leftovers. But a quota would reject a Service that exists and is not cached yet.
	var from client.Reader = r.Client
	if found.Wanted {
		from = s.from
	}
	var services corev1.ServiceList
	err := from.List(ctx, &services, s.labelled()...)
	if unused := !found.Wanted && len(found.Advertising) == 0; unused && apierrors.IsForbidden(err) {
		return nil // the plugin's user needs this permission only for a quorum with such Services
	} else if err != nil {
		return fmt.Errorf("list Services: %w", err)
	}

	s.services = map[int32]*corev1.Service{}
	for i := range services.Items {
		live := &services.Items[i]
		if id, ok := resources.MemberOfService(s.mq, live); ok && resources.OwnershipOf(s.mq, live) == resources.Ours {
			s.services[id] = live
			found.Live = append(found.Live, plan.MemberService{NodeID: id, UID: live.UID, State: stateOf(live, resources.MemberService(s.mq, id))})
		}
	}
	slices.SortFunc(found.Live, func(a, b plan.MemberService) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return nil
}

// applyMemberService creates or updates a member's Service. No Service frees its quota by itself, so a
// quota that keeps spec.advertisedAddress from changing stalls the quorum at once.
func (r *MetadataQuorumReconciler) applyMemberService(ctx context.Context, s *scope, a plan.ApplyMemberService) error {
	want := resources.MemberService(s.mq, a.NodeID)
	if a.UID != "" {
		return r.applyCreated(ctx, s.services[a.NodeID], want)
	}

	err := r.create(ctx, s.mq, want)
	refused, ok := errors.AsType[*refusal](err)
	if !ok || !strings.Contains(refused.Message, "exceeded quota") {
		return err
	}

	_, cause, _ := strings.Cut(refused.Message, ": ")
	refused.Message = fmt.Sprintf("%s. With spec.advertisedAddress: Service, each of the %d members needs a Service: add them to the ResourceQuota",
		cause, len(plan.Members(s.obs)))
	if blocksChange := !plan.AdvertisesService(s.obs, a.NodeID); blocksChange {
		refused.Reason, refused.Stalled = v1alpha1.ReasonAddressChangeBlocked, true
		refused.Message += ", or remove the field. No member restarts until then"
	}
	return refused
}
