package controllers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/internal/kube"
	"github.com/kraft-operator/kraft-operator/controllers/internal/poll"
	"github.com/kraft-operator/kraft-operator/controllers/internal/printable"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// scope is the state of one reconcile: the planner's Observation, and the objects behind it that act
// needs.
type scope struct {
	mq     *v1alpha1.MetadataQuorum
	obs    plan.Observation
	cached bool                 // the objects come from the cache and may be stale, so no action may be based on them
	from   client.Reader        // the cache or the API server
	listed map[types.UID]string // resource versions of the listed Pods and PVCs, to tell when the cache has caught up

	// load reads the content of a large revision, which revisions lacks until the method revision is called. The first
	// failure is kept in loadErr, and fails the observation.
	load    func(*appsv1.ControllerRevision) error
	loadErr error

	image       string                      // the image of the wanted revision
	imageSource *v1alpha1.ImageSourceStatus // nil unless spec.image is set, or this operator has seen it removed
	// imageFromClaims is true if no revision is left of a quorum that has run, so that its PVCs decide the image.
	imageFromClaims bool

	shared    []resources.Object
	services  map[int32]*corev1.Service // the members' own Services, by node ID
	outside   outside
	revisions []appsv1.ControllerRevision // this quorum's revisions, sorted by revision number
	unstored  *resources.Stored           // the wanted revision, if it is valid and not stored yet
	targets   []Target                    // members that have an address
	handoff   *status.Handoff             // the member's report from which obs.Handoff was derived
	answers   []*status.Member
	mounting  []int32   // members whose Pods mount their Secrets
	security  *security // nil: the quorum has no certificates
	backup    backup

	labels map[types.UID]map[string]string // labels to restore, by object
	// overQuota holds each member Pod's value of annotationOverQuota, by the Pod's name.
	overQuota map[string]string
	// secretsHidden is true if the operator may not read the Secrets, so that obs.OwnedSecrets is incomplete.
	secretsHidden bool
	// earlierVolumes is the warning about the PVs of an earlier quorum with this name, or "".
	earlierVolumes string
	crdProblem     *string                   // as in the reconciler
	recoveries     []v1alpha1.QuorumRecovery // for this quorum, oldest first

	// responses has one entry for each target, which is nil if the target did not respond. The field answers
	// holds only the valid responses.
	responses []*status.Member
	// responsesCurrent is false if the responses were already reported or do not cover all targets. They then
	// serve only to find out whether there is work, not to update the status.
	responsesCurrent bool

	results plan.Results // the results of the actions executed so far
	// handoffRequested is true once a handoff request has been sent, whatever its result.
	handoffRequested bool
	// step is the step that is being executed.
	step plan.Step
}

// polledAt returns when the members were polled. Their responses become stale sooner than the rest of
// the observation.
func (s *scope) polledAt() time.Time {
	if s.obs.View == nil {
		return s.obs.Now
	}
	return s.obs.View.At
}

// rendered returns the desired state of a shared object.
func (s *scope) rendered(kind plan.Kind, name string) client.Object {
	for _, o := range s.shared {
		if resources.SharedKind(o) == kind && o.GetName() == name {
			return o
		}
	}
	panic(fmt.Sprintf("%s %s is not a shared object of %s", kind, name, s.mq.Name))
}

// revision returns a revision with its content, or nil.
func (s *scope) revision(name string) *appsv1.ControllerRevision {
	for i := range s.revisions {
		if s.revisions[i].Name == name {
			s.loadContent(&s.revisions[i])
			return &s.revisions[i]
		}
	}
	return nil
}

func (s *scope) loadContent(rev *appsv1.ControllerRevision) {
	if rev.Data.Raw == nil && s.loadErr == nil {
		s.loadErr = s.load(rev)
	}
}

// podName is how messages name a member.
func (s *scope) podName(nodeID int32) string { return plan.PodName(s.mq.Name, nodeID) }

func (s *scope) member(nodeID int32) (Target, bool) {
	i := slices.IndexFunc(s.targets, func(t Target) bool { return t.NodeID == nodeID })
	if i < 0 {
		return Target{}, false
	}
	return s.targets[i], true
}

