package integration

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	shopv1 "example.com/shop/api/v1"
	"example.com/shop/internal/controller"

	"k8s.io/apimachinery/pkg/runtime"
	ctrl "sigs.k8s.io/controller-runtime"
	metricsserver "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/kraft-operator/kraft-operator/controllers/quorumtest"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// This suite runs the controller beside the operator and real quorums.
func TestIntegration(t *testing.T) {
	RegisterFailHandler(Fail)
	SetDefaultEventuallyTimeout(time.Minute)
	SetDefaultEventuallyPollingInterval(100 * time.Millisecond)
	RunSpecs(t, "Integration Suite")
}

var cluster *quorumtest.Cluster

var _ = BeforeSuite(func() {
	ctrl.SetLogger(GinkgoLogr)
	cluster = quorumtest.StartWith(GinkgoTB(), quorumtest.Options{
		CRDDirectoryPaths: []string{filepath.Join("..", "..", "config", "crd", "bases")},
		AddToScheme:       []func(*runtime.Scheme) error{shopv1.AddToScheme},
	})
	mgr, err := ctrl.NewManager(cluster.Config, ctrl.Options{Scheme: cluster.Client.Scheme(), Metrics: metricsserver.Options{BindAddress: "0"}})
	Expect(err).NotTo(HaveOccurred())
	shops := &controller.ShopReconciler{Client: mgr.GetClient(), Keys: controller.QuorumKeys{Secrets: mgr.GetAPIReader(), Dial: cluster.Dial}}
	Expect(shops.SetupWithManager(mgr)).To(Succeed())

	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan error, 1)
	go func() { stopped <- mgr.Start(ctx) }()
	DeferCleanup(func() error { // before the cluster stops, because the API server waits for open watches
		cancel()
		return <-stopped
	})
})
