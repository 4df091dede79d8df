// Package controller gives each Shop a MetadataQuorum, and writes the shop's settings into it.
package controller

import (
	"context"
	"fmt"

	shopv1 "example.com/shop/api/v1"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// ShopReconciler reconciles shops.
type ShopReconciler struct {
	client.Client
	Keys KeyWriter
}

// KeyWriter sets a key in a quorum.
type KeyWriter interface {
	Set(ctx context.Context, mq *v1alpha1.MetadataQuorum, key, value string) error
}

// +kubebuilder:rbac:groups=shop.example.com,resources=shops,verbs=get;list;watch
// +kubebuilder:rbac:groups=shop.example.com,resources=shops/status,verbs=patch
// +kubebuilder:rbac:groups=shop.example.com,resources=shops/finalizers,verbs=update
// +kubebuilder:rbac:groups=kraft-operator.io,resources=metadataquorums,verbs=get;list;watch;create;update

// Reconcile creates the shop's quorum, waits until that is ready, and writes a key.
func (r *ShopReconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	var shop shopv1.Shop
	if err := r.Get(ctx, req.NamespacedName, &shop); err != nil || shop.DeletionTimestamp != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	mq := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: shop.Namespace, Name: shop.Name}}
	own := func() error { return ctrl.SetControllerReference(&shop, mq, r.Scheme()) }
	if _, err := ctrl.CreateOrUpdate(ctx, r.Client, mq, own); err != nil {
		return ctrl.Result{}, fmt.Errorf("create the quorum: %w", err)
	}
	current := mq.Status.ObservedGeneration == mq.Generation
	if !current || !meta.IsStatusConditionTrue(mq.Status.Conditions, v1alpha1.ConditionReady) {
		return ctrl.Result{}, nil // the next change of the quorum's status triggers a reconcile
	}
	if err := r.Keys.Set(ctx, mq, "settings/currency", shop.Spec.Currency); err != nil {
		return ctrl.Result{}, fmt.Errorf("write the currency: %w", err)
	}
	before := shop.DeepCopy()
	shop.Status.Currency = shop.Spec.Currency
	return ctrl.Result{}, r.Status().Patch(ctx, &shop, client.MergeFrom(before))
}

// SetupWithManager watches shops and their quorums.
func (r *ShopReconciler) SetupWithManager(mgr ctrl.Manager) error {
	return ctrl.NewControllerManagedBy(mgr).For(&shopv1.Shop{}).Owns(&v1alpha1.MetadataQuorum{}).Complete(r)
}
