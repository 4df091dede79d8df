package controllers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/csaupgrade"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/event"
	"github.com/kraft-operator/kraft-operator/controllers/internal/kube"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// act executes a step's actions in order. It joins their errors, with those of required actions before
// those of optional ones.
func (r *MetadataQuorumReconciler) act(ctx context.Context, s *scope, step plan.Step) error {
	s.step = step
	var required, optional []error
	for _, a := range step.Actions {
		if !s.results.Admit(s.obs, a) {
			continue
		}
		err := r.attempt(ctx, s, a)
		refused, isRefused := errors.AsType[*refusal](err)
		if isRefused && !refused.unanswered {
			refused.request = plan.Describe(s.mq.Name, a)
		}
		result := resultOf(err)
		s.results.Record(a, result)
		_, closesBudget := a.(plan.CloseBudget)
		switch {
		case closesBudget && isRefused && refused.Stalled:
			r.warnOfUnpacedDrains(s.mq, refused)
		case err == nil:
			log.FromContext(ctx).V(verbosity(a)).Info("Acted", "action", fmt.Sprintf("%T", a), "details", a, "reason", step.Reason)
		case plan.Optional(s.obs, a, result):
			optional = append(optional, asOptional(err))
		default:
			required = append(required, err)
		}
	}
	return errors.Join(append(required, optional...)...)
}

// attempt executes an action and classifies its error.
func (r *MetadataQuorumReconciler) attempt(ctx context.Context, s *scope, a plan.Action) error {
	execute := r.execute
	if plan.Disruptive(a) {
		execute = r.disrupt
	}
	err := execute(ctx, s, a)
	if err == nil || isRefusal(err) {
		return err
	}
	if refused := refusalOf("the request to "+plan.Describe(s.mq.Name, a), false, err); refused != nil {
		return refused
	}
	return fmt.Errorf("%T: %w", a, err)
}

func verbosity(a plan.Action) int {
	if plan.Disruptive(a) {
		return 0
	}
	return 1
}