// observe makes all reads of a reconcile, from the cache or from the API server. Members that do not
// respond are part of the observation, not an error.
func (r *MetadataQuorumReconciler) observe(ctx context.Context, mq *v1alpha1.MetadataQuorum, cached bool) (*scope, error) {
	if err := SpecError(mq); err != nil {
		return nil, err
	}
	s := &scope{mq: mq, labels: map[types.UID]map[string]string{}, cached: cached, from: r.APIReader, crdProblem: r.crdProblem.Load()}
	s.load = func(rev *appsv1.ControllerRevision) error { return kube.LoadRevision(ctx, r.APIReader, rev) }
	if cached {
		s.from = r.Client
	}
	s.obs.Now = r.now() // needed early to decide whether a restart is due
	s.obs.Want = wantOf(mq, r.DefaultImage)
	s.obs.Want.DNSCacheTTL = r.DNSCacheTTL
	s.obs.Memory = memoryOf(mq)
	// The order matters: each function needs results of earlier ones.
	for _, read := range []func(context.Context, *scope) error{
		r.observeIdentity,
		r.observeClaims,         // needs the identity record
		r.observeRevisions,      // needs the cluster ID and the pinned image
		r.observeMemberServices, // needs the revisions
		r.observePods,           // needs the PVCs and the wanted revision
		r.observeOwnedSecrets,   // needs the Secrets, which observePods reads
		r.observeAdoption,       // needs the Pods
		r.observeEarlierVolumes, // needs the PVCs
		r.observeBackup,         // needs the backup's Pod, which observePods finds
		r.observeQuorum,         // needs the Pods' addresses; runs late, so that the responses are fresh
		r.observeBackupProgress, // needs the leader's response
		r.observeExternal,       // needs the list of members
		r.observeRecoveries,     // needs to know whether there is a leader
		r.observeNamespace,      // needs the voter set
		r.observeShared,         // needs the voter set, for the PDB
		r.observeFreeNodes,      // needs the voters' progress
		r.observeBindings,       // runs last, because a PV can be bound at any time
	} {
		if err := read(ctx, s); err != nil {
			return s, cmp.Or(s.loadErr, err)
		}
	}
	s.observeStableImage()
	if err := s.checkConfigSupport(); err != nil {
		return nil, err
	}
	if err := s.planSecurity(); err != nil {
		return nil, err
	}
	s.obs.Security = securityFact(s.security)
	s.obs.Now = r.now()
	slices.SortFunc(s.obs.Conflicts, func(a, b plan.Conflict) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	return s, s.loadErr
}

func wantOf(mq *v1alpha1.MetadataQuorum, defaultImage string) plan.Want {
	spec := v1alpha1.Resolve(&mq.Spec)
	w := plan.Want{
		Namespace: mq.Namespace, Name: mq.Name, UID: mq.UID,
		Deleting: mq.DeletionTimestamp != nil, Paused: *spec.Paused, Hibernated: *spec.Hibernated,
		Image:  defaultImage,
		Voters: *spec.Voters.Replicas, Observers: *spec.Observers.Replicas, Size: spec.Storage.Size.Value(),
		MaxUnavailable:   v1alpha1.MaxUnavailableObservers(spec),
		FetchTimeout:     spec.Raft.FetchTimeout.Duration,
		MinReady:         time.Duration(*spec.Rollout.MinReadySeconds) * time.Second,
		LeaderTrial:      spec.Rollout.LeaderTrial.Duration,
		LeaderTrialSet:   mq.Spec.Rollout != nil && mq.Spec.Rollout.LeaderTrial != nil,
		MemberTimeout:    spec.Rollout.MemberTimeout.Duration,
		HandoffMaxPause:  spec.Rollout.Handoff.MaxPause.Duration,
		HandoffCatchUp:   spec.Rollout.Handoff.CatchUpTimeout.Duration,
		DeleteWithQuorum: *spec.Storage.WhenDeleted == v1alpha1.Delete,
		DeleteWhenScaled: *spec.Storage.WhenScaled == v1alpha1.Delete,
		RestartedAt:      kube.TimeOf(spec.Rollout.RestartedAt),
	}
	w.Mode, w.Migrate = string(*spec.Storage.AccessMode), *spec.Storage.Migrate
	if spec.Storage.StorageClassName != nil {
		w.Class = *spec.Storage.StorageClassName
	}
	if spec.Storage.VolumeAttributesClassName != nil {
		w.AttributesClass = *spec.Storage.VolumeAttributesClassName
	}
	if spec.ClusterID != nil {
		w.ClusterID = *spec.ClusterID
	}
	if spec.Image != nil {
		w.Image = *spec.Image
	}
	return w
}

// orphan records an object of this quorum that has lost its owner reference or a label.
func (s *scope) orphan(kind plan.Kind, obj metav1.Object) {
	if kind != plan.KindPod { // observePods has relabelled Pods
		s.relabel(obj, resources.Labels(s.mq))
	}
	if metav1.GetControllerOf(obj) == nil || s.labels[obj.GetUID()] != nil {
		s.obs.Orphans = append(s.obs.Orphans, plan.Orphan{Kind: kind, Name: obj.GetName(), UID: obj.GetUID()})
	}
}

func (s *scope) labelled() []client.ListOption {
	if s.cached {
		return []client.ListOption{client.InNamespace(s.mq.Namespace), client.MatchingFields{quorumIndex: s.mq.Name}}
	}
	return []client.ListOption{client.InNamespace(s.mq.Namespace), client.MatchingLabels{v1alpha1.LabelQuorum: s.mq.Name}}
}

// list lists the quorum's objects of one kind, and records their resource versions.
func (s *scope) list(ctx context.Context, list client.ObjectList) error {
	if err := s.from.List(ctx, list, s.labelled()...); err != nil {
		return err
	}
	if s.listed == nil {
		s.listed = map[types.UID]string{}
	}
	return meta.EachListItem(list, func(item runtime.Object) error {
		obj := item.(client.Object)
		s.listed[obj.GetUID()] = obj.GetResourceVersion()
		return nil
	})
}

func (r *MetadataQuorumReconciler) observeIdentity(ctx context.Context, s *scope) error {
	cm := kube.IdentityRef(s.mq)
	err := s.from.Get(ctx, client.ObjectKeyFromObject(cm), cm)
	if apierrors.IsNotFound(err) && s.cached && s.mq.Status.ClusterID != "" { // the cache holds only labelled objects
		err = r.APIReader.Get(ctx, client.ObjectKeyFromObject(cm), cm)
	}
	switch {
	case apierrors.IsNotFound(err):
		return nil
	case err != nil:
		return fmt.Errorf("get the identity record: %w", err)
	case resources.OwnershipOf(s.mq, cm) != resources.Ours:
		s.addConflict(plan.KindConfigMap, cm)
		return nil
	}
	s.orphan(plan.KindConfigMap, cm)
	if s.obs.Identity, err = resources.ReadIdentity(cm); err != nil {
		s.obs.Unreadable = err.Error()
	}
	return nil
}

func (r *MetadataQuorumReconciler) observeClaims(ctx context.Context, s *scope) error {
	var list corev1.PersistentVolumeClaimList
	if err := s.list(ctx, &list); err != nil {
		return fmt.Errorf("list PVCs: %w", err)
	}
	expected := s.expected(func(m v1alpha1.MemberStatus) string { return m.Claim })
	claims, err := withUnlabelled(ctx, r.APIReader, s.mq.Namespace, list.Items, expected, s.provenClaim)
	if err != nil {
		return err
	}
	for i := range claims {
		pvc := &claims[i]
		if s.provenClaim(pvc) {
			s.relabelClaim(pvc)
		}
		_, mayHoldData := resources.Recognize(s.mq, plan.KindClaim, pvc)
		if !mayHoldData || resources.OwnershipOf(s.mq, pvc) == resources.OldOwners {
			s.foundForeign(pvc, false)
			continue
		}
		c := s.claimFact(pvc)
		c.Exposed = c.Exposed || s.labels[pvc.UID] != nil || !resources.HasClaimMetadata(s.mq, pvc)
		if at := slices.IndexFunc(s.mq.Status.Members, func(m v1alpha1.MemberStatus) bool { return m.Claim == c.Name }); at >= 0 {
			c.Resize.Since = kube.TimeOf(s.mq.Status.Members[at].ExpansionPendingSince)
		}
		s.obs.Claims = append(s.obs.Claims, c)
	}
	slices.SortFunc(s.obs.Claims, func(a, b plan.Claim) int {
		return cmp.Or(cmp.Compare(a.NodeID, b.NodeID), cmp.Compare(a.Name, b.Name))
	})
	return nil
}

// claimFact converts a PVC that may hold the quorum's data, even if the operator cannot use it.
func (s *scope) claimFact(pvc *corev1.PersistentVolumeClaim) plan.Claim {
	c, err := resources.ReadClaim(pvc, s.mq.UID)
	if ref := metav1.GetControllerOf(pvc); ref != nil && ref.UID != s.mq.UID {
		err = fmt.Errorf("it belongs to %s %s", ref.Kind, ref.Name)
	}
	if err != nil {
		c = plan.Claim{Name: pvc.Name, UID: pvc.UID, NodeID: -1, Unusable: printable.Note(err.Error())}
		c.Owned = metav1.IsControlledBy(pvc, s.mq)
		if id, ok := resources.NodeID(pvc.Labels); ok {
			c.NodeID = id
		}
	}

	cloned := pvc.Spec.DataSource != nil && pvc.Spec.DataSource.Kind == string(plan.KindClaim)
	c.Renamed = cloned || !resources.IsClaimName(s.mq.Name, pvc.Name)
	return c
}

func (r *MetadataQuorumReconciler) observePods(ctx context.Context, s *scope) error {
	var list corev1.PodList
	if err := s.list(ctx, &list); err != nil {
		return fmt.Errorf("list Pods: %w", err)
	}
	pods, err := withUnlabelled(ctx, r.APIReader, s.mq.Namespace, list.Items, s.expectedPods(), controlledBy[*corev1.Pod](s.mq))
	if err != nil {
		return err
	}
	s.overQuota = map[string]string{}
	for i := range pods {
		pod := &pods[i]
		if pod.Name == plan.BackupPodName(s.mq.Name) {
			s.backup.live = pod
			continue
		}
		deselected := resources.FillInNodeID(s.mq, pod)
		zoneUnknown := false
		if metav1.IsControlledBy(pod, s.mq) && resources.OwnershipOf(s.mq, pod) == resources.Ours {
			labels := resources.LabelsOfPod(s.mq, pod.Name)
			zoneUnknown = !r.addZone(ctx, pod, labels)
			s.relabel(pod, labels)
		}
		id, ok := resources.NodeID(pod.Labels)
		switch {
		case !ok:
			// The Pod has the quorum label but no node ID, so it is not the operator's. If the quorum needs its
			// name, the attempt to create that Pod reports the conflict.
		case resources.OwnershipOf(s.mq, pod) != resources.Ours || !s.onOurClaim(pod):
			s.foundForeign(pod, s.needsPodName(pod.Name))
			continue
		case resources.Recovers(pod):
			s.obs.RecoverPods = append(s.obs.RecoverPods, formatPodFact(pod, id))
		case pod.Labels[v1alpha1.LabelFormat] != "":
			s.obs.FormatPods = append(s.obs.FormatPods, formatPodFact(pod, id))
		default:
			fact := memberPodFact(pod, id)
			fact.Zone, fact.ZoneUnknown = pod.Labels[corev1.LabelTopologyZone], zoneUnknown
			fact.Deselected = deselected
			s.obs.Pods = append(s.obs.Pods, fact)
			s.overQuota[pod.Name] = pod.Annotations[annotationOverQuota]
			if resources.MountsSecret(pod) {
				s.mounting = append(s.mounting, id)
			}
			if pod.Status.PodIP != "" && pod.Status.Phase == corev1.PodRunning {
				s.targets = append(s.targets, Target{NodeID: id, IP: pod.Status.PodIP, Host: resources.Host(s.mq, id)})
			}
		}
		if ok {
			s.orphan(plan.KindPod, pod)
		}
	}
	slices.SortFunc(s.obs.Pods, func(a, b plan.Pod) int {
		return cmp.Or(cmp.Compare(a.NodeID, b.NodeID), cmp.Compare(a.Name, b.Name))
	})
	slices.SortFunc(s.obs.FormatPods, func(a, b plan.FormatPod) int { return cmp.Compare(a.NodeID, b.NodeID) })
	slices.SortFunc(s.targets, func(a, b Target) int { return cmp.Compare(a.NodeID, b.NodeID) })
	s.obs = plan.ScreenClaims(s.obs)
	s.obs.Revision.PlacedAlike = s.placedAlike(v1alpha1.PoolObservers)
	s.obs.Revision.VotersPlacedAlike = s.placedAlike(v1alpha1.PoolVoters)
	s.obs.Revision.SameQuota = s.sameQuota()
	if err := r.observeSecurity(ctx, s); err != nil { // it may mark more Pods as outdated
		return err
	}
	r.observeUnusedClaims(s, pods)
	r.observePinnedNodes(ctx, s)
	r.observeWarnings(ctx, s)
	return nil
}

// placedAlike reports whether a member of the pool that has a node has the same scheduling requirements as
// the wanted revision. That is trivially true if all such members have the wanted revision, as during a
// restart.
func (s *scope) placedAlike(pool string) bool {
	placed := slices.DeleteFunc(slices.Clone(s.obs.Pods), func(p plan.Pod) bool {
		return p.Node == "" || p.Rejected || v1alpha1.Pool(p.NodeID) != pool
	})
	if known := s.revision(s.obs.Revision.Name) != nil || s.unstored != nil; !known || len(placed) == 0 {
		return false
	}
	others := slices.DeleteFunc(placed, func(p plan.Pod) bool { return p.Revision == s.obs.Revision.Name })
	return len(others) == 0 || slices.ContainsFunc(others, func(p plan.Pod) bool {
		wanted, other := s.stored(s.obs.Revision.Name), s.stored(p.Revision)
		return wanted != nil && other != nil && resources.PlacedAlike(s.mq.Name, pool, wanted, other)
	})
}

// sameQuota returns the older revisions in use that give observers the same resource requests and
// placement as the wanted revision.
func (s *scope) sameQuota() []string {
	var names []string
	for _, old := range s.obs.Revisions {
		if !slices.ContainsFunc(s.obs.Pods, func(p plan.Pod) bool { return p.Revision == old.Name }) {
			continue
		}
		wanted, other := s.stored(s.obs.Revision.Name), s.stored(old.Name)
		if wanted != nil && other != nil && resources.PlacedAlike(s.mq.Name, v1alpha1.PoolObservers, wanted, other) {
			names = append(names, old.Name)
		}
	}
	return names
}

// stored returns the content of a revision, or nil if it cannot be read.
func (s *scope) stored(name string) *resources.Stored {
	if name == s.obs.Revision.Name && s.unstored != nil {
		return s.unstored
	}
	if rev := s.revision(name); rev != nil {
		if stored, err := resources.ReadRevision(rev); err == nil {
			return stored
		}
	}
	return nil
}

// onOurClaim reports whether a Pod has an owner or mounts one of the quorum's PVCs. An orphaned Pod
// may be left over from an earlier cluster of the same name.
func (s *scope) onOurClaim(pod *corev1.Pod) bool {
	return metav1.GetControllerOf(pod) != nil ||
		slices.ContainsFunc(s.obs.Claims, func(c plan.Claim) bool { return c.Name == resources.ClaimOf(pod) })
}

// needsPodName reports whether a PVC in use needs a Pod with this name.
func (s *scope) needsPodName(name string) bool {
	return slices.ContainsFunc(s.obs.Claims, func(c plan.Claim) bool {
		formats := c.FormattedFor == "" && name == plan.FormatPodName(s.mq.Name, c.NodeID)
		recovers := c.Recovery != nil && name == plan.RecoverPodName(s.mq.Name, c.NodeID)
		return !c.Parked && (name == s.podName(c.NodeID) || formats || recovers)
	})
}

// observeRevisions finds the wanted revision and the older ones.
func (r *MetadataQuorumReconciler) observeRevisions(ctx context.Context, s *scope) error {
	list, err := s.listRevisions(ctx)
	if err != nil {
		return fmt.Errorf("list ControllerRevisions: %w", err)
	}
	expected := append(s.expected(func(m v1alpha1.MemberStatus) string { return m.Revision }), s.mq.Status.Revision)
	revisions, err := withUnlabelled(ctx, r.APIReader, s.mq.Namespace, list.Items, expected, controlledBy[*appsv1.ControllerRevision](s.mq))
	if err != nil {
		return err
	}
	var foreign []metav1.Object
	for _, rev := range revisions {
		if resources.OwnershipOf(s.mq, &rev) != resources.Ours || !s.revisionOfOurCluster(rev) {
			foreign = append(foreign, &rev)
			continue
		}
		s.revisions = append(s.revisions, rev)
		s.orphan(plan.KindControllerRevision, &rev)
	}
	slices.SortFunc(s.revisions, func(a, b appsv1.ControllerRevision) int {
		return cmp.Or(cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.Name, b.Name))
	})
	s.obs.CopiedFrom = s.copiedFrom()
	var configs corev1.ConfigMapList
	if err := r.List(ctx, &configs, s.labelled()...); err != nil {
		return fmt.Errorf("list ConfigMaps: %w", err)
	}
	configs.Items, err = withUnlabelled(ctx, r.APIReader, s.mq.Namespace, configs.Items, expected, controlledBy[*corev1.ConfigMap](s.mq))
	if err != nil {
		return err
	}
	config := map[string]*corev1.ConfigMap{}
	for i := range configs.Items {
		cm := &configs.Items[i]
		switch {
		case resources.OwnershipOf(s.mq, cm) == resources.Ours && s.ofOurCluster(cm):
			config[cm.Name] = cm
			if cm.Name != plan.IdentityName(s.mq.Name) {
				s.orphan(plan.KindConfigMap, cm)
			}
		case cm.Name != plan.IdentityName(s.mq.Name):
			foreign = append(foreign, cm)
		}
	}

	if err := s.resolveImage(); err != nil {
		return err
	}
	wanted := resources.RevisionName(s.mq, s.image)
	for _, obj := range foreign {
		s.foundForeign(obj, obj.GetName() == wanted)
	}
	s.obs.Revision = plan.Revision{Name: wanted, Config: config[wanted] != nil}
	for i, rev := range s.revisions {
		if forVoters := resources.VotersRevision(&rev); forVoters != rev.Name {
			if s.obs.VotersRevisions == nil {
				s.obs.VotersRevisions = map[string]string{}
			}
			s.obs.VotersRevisions[rev.Name] = forVoters
		}
		if rev.Name == wanted {
			s.obs.Revision.Stored, s.obs.Revision.Newest = true, i == len(s.revisions)-1
			continue
		}
		if resources.VotersRevision(&rev) == resources.VotersRevisionName(s.mq, s.image) {
			s.obs.Revision.VotersAlike = append(s.obs.Revision.VotersAlike, rev.Name)
		}
		old := plan.OldRevision{Name: rev.Name, UID: rev.UID}
		if cm := config[rev.Name]; cm != nil {
			old.Config = cm.UID
		}
		s.obs.Revisions = append(s.obs.Revisions, old)
	}
	if !s.obs.Revision.Stored {
		s.unstored, err = resources.Render(s.mq, s.clusterID(), s.image)
		return s.rejectRevision(err)
	}
	return nil
}

