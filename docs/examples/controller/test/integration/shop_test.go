package integration

import (
	shopv1 "example.com/shop/api/v1"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	quorumclient "github.com/kraft-operator/kraft-operator/quorum/client"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = Describe("A shop", func() {
	var (
		shop  *shopv1.Shop
		mq    *v1alpha1.MetadataQuorum
		table *quorumclient.Table
	)

	BeforeEach(func(ctx SpecContext) {
		name := metav1.ObjectMeta{Namespace: "default", Name: "books"}
		shop, mq = &shopv1.Shop{ObjectMeta: name, Spec: shopv1.ShopSpec{Currency: "EUR"}}, &v1alpha1.MetadataQuorum{ObjectMeta: name}
		Expect(cluster.Client.Create(ctx, shop)).To(Succeed())
		DeferCleanup(func(ctx SpecContext) {
			Expect(client.IgnoreNotFound(cluster.Client.Delete(ctx, shop))).To(Succeed())
			cluster.DeleteWithData(GinkgoTB(), mq) // the next spec starts from empty volumes
		})
		c := cluster.Connect(GinkgoTB(), mq) // waits until the controller has created it

		var err error
		table, err = c.OpenTable(ctx, nil, quorumclient.TableOptions{})
		Expect(err).NotTo(HaveOccurred())
		DeferCleanup(table.Close)
	})

	values := func() map[string]string {
		all := map[string]string{}
		for entry := range table.List("") {
			all[entry.Key] = string(entry.Value)
		}
		return all
	}

	It("writes its currency, also after a failover, and keeps other keys", func(ctx SpecContext) {
		Expect(table.Put(ctx, "orders/1", []byte("paid"))).Error().NotTo(HaveOccurred())
		cluster.KillLeader(GinkgoTB(), mq)

		before := shop.DeepCopy()
		shop.Spec.Currency = "CHF"
		Expect(cluster.Client.Patch(ctx, shop, client.MergeFrom(before))).To(Succeed())
		Eventually(values).Should(Equal(map[string]string{"settings/currency": "CHF", "orders/1": "paid"}))
	})

	It("starts with only its currency, and takes its quorum along when it is deleted", func(ctx SpecContext) {
		Eventually(values).Should(Equal(map[string]string{"settings/currency": "EUR"}))

		Expect(cluster.Client.Delete(ctx, shop)).To(Succeed())
		Eventually(func() error { return cluster.Client.Get(ctx, client.ObjectKeyFromObject(mq), mq) }).Should(MatchError(apierrors.IsNotFound, "IsNotFound"))
	})
})