// execute makes the requests of one action. Each is idempotent or has a precondition.
func (r *MetadataQuorumReconciler) execute(ctx context.Context, s *scope, a plan.Action) error {
	mq := s.mq
	switch a := a.(type) {
	case plan.CreateIdentity:
		return r.create(ctx, mq, resources.Identity(mq, a.Identity))
	case plan.SealIdentity:
		return r.writeSeal(ctx, mq, a.UID, a.ResourceVersion, strconv.Quote(resources.Seal(a.Voters)))
	case plan.UnsealIdentity:
		return r.writeSeal(ctx, mq, a.UID, a.ResourceVersion, "null")
	case plan.DeleteIdentity:
		return r.deleteUnchanged(ctx, kube.IdentityRef(mq), a.UID, a.ResourceVersion)
	case plan.RecordBaseline:
		return r.annotate(ctx, kube.IdentityRef(mq), a.UID, v1alpha1.AnnotationFound, resources.EncodeBaseline(a.Baseline))
	case plan.RecordReplacement:
		return r.recordReplacement(ctx, mq, a)
	case plan.CreateShared:
		return r.create(ctx, mq, s.rendered(a.Kind, a.Name))
	case plan.ApplyShared:
		return r.apply(ctx, s.rendered(a.Kind, a.Name), a.UID)
	case plan.CloseBudget:
		return r.closeBudget(ctx, mq, a)
	case plan.OpenBudget:
		return r.openBudget(ctx, mq, a)
	case plan.ApplyMemberService:
		return r.applyMemberService(ctx, s, a)
	case plan.DeleteMemberService:
		return r.delete(ctx, s.services[a.NodeID], a.UID)
	case plan.ApplyExternal:
		return r.applyExternal(ctx, s, a)
	case plan.DeleteExternal:
		return r.delete(ctx, s.outside.live[objectName{a.Kind, a.Name}], a.UID)
	case plan.PublishAddresses:
		return client.IgnoreNotFound(r.annotate(ctx, kube.PodRef(mq, a.Pod), a.UID, v1alpha1.AnnotationExternalAddresses, s.obs.External.Addresses))
	case plan.WriteSecrets:
		return r.writeSecrets(ctx, s)
	case plan.RetainSecret:
		return r.retainSecret(ctx, mq, a)
	case plan.CreateRevision:
		return r.createRevision(ctx, s, a.Name)
	case plan.RaiseRevision:
		return r.raiseRevision(ctx, s, a.Name)
	case plan.DeleteRevision:
		return r.deleteRevision(ctx, mq, a)

	case plan.CreateClaim:
		return r.createClaim(ctx, s, a)
	case plan.ResizeClaim:
		return r.resize(ctx, s, a)
	case plan.ModifyClaim:
		return r.modifyClaim(ctx, mq, a)
	case plan.Adopt:
		return r.edit(ctx, objectOf(mq, a.Kind, a.Name), a.UID, func(obj client.Object) {
			resources.Relabel(obj, s.labels[a.UID])
			own(mq, obj, true)
		})
	case plan.OwnClaim:
		return r.edit(ctx, claimOf(mq, a.Name), a.UID, func(obj client.Object) { own(mq, obj, a.Own) })
	case plan.ProtectClaim:
		return r.edit(ctx, claimOf(mq, a.Name), a.UID, func(obj client.Object) {
			resources.Relabel(obj, s.labels[a.UID])
			resources.SetClaimMetadata(mq, obj)
			resources.Protect(obj)
		})
	case plan.AcceptClaim:
		return r.acceptClaim(ctx, mq, a)
	case plan.ParkClaim:
		return r.annotate(ctx, claimOf(mq, a.Name), a.UID, v1alpha1.AnnotationParked, resources.Parked(a.As, r.now()))
	case plan.UnparkClaim:
		return r.unpark(ctx, claimOf(mq, a.Name), a.UID)
	case plan.DeleteClaim:
		return r.delete(ctx, claimOf(mq, a.Name), a.UID)
	case plan.DiscardClaim:
		return r.discardClaim(ctx, mq, a)
	case plan.ReplanClaim:
		return r.replanClaim(ctx, mq, a)
	case plan.RecordImage:
		return client.IgnoreNotFound(r.annotate(ctx, claimOf(mq, a.Claim), a.UID, v1alpha1.AnnotationStableImage, resources.EncodeImageRecord(a.Record)))
	case plan.RecordFormatted:
		if err := r.annotate(ctx, claimOf(mq, a.Claim), a.UID, v1alpha1.AnnotationFormatted, string(a.UID)); err != nil {
			return err
		}
		r.event(mq, claimOf(mq, a.Claim), corev1.EventTypeNormal, event.ReasonClaimFormatted, event.ActionFormat, "PVC %s is formatted as a voter's disk", a.Claim)
		return nil

	case plan.MarkRecovery:
		return r.markRecovery(ctx, mq, a)
	case plan.CreateRecoverPod:
		return r.createPod(ctx, s, a.Revision, func(from *resources.Stored) *corev1.Pod { return resources.RecoverPod(mq, from, a, r.DefaultImage) })
	case plan.CreateFormatPod:
		return r.createFormatPod(ctx, s, a)
	case plan.ApplyBackupAccount:
		return s.backup.keepFailure(r.applyBackupAccount(ctx, s, a))
	case plan.CreateBackupPod:
		return s.backup.keepFailure(r.create(ctx, mq, s.backup.wanted))
	case plan.DeleteBackupPod:
		return s.backup.keepFailure(r.deleteBackupPod(ctx, s, a))
	case plan.CreateMemberPod:
		return r.createMemberPod(ctx, s, a)
	case plan.CheckPod:
		return r.checkPod(ctx, s, a)
	case plan.DeleteFormatPod:
		return r.deleteFormatPod(ctx, s, a)
	case plan.SelectPod:
		return r.selectPod(ctx, mq, a)
	case plan.MarkLeaving:
		return r.markLeaving(ctx, mq, a)
	case plan.StopMembers:
		return r.stopMembers(ctx, s, a)
	case plan.EvictPod:
		if err := r.evict(ctx, mq, a); err != nil {
			return err
		}
		r.announceStop(s, a.Pod, a.NodeID, "evicted")
		return nil
	case plan.DeletePod:
		if err := r.delete(ctx, kube.PodRef(mq, a.Pod), a.UID); err != nil {
			return err
		}
		r.announceStop(s, a.Pod, a.NodeID, "deleted")
		return nil
	case plan.AddVoter:
		return r.changeVoters(ctx, s, a.Leader, status.VotersRequest{
			Change: status.AddVoter, Voter: status.ReplicaKey{NodeID: a.NodeID, DirectoryID: a.DirectoryID},
			Endpoints:   []status.Endpoint{{Name: config.Controller, Host: resources.Host(mq, a.NodeID), Port: resources.ControllerPort}},
			ExpectEpoch: a.Epoch, ExpectVotersOffset: a.VotersOffset,
		})
	case plan.RemoveVoter:
		return r.changeVoters(ctx, s, a.Leader, status.VotersRequest{
			Change: status.RemoveVoter, Voter: status.ReplicaKey{NodeID: a.NodeID, DirectoryID: a.DirectoryID},
			ExpectEpoch: a.Epoch, ExpectVotersOffset: a.VotersOffset,
		})
	case plan.HandOff:
		return r.handOff(ctx, s, a)
	default:
		panic(fmt.Sprintf("unknown action %T", a))
	}
}