// ofOurCluster reports whether a revision or ConfigMap has an owner or configures this cluster ID.
// Their names depend only on the spec, so an orphan may belong to an earlier cluster of the same name.
func (s *scope) ofOurCluster(obj client.Object) bool {
	id := s.clusterID()
	return metav1.GetControllerOf(obj) != nil || id == "" || resources.Configures(obj, id)
}

// revisionOfOurCluster takes a copy, so that the content of a large revision is not kept.
func (s *scope) revisionOfOurCluster(rev appsv1.ControllerRevision) bool {
	if metav1.GetControllerOf(&rev) == nil {
		s.loadContent(&rev)
	}
	return s.ofOurCluster(&rev)
}

func (s *scope) clusterID() string {
	if s.obs.Identity == nil {
		return ""
	}
	return s.obs.Identity.ClusterID
}

// observeShared compares the shared objects with their desired state.
func (r *MetadataQuorumReconciler) observeShared(ctx context.Context, s *scope) error {
	s.shared = resources.Shared(s.mq, plan.Budget(s.obs))
	if plan.RestorePending(s.obs) {
		s.shared = append(s.shared, resources.RestoreAccount(s.mq))
	}
	for _, want := range s.shared {
		switch fact, foreign, err := r.compareShared(ctx, s, want); {
		case err != nil:
			return err
		case foreign != nil:
			s.addConflict(fact.Kind, foreign)
		default:
			s.obs.Shared = append(s.obs.Shared, fact)
		}
	}
	return nil
}

