package envtest_test

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers"
	"github.com/kraft-operator/kraft-operator/quorum/status"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// watchedAdmin records the polls that go to a leader alone. While atLimit is set, members report data beyond their limit.
type watchedAdmin struct {
	controllers.QuorumAdmin
	leaderChecks atomic.Int32
	atLimit      atomic.Bool
}

func (a *watchedAdmin) Look(ctx context.Context, targets []controllers.Target) ([]*status.Member, map[int32]string) {
	responses, errs := a.QuorumAdmin.Look(ctx, targets)
	if len(targets) == 1 && slices.ContainsFunc(responses, func(m *status.Member) bool { return m != nil && m.Role == "Leader" }) {
		a.leaderChecks.Add(1)
	}
	for _, m := range responses {
		if m != nil && a.atLimit.Load() {
			m.Disk.DataLimitBytes, m.Disk.DataBytes = 400<<20, 401<<20
		}
	}
	return responses, errs
}

var _ = DescribeTable("The operator checks a steady quorum at its leader, and reports its data limit", long, func(ctx SpecContext, production bool) {
	ns := newNamespace(ctx)
	admin := &watchedAdmin{QuorumAdmin: controllers.NewAdmin(nil)}
	startOperator(ctx, ns, withChange(func(r *controllers.MetadataQuorumReconciler) {
		r.Admin = admin
		if production {
			r.MaxPoll = 0
		}
	}))
	mq := testQuorum(ns, "q").create(ctx)
	expectCurrent(ctx, mq)
	checks := admin.leaderChecks.Load()
	Eventually(admin.leaderChecks.Load).WithContext(ctx).WithTimeout(time.Minute).Should(BeNumerically(">", checks))

	By("reaching the limit, for which Kubernetes sends no event")
	admin.atLimit.Store(true)
	checks = admin.leaderChecks.Load()
	Expect(expectStalled(ctx, mq, v1alpha1.ReasonDataLimitReached)).To(ContainSubstring("400 MiB"))
	Expect(admin.leaderChecks.Load()).To(BeNumerically("<=", checks+1), "the first check that sees the limit causes a full poll")
	Eventually(func() any { return eventsOf(ctx, mq, v1alpha1.ReasonDataLimitReached) }).WithContext(ctx).ShouldNot(BeEmpty())
	admin.atLimit.Store(false)
	expectCurrent(ctx, mq)
},
	Entry("with the intervals of this suite", false),
	Entry("with the intervals of production", true, long, slow, SpecTimeout(4*time.Minute)),
)