func claimOf(mq *v1alpha1.MetadataQuorum, name string) *corev1.PersistentVolumeClaim {
	return &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: mq.Namespace, Name: name}}
}

// objectOf returns an empty object of a kind that can be orphaned.
func objectOf(mq *v1alpha1.MetadataQuorum, kind plan.Kind, name string) client.Object {
	meta := metav1.ObjectMeta{Namespace: mq.Namespace, Name: name}
	switch kind {
	case plan.KindPod:
		return &corev1.Pod{ObjectMeta: meta}
	case plan.KindConfigMap:
		return &corev1.ConfigMap{ObjectMeta: meta}
	case plan.KindControllerRevision:
		return &appsv1.ControllerRevision{ObjectMeta: meta}
	default:
		panic(fmt.Sprintf("%s %s cannot be adopted", kind, name))
	}
}

// resize changes a PVC's requested size. The API server rejects that if the StorageClass does not
// allow expansion or a quota is exceeded.
func (r *MetadataQuorumReconciler) resize(ctx context.Context, s *scope, a plan.ResizeClaim) error {
	mq := s.mq
	from, to := plan.SizeText(a.From), plan.SizeText(a.To)
	patch := fmt.Appendf(nil, `{"metadata":{"uid":%q},"spec":{"resources":{"requests":{"storage":%q}}}}`, a.UID, to)
	err := r.Patch(ctx, claimOf(mq, a.Name), client.RawPatch(types.MergePatchType, patch), fieldOwner)
	switch {
	case apierrors.IsForbidden(err) || apierrors.IsInvalid(err):
		message := fmt.Sprintf("PVC %s cannot be expanded from %s to %s: %v", a.Name, from, to, err)
		if strings.Contains(err.Error(), "must support resize") { // the admission plugin's words for a class without expansion
			message += ". " + plan.HowToEnlarge(s.obs, a.Name)
		}
		return &refusal{Reason: v1alpha1.ReasonVolumeNotGrown, Stalled: true, Message: message}
	case err != nil:
		return fmt.Errorf("request %s for PVC %s: %w", to, a.Name, err)
	}
	r.event(mq, claimOf(mq, a.Name), corev1.EventTypeNormal, event.ReasonStorageResized, event.ActionScale, "the request of PVC %s changed from %s to %s", a.Name, from, to)
	return nil
}