// compareShared compares an object with its desired state, or returns it as foreign if it has another
// owner. An object that is not in the cache is fetched from the API server, because a foreign one may have
// no label.
func (r *MetadataQuorumReconciler) compareShared(ctx context.Context, s *scope, want resources.Object) (fact plan.Shared, foreign metav1.Object, err error) {
	live := want.DeepCopyObject().(resources.Object)
	err = r.Get(ctx, client.ObjectKeyFromObject(want), live)
	if err == nil && !s.cached && s.budgetNeedsRereading(live, want) {
		live = kube.BudgetRef(s.mq, want.GetName())
		err = r.APIReader.Get(ctx, client.ObjectKeyFromObject(want), live)
	} else if apierrors.IsNotFound(err) {
		err = r.APIReader.Get(ctx, client.ObjectKeyFromObject(want), live)
	}
	if pdb, ok := live.(*policyv1.PodDisruptionBudget); ok && err == nil && resources.OwnershipOf(s.mq, pdb) == resources.Ours {
		s.observeBudget(pdb, want.(*policyv1.PodDisruptionBudget))
	}
	fact = plan.Shared{Kind: resources.SharedKind(want), Name: want.GetName(), UID: live.GetUID()}
	switch {
	case apierrors.IsNotFound(err):
		fact.State, fact.UID = plan.SharedAbsent, ""
	case err != nil:
		return fact, nil, fmt.Errorf("get %s %s: %w", fact.Kind, fact.Name, err)
	case resources.OwnershipOf(s.mq, live) != resources.Ours:
		foreign = live
	default:
		fact.State = stateOf(live, want)
	}
	return fact, foreign, nil
}

