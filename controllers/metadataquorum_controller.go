package controllers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/events"
	"k8s.io/client-go/util/workqueue"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
)

// MetadataQuorumReconciler makes the cluster what MetadataQuorum resources ask for.
type MetadataQuorumReconciler struct {
	client.Client               // cached reads, writes
	APIReader     client.Reader // reads that a stale copy would make dangerous
	Recorder      events.EventRecorder
	Admin         QuorumAdmin
	// DefaultImage is what members run whose resource names no image: pinned
	// when a quorum is created, followed with upgradePolicy Follow.
	DefaultImage string
	// PullSecrets are given to Pods whose template names none. They are no part of a revision: a change restarts nobody.
	PullSecrets []corev1.LocalObjectReference
	// Render makes what a new revision stores; resources.Render when nil.
	Render func(mq *v1alpha1.MetadataQuorum, clusterID, image string) (*resources.Stored, error)
	// Now is the clock; time.Now when nil.
	Now func() time.Time
	// MaxPoll bounds the time between two looks at a quorum, and the back-off
	// after failed passes; zero leaves the one to the planner and the other at
	// maxBackOff.
	MaxPoll time.Duration

	acted         sync.Map // when something was done last, by the names of quorums
	routeVersions sync.Map // servedVersion, by route kind
	zones         nodeZones
	secrets       sync.Map      // keptSecrets, likewise
	warnings      sync.Map      // keptWarnings, likewise
	turns         chan struct{} // holds one of each pass that has a turn; nil: none needs one
	pace          *pace         // of passes on the cache; nil: none waits
	cache         cache.Cache   // for kinds that a cluster may lack; nil without a manager
	usersAssigned bool          // the cluster gives each namespace its own user ids, as OpenShift does
}

// Least privilege: no write to any spec of ours. Nodes and volumes are read to tell a disk that is lost with its
// machine; without that right such a one is waited for. Deletion is asked for where an orphan may need its
// owner back: clusters that guard owner references, as OpenShift, let only those set one who may delete the object.
// Events are read to tell why a Pod does not start; without that right the condition only points to them.
//
// +kubebuilder:rbac:groups=kraft-operator.io,resources=metadataquorums,verbs=get;list;watch
// +kubebuilder:rbac:groups=kraft-operator.io,resources=metadataquorums/status,verbs=update
// +kubebuilder:rbac:groups="",resources=pods,verbs=get;list;watch;create;patch;delete
// +kubebuilder:rbac:groups="",resources=pods/eviction,verbs=create
// +kubebuilder:rbac:groups="",resources=persistentvolumeclaims,verbs=get;list;watch;create;patch;delete
// +kubebuilder:rbac:groups="",resources=configmaps,verbs=get;list;watch;create;patch;delete
// +kubebuilder:rbac:groups="",resources=services;serviceaccounts,verbs=get;list;watch;create;patch;delete
// +kubebuilder:rbac:groups="",resources=persistentvolumes,verbs=get
// +kubebuilder:rbac:groups="",resources=nodes,verbs=list
// +kubebuilder:rbac:groups=policy,resources=poddisruptionbudgets,verbs=get;list;watch;create;patch;delete
// +kubebuilder:rbac:groups=apps,resources=controllerrevisions,verbs=get;list;watch;create;patch;delete
// +kubebuilder:rbac:groups=events.k8s.io,resources=events,verbs=list;create;patch
// +kubebuilder:rbac:groups=coordination.k8s.io,resources=leases,verbs=get;create;update,namespace=system
// +kubebuilder:rbac:groups="",resources=events,verbs=create;patch,namespace=system
// +kubebuilder:rbac:groups="",resources=pods,verbs=get,namespace=system