// recordReplacement writes the list of replacements to the identity record. The resource version
// ensures that only one of two concurrent operators succeeds.
func (r *MetadataQuorumReconciler) recordReplacement(ctx context.Context, mq *v1alpha1.MetadataQuorum, a plan.RecordReplacement) error {
	patch := fmt.Appendf(nil, `{"metadata":{"uid":%q,"resourceVersion":%q,"annotations":{%q:%q}}}`,
		a.UID, a.ResourceVersion, v1alpha1.AnnotationReplaced, resources.EncodeReplacements(a.Replacements))
	if err := r.Patch(ctx, kube.IdentityRef(mq), client.RawPatch(types.MergePatchType, patch), fieldOwner); err != nil {
		return fmt.Errorf("record a replacement: %w", err)
	}
	last := a.Replacements[len(a.Replacements)-1]
	r.event(mq, nil, corev1.EventTypeWarning, event.ReasonVoterReplaced, event.ActionScale, "replacing the disk of %s (directory %s)",
		plan.PodName(mq.Name, last.NodeID), last.DirectoryID)
	return nil
}

// changeVoters asks the leader for one change of the voter set. The request carries the epoch and
// voter set that it was planned for, and the leader checks the majority again. If the response is
// lost, the next poll shows the result.
func (r *MetadataQuorumReconciler) changeVoters(ctx context.Context, s *scope, id int32, request status.VotersRequest) error {
	leader, ok := s.member(id)
	if !ok {
		return &refusal{Reason: v1alpha1.ReasonScalingVoters, Message: fmt.Sprintf("leader %s has no address", s.podName(id))}
	}
	err := r.Admin.ChangeVoters(ctx, leader, request)
	var problem *status.Problem
	switch {
	case errors.As(err, &problem):
		return &refusal{Reason: v1alpha1.ReasonScalingVoters, Message: fmt.Sprintf("leader %s did not %s voter %s: %s", s.podName(id),
			strings.ToLower(request.Change), s.podName(request.Voter.NodeID), problem.Message)}
	case err != nil:
		return fmt.Errorf("ask leader %s of epoch %d to %s voter %s: %w",
			s.podName(id), request.ExpectEpoch, strings.ToLower(request.Change), s.podName(request.Voter.NodeID), err)
	}
	log.FromContext(ctx).Info("Changed the voters", "change", request.Change, "voter", request.Voter.NodeID, "leader", id, "epoch", request.ExpectEpoch)
	return nil
}

// handOff asks the leader to hand off. The leader refuses a request that was planned in an older
// epoch.
func (r *MetadataQuorumReconciler) handOff(ctx context.Context, s *scope, a plan.HandOff) error {
	leader, ok := s.member(a.Leader)
	if !ok {
		return &refusal{Reason: v1alpha1.ReasonHandingOff, Message: fmt.Sprintf("leader %s has no address", s.podName(a.Leader))}
	}
	request := status.HandoffRequest{
		ExpectEpoch: a.Epoch, Target: &status.ReplicaKey{NodeID: a.Target, DirectoryID: a.TargetDir},
		MaxPause: status.Duration(a.MaxPause), CatchUpTimeout: status.Duration(a.CatchUpTimeout),
	}
	for _, id := range a.Candidates {
		if id != a.Target {
			request.Candidates = append(request.Candidates, status.ReplicaKey{NodeID: id})
		}
	}
	s.handoffRequested = !a.LeaderTerminating // which must not use up the one attempt of a revert
	accepted, err := r.Admin.HandOff(ctx, leader, request)
	var problem *status.Problem
	switch {
	case errors.As(err, &problem):
		return &refusal{Reason: v1alpha1.ReasonHandingOff, Message: fmt.Sprintf("leader %s of epoch %d refused the handoff: %s", s.podName(a.Leader),
			a.Epoch, problem.Message)}
	case err != nil:
		return fmt.Errorf("ask leader %s of epoch %d to hand off to %s: %w", s.podName(a.Leader), a.Epoch, s.podName(a.Target), err)
	}
	log.FromContext(ctx).Info("Requested a handoff", "leader", a.Leader, "epoch", a.Epoch, "target", a.Target, "id", accepted.ID)
	return nil
}

