package envtest_test

import (
	"context"
	"slices"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers"
	"github.com/kraft-operator/kraft-operator/quorum/status"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// laptop gives the plugin its slow requests, on a clock that only they advance.
type laptop struct {
	controllers.QuorumAdmin
	client.Reader

	now       time.Time
	roundTrip time.Duration // to the API server
	silent    []int32       // the members for which the plugin waits in vain
}

func (l *laptop) Get(ctx context.Context, key client.ObjectKey, obj client.Object, opts ...client.GetOption) error {
	l.now = l.now.Add(l.roundTrip)
	return l.Reader.Get(ctx, key, obj, opts...)
}

func (l *laptop) Look(ctx context.Context, targets []controllers.Target) ([]*status.Member, map[int32]string) {
	responses, errs := l.QuorumAdmin.Look(ctx, targets)
	for i, target := range targets {
		if slices.Contains(l.silent, target.NodeID) {
			responses[i] = nil
			l.now = l.now.Add(10 * time.Second)
		}
	}
	return responses, errs
}

var _ = Describe("The plugin's explanation", long, func() {
	It("does not expire beside a silent member, or far from the API server", func(ctx SpecContext) {
		_, mq := newQuorum().voters(1).observers(1).start(ctx)
		mq = expectCurrent(ctx, mq)

		for _, l := range []*laptop{{silent: []int32{v1alpha1.FirstObserverID}}, {roundTrip: time.Second}} {
			l.QuorumAdmin = controllers.NewAdmin(nil)
			l.Reader = c
			l.now = time.Now()
			plugin := &controllers.MetadataQuorumReconciler{
				Client: c, APIReader: l, Admin: l, DefaultImage: mq.Status.Image, Now: func() time.Time { return l.now },
			}

			Eventually(func(g Gomega) {
				_, step, err := plugin.Explain(ctx, mq)
				g.Expect(err).NotTo(HaveOccurred())
				g.Expect(step.Reason).To(Equal(v1alpha1.ReasonUpToDate), step.Message)

				forecast, _, err := plugin.Forecast(ctx, mq)
				g.Expect(err).NotTo(HaveOccurred())
				g.Expect(forecast.Reason).To(Equal(v1alpha1.ReasonUpToDate), forecast.Message)
			}).WithContext(ctx).WithTimeout(defaultTimeout).Should(Succeed())
		}
	}, SpecTimeout(2*time.Minute))
})