// Reconcile makes one pass. All judgement is in the packages plan and access; the rest moves data.
func (r *MetadataQuorumReconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	get, cancel := context.WithTimeout(ctx, reconcileTimeout)
	defer cancel()
	mq := &v1alpha1.MetadataQuorum{}
	if err := r.Get(get, req.NamespacedName, mq); err != nil {
		if apierrors.IsNotFound(err) {
			forgetMetrics(req.Namespace, req.Name)
			r.acted.Delete(req.NamespacedName)
			r.secrets.Delete(req.NamespacedName)
			r.warnings.Delete(req.NamespacedName)
			return ctrl.Result{}, nil // deletion needs no work of ours; a new resource of this name wakes us up
		}
		return ctrl.Result{}, fmt.Errorf("get MetadataQuorum: %w", err)
	}

	// The cache comes first: most of the time there is nothing to do, and then a pass costs the API server nothing.
	if !r.cacheMayBeStale(mq) {
		defer r.pace.begin()()
		look, cancel := context.WithTimeout(ctx, reconcileTimeout)
		defer cancel()
		s, err := r.observe(look, mq, true)
		if err != nil {
			return retry(fmt.Errorf("observe: %w", err))
		}
		if step := plan.Next(s.obs); len(step.Actions) == 0 {
			return r.conclude(look, s, step, nil)
		}
	}
	// What is to be done is decided anew, on what the API server itself tells: acting on a stale copy could restart a second
	// voter, give a second claim the right to format, or roll back an image.
	ctx, giveBack, err := r.takeTurn(ctx)
	if err != nil {
		return ctrl.Result{}, err
	}
	defer giveBack()
	ctx, end := context.WithTimeout(ctx, reconcileTimeout)
	defer end()
	mq = &v1alpha1.MetadataQuorum{}
	if err := r.APIReader.Get(ctx, req.NamespacedName, mq); err != nil {
		return retry(client.IgnoreNotFound(err))
	}
	s, err := r.observe(ctx, mq, false)
	if err != nil {
		return retry(fmt.Errorf("observe: %w", err))
	}
	step := plan.Next(s.obs)
	if len(step.Actions) > 0 {
		r.acted.Store(req.NamespacedName, r.now())
	}
	return r.conclude(ctx, s, step, r.act(ctx, s, step))
}

// conclude reports what a pass has come to, and says when to look again.
func (r *MetadataQuorumReconciler) conclude(ctx context.Context, s *scope, step plan.Step, actErr error) (ctrl.Result, error) {
	again, err := r.report(ctx, s, step, actErr)
	if err := errors.Join(ignoreRefusal(actErr), err, r.reportRecovery(ctx, s, step)); err != nil {
		return retry(err)
	}
	wait := step.RequeueAfter
	if out := outcomeOf(step, actErr); out.failed && out.stalled {
		wait = max(wait, refusedPoll)
	}
	priority := 0
	if len(step.Actions) == 0 {
		priority = handler.LowPriority // a change of somebody's wishes goes first
	}
	return ctrl.Result{RequeueAfter: r.next(wait, again), Priority: &priority}, nil
}

// cacheLag is how long the cache may take to show what was written. Only words
// in the status depend on it.
const cacheLag = 5 * time.Second

// ahead: the cache may not show yet what has just been done, or there is a new
// spec, for which something will have to be.
func (r *MetadataQuorumReconciler) cacheMayBeStale(mq *v1alpha1.MetadataQuorum) bool {
	at, acted := r.acted.Load(client.ObjectKeyFromObject(mq))
	return mq.Generation != mq.Status.ObservedGeneration || acted && r.now().Sub(at.(time.Time)) < cacheLag
}

// conflictDelay is when a pass is repeated whose write met a newer object.
const conflictDelay = 50 * time.Millisecond

// retry turns the error of a pass into what the queue should do. A conflict is
// no failure: somebody wrote first, and the next pass sees what.
func retry(err error) (ctrl.Result, error) {
	if onlyConflicts(err) {
		return ctrl.Result{RequeueAfter: conflictDelay}, nil
	}
	return ctrl.Result{}, err
}

// onlyConflicts looks through joined errors.
func onlyConflicts(err error) bool {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, e := range joined.Unwrap() {
			if !onlyConflicts(e) {
				return false
			}
		}
		return true
	}
	return apierrors.IsConflict(err)
}