// create creates an object. It is not an error if the object exists and belongs to the quorum. An
// object with another owner is left alone.
func (r *MetadataQuorumReconciler) create(ctx context.Context, mq *v1alpha1.MetadataQuorum, obj client.Object, opts ...client.CreateOption) error {
	err := r.Create(ctx, obj, append(opts, fieldOwner)...)
	switch {
	case err == nil:
		return nil
	case apierrors.IsAlreadyExists(err):
		return r.checkExisting(ctx, mq, obj)
	}
	if refused := refusalOf(obj.GetName(), isPod(obj), err); refused != nil {
		return refused
	}
	return fmt.Errorf("create %s: %w", klog.KObj(obj), err)
}

func isPod(obj client.Object) bool {
	_, ok := obj.(*corev1.Pod)
	return ok
}

// createPod creates a Pod from a stored revision.
func (r *MetadataQuorumReconciler) createPod(ctx context.Context, s *scope, revision string, pod func(*resources.Stored) *corev1.Pod,
	opts ...client.CreateOption,
) error {
	rev := s.revision(revision)
	if rev == nil {
		return fmt.Errorf("ControllerRevision %s is gone", revision)
	}
	stored, err := resources.ReadRevision(rev)
	if err != nil {
		return cmp.Or(s.loadErr, err)
	}
	p := pod(stored)
	if addresses := s.obs.External.Addresses; addresses != "" {
		metav1.SetMetaDataAnnotation(&p.ObjectMeta, v1alpha1.AnnotationExternalAddresses, addresses)
	}
	resources.IgnoreLeavingVoters(p)
	// This must come before the Secret is mounted, because the mode of its files depends on fsGroup.
	resources.UnsetAssignedIDs(s.mq, p, r.usersAssigned)
	if err := s.security.mount(p); err != nil {
		return err
	}
	if len(p.Spec.ImagePullSecrets) == 0 {
		p.Spec.ImagePullSecrets = r.PullSecrets
	}
	return r.create(ctx, s.mq, p, opts...)
}

// checkExisting handles AlreadyExists. It reads the object from the API server, because the cache may
// lag and holds only labelled objects. If the object belongs to the quorum, it restores missing
// labels.
func (r *MetadataQuorumReconciler) checkExisting(ctx context.Context, mq *v1alpha1.MetadataQuorum, obj client.Object) error {
	live, err := r.metadata(ctx, obj)
	if err != nil {
		if apierrors.IsNotFound(err) { // deleted meanwhile; the next reconcile creates it
			return &refusal{Reason: v1alpha1.ReasonOldOwner, Message: fmt.Sprintf("%s was deleted just now; retrying", obj.GetName())}
		}
		return err
	}
	if err := ownershipConflict(mq, obj.GetObjectKind().GroupVersionKind().Kind, live); err != nil {
		return err
	}
	before := live.DeepCopy()
	if !resources.Relabel(live, obj.GetLabels()) {
		return nil
	}
	if err := r.Patch(ctx, live, client.MergeFromWithOptions(before, client.MergeFromWithOptimisticLock{}), fieldOwner); err != nil {
		return fmt.Errorf("restore the labels of %s: %w", klog.KObj(obj), err)
	}
	return nil
}

// ownershipConflict returns a refusal unless the object belongs to the quorum.
func ownershipConflict(mq *v1alpha1.MetadataQuorum, kind string, live metav1.Object) error {
	switch resources.OwnershipOf(mq, live) {
	case resources.Ours:
		return nil
	case resources.OldOwners:
		return &refusal{Reason: v1alpha1.ReasonOldOwner, Message: fmt.Sprintf("%s %s: belongs to a deleted MetadataQuorum of the same "+
			"name; waiting for the garbage collector", kind, live.GetName())}
	default:
		return &refusal{
			Reason: v1alpha1.ReasonNameConflict, Stalled: true,
			Message: fmt.Sprintf("%s %s: already exists and does not belong to this quorum; delete or rename it, or give the quorum another name",
				kind, live.GetName()),
		}
	}
}

