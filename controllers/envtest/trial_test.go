package envtest_test

import (
	"context"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers"
	"github.com/kraft-operator/kraft-operator/quorum/status"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// expectTrial waits until an updated voter leads on trial, in an epoch after the given one.
func expectTrial(ctx context.Context, mq *v1alpha1.MetadataQuorum, after int32) *v1alpha1.MetadataQuorum {
	GinkgoHelper()
	return awaitQuorum(ctx, mq, 90*time.Second, func(g Gomega, live *v1alpha1.MetadataQuorum) {
		reconciling := meta.FindStatusCondition(live.Status.Conditions, v1alpha1.ConditionReconciling)
		g.Expect(reconciling).To(HaveValue(HaveField("Reason", v1alpha1.ReasonLeaderTrial)))
		g.Expect(live.Status.Leader.Epoch).To(BeNumerically(">", after))
	})
}

// moveLeader hands off as `kubectl quorum handoff` does. A nil target leaves the choice to the leader.
func moveLeader(ctx context.Context, mq *v1alpha1.MetadataQuorum, target *status.ReplicaKey) {
	GinkgoHelper()
	from := refreshed(ctx, mq).Status.Leader
	leader := controllers.Target{NodeID: from.NodeID, IP: membersOf(ctx, mq)[from.Pod].Status.PodIP}
	request := status.HandoffRequest{ExpectEpoch: from.Epoch, Target: target, MaxPause: status.Duration(2 * time.Second)}
	Expect(controllers.NewAdmin(nil).HandOff(ctx, leader, request)).Error().NotTo(HaveOccurred())
}

// refusingLeader refuses every handoff, and counts the requests.
type refusingLeader struct {
	controllers.QuorumAdmin
	requests atomic.Int32
}

func (l *refusingLeader) HandOff(context.Context, controllers.Target, status.HandoffRequest) (*status.HandoffAccepted, error) {
	l.requests.Add(1)
	return nil, &status.Problem{Message: "not now"}
}

var _ = Describe("A leader trial", long, func() {
	withTrial := func() *quorumBuilder {
		b := newQuorum().image(imageA)
		b.Spec.Rollout.LeaderTrial = &metav1.Duration{Duration: time.Hour}
		b.Spec.Rollout.Handoff = &v1alpha1.HandoffSpec{MaxPause: &metav1.Duration{Duration: 2 * time.Second}} // for a busy machine
		return b
	}

	It("keeps the old voter, respects a manual handoff, and is reverted with one handoff", func(ctx SpecContext) {
		op, mq := withTrial().start(ctx)
		old := expectCurrent(ctx, mq).Status.Leader
		oldUID := uidsOf(ctx, mq)[old.Pod]
		change(ctx, mq, setImage(imageB))
		trial := expectTrial(ctx, mq, old.Epoch)

		By("moving the leader back, and following the advice")
		moveLeader(ctx, mq, &status.ReplicaKey{NodeID: old.NodeID})
		Expect(expectStalled(ctx, mq, v1alpha1.ReasonLeaderTrialInterrupted)).To(ContainSubstring("kubectl quorum handoff -n %s q", mq.Namespace))
		moveLeader(ctx, mq, nil)
		trial = expectTrial(ctx, mq, trial.Status.Leader.Epoch)

		By("reverting")
		change(ctx, mq, setImage(imageA))
		after := expectRolled(ctx, mq, imageA)
		expectOneElection(trial, after)
		Expect(after.Status.Leader.NodeID).To(Equal(old.NodeID))
		Expect(uidsOf(ctx, mq)).To(HaveKeyWithValue(old.Pod, oldUID))
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(3*time.Minute))

	It("is not repeated for a late revert, and warns when a drain ends it", func(ctx SpecContext) {
		_, mq := withTrial().start(ctx)
		first := expectCurrent(ctx, mq).Status
		change(ctx, mq, setImage(imageB))
		expectTrial(ctx, mq, first.Leader.Epoch)

		By("evicting the held voter")
		Eventually(func() error { return evict(ctx, memberPod(mq, int(first.Leader.NodeID))) }).WithContext(ctx).Should(Succeed())
		updated := expectRolled(ctx, mq, imageB)
		Expect(updated.Status.Rollout.PreviousRevision).To(Equal(first.Revision))
		eventuallyEvents(ctx, mq, "LeaderTrialCutShort").Should(HaveLen(1))

		By("reverting, which would take an hour with a trial")
		change(ctx, mq, setImage(imageA))
		after := expectRolled(ctx, mq, imageA)
		expectOneElection(updated, after)
		Expect(after.Status.Rollout.PreviousRevision).To(BeEmpty())
	}, SpecTimeout(4*time.Minute))

	It("is reverted by removing the first spec.image", func(ctx SpecContext) {
		b := withTrial()
		b.Spec.Image = nil
		_, mq := b.start(ctx)
		old := expectCurrent(ctx, mq).Status.Leader
		change(ctx, mq, setImage(imageB))
		expectTrial(ctx, mq, old.Epoch)
		change(ctx, mq, func(q *v1alpha1.MetadataQuorum) { q.Spec.Image = nil })
		Expect(expectRolled(ctx, mq, imageA).Status.Leader.NodeID).To(Equal(old.NodeID))
		eventuallyEvents(ctx, mq, "ImageReverted").Should(HaveLen(1))
	}, SpecTimeout(3*time.Minute))

	It("is reverted by another operator, which restarts the follower if the leader refuses to hand back", func(ctx SpecContext) {
		first, mq := withTrial().start(ctx)
		old := expectCurrent(ctx, mq).Status.Leader
		change(ctx, mq, setImage(imageB))
		expectTrial(ctx, mq, old.Epoch)
		first.stop()

		leader := &refusingLeader{QuorumAdmin: controllers.NewAdmin(nil)}
		change(ctx, mq, setImage(imageA))
		startOperator(ctx, mq.Namespace, withChange(func(r *controllers.MetadataQuorumReconciler) { r.Admin = leader }))
		Eventually(func() int { return len(updated(ctx, mq, imageA)) }).WithContext(ctx).WithTimeout(time.Minute).Should(Equal(2))
		Expect(refreshed(ctx, mq).Status.Rollout.HandBackRequested).To(BeTrue())
		Expect(leader.requests.Load()).To(BeNumerically(">=", 1))
	}, SpecTimeout(3*time.Minute))
})

var _ = Describe("A first deployment", long, func() {
	It("is Ready without waiting for minReadySeconds, which a restart does wait for", func(ctx SpecContext) {
		b := newQuorum().voters(1).observers(1)
		b.Spec.Rollout.MinReadySeconds = new(int32(3600))
		_, mq := b.start(ctx)
		expectCurrent(ctx, mq)
		Consistently(func() string { return kstatus(refreshed(ctx, mq)) }).WithContext(ctx).WithTimeout(time.Second).Should(Equal("Current"))

		deletePod(ctx, mq, "q-1000")
		awaitQuorum(ctx, mq, defaultTimeout, func(g Gomega, live *v1alpha1.MetadataQuorum) {
			g.Expect(meta.FindStatusCondition(live.Status.Conditions, v1alpha1.ConditionReady).Reason).To(Equal(v1alpha1.ReasonSettling))
		})
	}, SpecTimeout(time.Minute))
})