// stateOf compares a live object of the quorum with its desired state.
func stateOf(live, want resources.Object) plan.SharedState {
	switch {
	case live.GetDeletionTimestamp() != nil:
		return plan.SharedDeleting
	case resources.Current(live, want):
		return plan.SharedCurrent
	}
	return plan.SharedOutdated
}

// errNotPolled ends a cached observation when the poller has no responses yet. The function observe
// returns the partial scope with this error, so that the caller can schedule a poll of its targets.
var errNotPolled = errors.New("the members have not been polled yet")

// observeQuorum gets the status of all members, from the poller if the observation is cached. It
// ignores a response with another cluster or node ID, which comes from a process that has reused the
// Pod's IP.
func (r *MetadataQuorumReconciler) observeQuorum(ctx context.Context, s *scope) error {
	due := r.now().Add(poll.StatusTimeout)
	switch {
	case s.obs.Identity == nil:
		s.targets, s.responsesCurrent = nil, true
	case s.cached:
		s.responses, s.responsesCurrent = r.poller.Responses(client.ObjectKeyFromObject(s.mq), s.targets)
		if s.responses == nil && !s.responsesCurrent {
			return errNotPolled
		}
		s.obs.PollErrors = r.poller.Errors(client.ObjectKeyFromObject(s.mq))
	default:
		s.responses, s.obs.PollErrors = r.Admin.Look(ctx, s.targets)
		s.responsesCurrent = true
	}
	var answers []*status.Member
	for i, m := range s.responses {
		if m != nil && m.ClusterID == s.obs.Identity.ClusterID && m.NodeID == s.targets[i].NodeID {
			answers = append(answers, m)
		}
	}
	s.obs.Now = r.now()
	s.answers = answers
	s.obs.View = viewOf(answers, s.obs.Now)
	if v := s.obs.View; v != nil && v.At.After(due) {
		v.At = due // a longer wait for a silent member has aged the other members' responses
	}
	s.obs.Survivors = survivorsOf(answers)
	s.obs.Restored = restoredFact(answers)
	if !s.obs.Want.Hibernated { // when all members stop at once, the leader's handoff is expected to fail
		s.handoff = newestHandoff(answers)
	}
	s.obs.Handoff = handoffFact(s.handoff, s.obs.Memory, s.obs.Now)
	for i := range s.obs.Pods {
		p := &s.obs.Pods[i]
		p.Silent = p.Silent && !slices.ContainsFunc(answers, func(m *status.Member) bool { return m.NodeID == p.NodeID })
	}
	return nil
}