// metadata reads an object's metadata uncached.
func (r *MetadataQuorumReconciler) metadata(ctx context.Context, obj client.Object) (*metav1.PartialObjectMetadata, error) {
	gvk, err := r.GroupVersionKindFor(obj)
	if err != nil {
		return nil, err
	}
	live := &metav1.PartialObjectMetadata{}
	live.SetGroupVersionKind(gvk)
	if err := r.APIReader.Get(ctx, client.ObjectKeyFromObject(obj), live); err != nil {
		return nil, fmt.Errorf("get %s %s: %w", gvk.Kind, klog.KObj(obj), err)
	}
	return live, nil
}

// fieldOwner names the operator in managed fields.
const fieldOwner = client.FieldOwner("kraft-operator")

// apply updates a shared object with server-side apply. The applied configuration includes the UID, so
// the request fails if the object was deleted or recreated meanwhile.
func (r *MetadataQuorumReconciler) apply(ctx context.Context, obj client.Object, uid types.UID) error {
	wanted, err := applyConfiguration(obj, uid)
	if err != nil {
		return err
	}
	if err := r.resetConflictingFields(ctx, obj, uid); err != nil {
		return err
	}
	// Force ownership, to revert manual changes to the fields that the operator renders.
	if err := r.Apply(ctx, wanted, fieldOwner, client.ForceOwnership); err != nil {
		return fmt.Errorf("apply %s: %w", klog.KObj(obj), err)
	}
	return nil
}

// applyCreated is like apply, and also removes fields that are no longer wanted. Server-side apply only
// removes fields that were applied before, so the fields that Create wrote are first converted to those.
func (r *MetadataQuorumReconciler) applyCreated(ctx context.Context, live, want client.Object) error {
	patch, err := csaupgrade.UpgradeManagedFieldsPatch(live, sets.New(string(fieldOwner)), string(fieldOwner))
	if err == nil && patch != nil {
		err = r.Patch(ctx, live, client.RawPatch(types.JSONPatchType, patch))
	}
	if err != nil {
		return fmt.Errorf("declare the fields of %s %s as applied: %w", resources.SharedKind(want), want.GetName(), err)
	}
	return r.apply(ctx, want, live.GetUID())
}

// resetConflictingFields reverts the manual changes that would make the apply invalid.
func (r *MetadataQuorumReconciler) resetConflictingFields(ctx context.Context, want client.Object, uid types.UID) error {
	meta := metav1.ObjectMeta{Namespace: want.GetNamespace(), Name: want.GetName()}
	switch want := want.(type) {
	case *corev1.Service:
		live := &corev1.Service{ObjectMeta: meta}
		return r.edit(ctx, live, uid, func(client.Object) { resources.PrepareForApply(live, want) })
	case *policyv1.PodDisruptionBudget:
		live := &policyv1.PodDisruptionBudget{ObjectMeta: meta}
		return r.edit(ctx, live, uid, func(client.Object) {
			if live.Spec.MaxUnavailable != nil { // a PDB cannot set both maxUnavailable and minAvailable
				live.Spec.MinAvailable, live.Spec.MaxUnavailable = want.Spec.MinAvailable, nil
			}
		})
	}
	return nil
}

// annotate sets one annotation, provided that the object still has this UID.
func (r *MetadataQuorumReconciler) annotate(ctx context.Context, obj client.Object, uid types.UID, key, value string) error {
	patch := fmt.Appendf(nil, `{"metadata":{"uid":%q,"annotations":{%q:%q}}}`, uid, key, value)
	if err := r.Patch(ctx, obj, client.RawPatch(types.MergePatchType, patch), fieldOwner); err != nil {
		return fmt.Errorf("annotate %s with %s: %w", klog.KObj(obj), key, err)
	}
	return nil
}

// unpark removes a PVC's parked annotation.
func (r *MetadataQuorumReconciler) unpark(ctx context.Context, claim client.Object, uid types.UID) error {
	patch := fmt.Appendf(nil, `{"metadata":{"uid":%q,"annotations":{%q:null}}}`, uid, v1alpha1.AnnotationParked)
	if err := r.Patch(ctx, claim, client.RawPatch(types.MergePatchType, patch), fieldOwner); err != nil {
		return fmt.Errorf("use %s again: %w", klog.KObj(claim), err)
	}
	return nil
}