// next is the earlier of the waits that are not zero.
func (r *MetadataQuorumReconciler) next(waits ...time.Duration) time.Duration {
	soonest := r.MaxPoll
	for _, w := range waits {
		if w > 0 && (soonest == 0 || w < soonest) {
			soonest = w
		}
	}
	return soonest
}

func (r *MetadataQuorumReconciler) now() time.Time {
	if r.Now != nil {
		return r.Now()
	}
	return time.Now()
}

// reconcileTimeout bounds one pass: an API server or member that hangs must not hold
// a worker for ever. The wait for a turn does not count: behind a long queue
// every pass would get its turn just before its end, and none would finish.
const reconcileTimeout = time.Minute

// A failed pass is repeated after minBackOff, doubling up to maxBackOff: an API
// server that comes back after an hour should not be waited for much longer.
const (
	minBackOff = 10 * time.Millisecond
	maxBackOff = 30 * time.Second
)

// concurrency is how many quorums are looked at once. A member that hangs keeps
// a look waiting for a second, which costs nothing else: so many may hang before
// another quorum has to wait. Those that act take turns, so that the API server
// answers each before its view is too old.
const concurrency = 256

// SetupWithManager registers the controller.
func (r *MetadataQuorumReconciler) SetupWithManager(mgr ctrl.Manager) error {
	_, err := mgr.GetRESTMapper().RESTMapping(schema.GroupKind{Group: "security.openshift.io", Kind: "SecurityContextConstraints"})
	if err != nil && !meta.IsNoMatchError(err) {
		return fmt.Errorf("ask whether the cluster assigns users: %w", err)
	}
	r.usersAssigned = err == nil
	r.cache = mgr.GetCache()
	r.turns, r.pace = make(chan struct{}, turns), newPace(processorBusy)
	for _, kind := range []client.Object{&corev1.Pod{}, &corev1.PersistentVolumeClaim{}, &corev1.ConfigMap{}, &corev1.Service{}, &appsv1.ControllerRevision{}} {
		if err := mgr.GetFieldIndexer().IndexField(context.Background(), kind, quorumIndex, quorumLabel); err != nil {
			return fmt.Errorf("index %T by quorum: %w", kind, err)
		}
	}
	return ctrl.NewControllerManagedBy(mgr).
		Named("metadataquorum").
		// Status writes are our own and change no generation.
		For(&v1alpha1.MetadataQuorum{}, builder.WithPredicates(predicate.GenerationChangedPredicate{})).
		Owns(&corev1.Pod{}).
		Owns(&corev1.ConfigMap{}).
		Owns(&corev1.Service{}).
		Owns(&corev1.ServiceAccount{}).
		Owns(&appsv1.ControllerRevision{}).
		Owns(&policyv1.PodDisruptionBudget{}, builder.WithPredicates(predicate.GenerationChangedPredicate{})).
		// Claims outlive the resource and so have no owner.
		Watches(&corev1.PersistentVolumeClaim{}, handler.EnqueueRequestsFromMapFunc(quorumOf)).
		WithOptions(controller.Options{
			MaxConcurrentReconciles: concurrency,
			RateLimiter: workqueue.NewTypedItemExponentialFailureRateLimiter[reconcile.Request](
				minBackOff, cmp.Or(r.MaxPoll, maxBackOff)),
		}).
		Complete(r)
}

// quorumIndex finds a quorum's objects in the cache without a look at those of
// all others.
const quorumIndex = "quorum"

func quorumLabel(obj client.Object) []string { return []string{obj.GetLabels()[v1alpha1.LabelQuorum]} }

// quorumOf names the MetadataQuorum that a labelled object belongs to.
func quorumOf(_ context.Context, obj client.Object) []reconcile.Request {
	name := obj.GetLabels()[v1alpha1.LabelQuorum]
	if name == "" {
		return nil
	}
	return []reconcile.Request{{NamespacedName: client.ObjectKey{Namespace: obj.GetNamespace(), Name: name}}}
}
