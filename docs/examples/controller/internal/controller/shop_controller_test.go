package controller

import (
	"context"

	shopv1 "example.com/shop/api/v1"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// fakeKeys holds the written values by address and key.
type fakeKeys map[[2]string]string

func (f fakeKeys) Set(_ context.Context, mq *v1alpha1.MetadataQuorum, key, value string) error {
	f[[2]string{mq.Status.Bootstrap, key}] = value
	return nil
}

var _ = Describe("A shop", func() {
	It("gets a quorum, and its key only when that is ready", func(ctx SpecContext) {
		shop := &shopv1.Shop{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "books"}, Spec: shopv1.ShopSpec{Currency: "EUR"}}
		Expect(k8sClient.Create(ctx, shop)).To(Succeed())
		name, keys := client.ObjectKeyFromObject(shop), fakeKeys{}
		reconciler := &ShopReconciler{Client: k8sClient, Keys: keys}

		Expect(reconciler.Reconcile(ctx, ctrl.Request{NamespacedName: name})).To(BeZero())
		mq := &v1alpha1.MetadataQuorum{}
		Expect(k8sClient.Get(ctx, name, mq)).To(Succeed())
		Expect(metav1.IsControlledBy(mq, shop)).To(BeTrue())
		Expect(keys).To(BeEmpty())

		By("writing the status, as the operator would")
		mq.Status.ObservedGeneration = mq.Generation
		mq.Status.Bootstrap = "books-bootstrap.default.svc:9092"
		meta.SetStatusCondition(&mq.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionReady, Status: metav1.ConditionTrue, Reason: "Test"})
		Expect(k8sClient.Status().Update(ctx, mq)).To(Succeed())

		Expect(reconciler.Reconcile(ctx, ctrl.Request{NamespacedName: name})).To(BeZero())
		Expect(keys).To(Equal(fakeKeys{{mq.Status.Bootstrap, "settings/currency"}: "EUR"}))
		Expect(k8sClient.Get(ctx, name, shop)).To(Succeed())
		Expect(shop.Status.Currency).To(Equal("EUR"))
	})
})