// edit changes fields that other controllers also write. It uses optimistic locking, because the patch
// may replace whole lists.
func (r *MetadataQuorumReconciler) edit(ctx context.Context, obj client.Object, uid types.UID, change func(client.Object)) error {
	if err := r.APIReader.Get(ctx, client.ObjectKeyFromObject(obj), obj); err != nil {
		return client.IgnoreNotFound(err)
	}
	if obj.GetUID() != uid {
		return nil // recreated meanwhile; the next reconcile sees it
	}
	before := obj.DeepCopyObject().(client.Object)
	change(obj)
	if equality.Semantic.DeepEqual(before, obj) {
		return nil
	}
	patch := client.MergeFromWithOptions(before, client.MergeFromWithOptimisticLock{})
	if err := r.Patch(ctx, obj, patch, fieldOwner); err != nil {
		return fmt.Errorf("change %T %s: %w", obj, klog.KObj(obj), err)
	}
	return nil
}

// own adds or removes the quorum's owner reference, and leaves other references alone.
func own(mq *v1alpha1.MetadataQuorum, obj client.Object, yes bool) {
	owners := slices.DeleteFunc(obj.GetOwnerReferences(), func(o metav1.OwnerReference) bool { return o.UID == mq.UID })
	if yes {
		owners = append(owners, resources.Owner(mq))
	}
	obj.SetOwnerReferences(owners)
}

// acceptClaim records a restored PVC as formatted. It removes the user's accept-restored annotation,
// so that a later backup does not carry it to the next copy.
func (r *MetadataQuorumReconciler) acceptClaim(ctx context.Context, mq *v1alpha1.MetadataQuorum, a plan.AcceptClaim) error {
	err := r.edit(ctx, claimOf(mq, a.Name), a.UID, func(obj client.Object) {
		annotations := obj.GetAnnotations()
		if annotations == nil { // the annotation was removed meanwhile
			annotations = map[string]string{}
		}
		delete(annotations, v1alpha1.AnnotationAcceptRestored)
		if a.Formatted {
			annotations[v1alpha1.AnnotationFormatted] = string(a.UID)
		}
		obj.SetAnnotations(annotations)
	})
	if err == nil && a.Formatted {
		r.event(mq, claimOf(mq, a.Name), corev1.EventTypeNormal, event.ReasonRestoredClaimAccepted, event.ActionFormat,
			"restored PVC %s was accepted as the voter's disk", a.Name)
	}
	return err
}

// delete deletes an object, provided that it still has this UID.
func (r *MetadataQuorumReconciler) delete(ctx context.Context, obj client.Object, uid types.UID, options ...client.DeleteOption) error {
	options = append(options, client.Preconditions{UID: &uid}, client.PropagationPolicy(metav1.DeletePropagationBackground))
	err := r.Delete(ctx, obj, options...)
	if client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("delete %s: %w", klog.KObj(obj), err)
	}
	return nil
}

// deleteFormatPod gives no grace period to a Pod whose work is over. The API server does the same once the kubelet has
// reported the Pod's phase, but that takes seconds longer, and the member waits for the PVC meanwhile.
//
// For any other Pod, the kubelet must confirm that it has stopped. A format that ran after the member's first vote
// could give an emptied volume the same directory ID again.
func (r *MetadataQuorumReconciler) deleteFormatPod(ctx context.Context, s *scope, a plan.DeleteFormatPod) error {
	over := func(p plan.FormatPod) bool { return p.UID == a.UID && p.Phase == corev1.PodSucceeded && !p.Repeats }
	if slices.ContainsFunc(s.obs.FormatPods, over) {
		return r.delete(ctx, kube.PodRef(s.mq, a.Pod), a.UID, client.GracePeriodSeconds(0))
	}
	return r.delete(ctx, kube.PodRef(s.mq, a.Pod), a.UID)
}
