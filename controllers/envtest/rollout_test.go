package envtest_test

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers"
	"github.com/kraft-operator/kraft-operator/controllers/resources"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// setImage changes the image, as a user would.
func setImage(image string) func(*v1alpha1.MetadataQuorum) {
	return func(mq *v1alpha1.MetadataQuorum) { mq.Spec.Image = new(image) }
}

// expectRolled waits until every member runs the wanted revision and the quorum is healthy.
func expectRolled(ctx context.Context, mq *v1alpha1.MetadataQuorum, image string) *v1alpha1.MetadataQuorum {
	GinkgoHelper()
	awaitQuorum(ctx, mq, 90*time.Second, func(g Gomega, live *v1alpha1.MetadataQuorum) {
		g.Expect(kstatus(live)).To(Equal("Current"))
		for _, pod := range membersOf(ctx, mq) {
			g.Expect(pod.Spec.Containers[0].Image).To(Equal(image))
		}
	})
	return refreshed(ctx, mq)
}

// expectOneElection checks that the rolling update caused exactly one election, which was the handoff.
func expectOneElection(before, after *v1alpha1.MetadataQuorum) {
	GinkgoHelper()
	Expect(after.Status.Leader.Epoch).To(Equal(before.Status.Leader.Epoch+1), "elections in this roll")
	Expect(after.Status.Leader.NodeID).NotTo(Equal(before.Status.Leader.NodeID))
	handoff := after.Status.Rollout.LastHandoff
	Expect(handoff).NotTo(BeNil())
	Expect(handoff.Outcome).To(Equal(v1alpha1.HandoffSucceeded))
	Expect(handoff.From).To(Equal(before.Status.Leader.NodeID))
	Expect(handoff.To).To(Equal(after.Status.Leader.NodeID))
	Expect(handoff.FromEpoch).To(Equal(before.Status.Leader.Epoch))
	Expect(handoff.ToEpoch).To(Equal(after.Status.Leader.Epoch))
	Expect(handoff.WriteGap).NotTo(BeNil())
	AddReportEntry("write pause of the handoff", handoff.WriteGap.Duration, ReportEntryVisibilityFailureOrVerbose)
}

// watchSpecs checks that no Pod's spec changes during its life.
func watchSpecs(ctx context.Context, ns string) (expectUntouched func()) {
	GinkgoHelper()
	w, err := c.Watch(ctx, &corev1.PodList{}, client.InNamespace(ns))
	Expect(err).NotTo(HaveOccurred())
	changed := make(chan string, 16)
	go func() {
		seen := map[string]corev1.PodSpec{}
		for e := range w.ResultChan() {
			pod, ok := e.Object.(*corev1.Pod)
			if !ok {
				continue
			}
			spec := *pod.Spec.DeepCopy()
			spec.NodeName = "" // set by the scheduler
			if old, ok := seen[string(pod.UID)]; ok && !equality.Semantic.DeepEqual(old, spec) {
				changed <- pod.Name
			}
			seen[string(pod.UID)] = spec
		}
		close(changed)
	}()
	return func() {
		GinkgoHelper()
		w.Stop()
		for name := range changed {
			Fail("the spec of living Pod " + name + " was changed")
		}
	}
}

func eventsOf(ctx context.Context, mq *v1alpha1.MetadataQuorum, reason string) []string {
	GinkgoHelper()
	var list eventsv1.EventList
	Expect(c.List(ctx, &list, client.InNamespace(mq.Namespace))).To(Succeed())
	var notes []string
	for _, e := range list.Items {
		if e.Reason == reason && e.Regarding.UID == mq.UID {
			notes = append(notes, e.Note)
		}
	}
	return notes
}

// eventuallyEvents polls eventsOf. The operator writes events in the background, so one may arrive after the status that it explains.
func eventuallyEvents(ctx context.Context, mq *v1alpha1.MetadataQuorum, reason string) AsyncAssertion {
	return Eventually(func() []string { return eventsOf(ctx, mq, reason) }).WithContext(ctx)
}

var _ = Describe("A rolling upgrade", func() {
	It("replaces every member with one handoff and one election, and no write is lost", func(ctx SpecContext) {
		op, mq := newQuorum().observers(2).start(ctx)
		before := expectCurrent(ctx, mq)
		uids := uidsOf(ctx, mq)
		expectUntouched := watchSpecs(ctx, mq.Namespace)
		writes := startAppender(ctx, mq)

		change(ctx, mq, setImage(imageB))
		after := expectRolled(ctx, mq, imageB)
		expectOneElection(before, after)
		Expect(after.Status.Summary.Updated).To(Equal("5/5"))
		for name, uid := range uidsOf(ctx, mq) {
			Expect(uid).NotTo(Equal(uids[name]), "%s was replaced", name)
		}
		expectUntouched()
		writes.expectAllKept(ctx, mq)
		AddReportEntry("longest gap between two acknowledged appends", writes.LongestGap(), ReportEntryVisibilityFailureOrVerbose)

		By("checking the events")
		eventuallyEvents(ctx, mq, "LeadershipTransferred").
			Should(ConsistOf(MatchRegexp(`^leadership moved from \S+-\d to \S+-\d \(epoch \d+→\d+\), write pause .+s, in a handoff with EndQuorumEpoch$`)))
		eventuallyEvents(ctx, mq, "RolloutStarted").Should(ConsistOf(HaveSuffix("it changes the image from " + imageA + " to " + imageB)))
		eventuallyEvents(ctx, mq, "RolloutCompleted").Should(HaveLen(1))
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(3*time.Minute))

	It("also needs only one election with five voters", long, func(ctx SpecContext) {
		op, mq := newQuorum().voters(5).start(ctx)
		before := expectCurrent(ctx, mq)
		change(ctx, mq, setImage(imageB))
		after := expectRolled(ctx, mq, imageB)
		expectOneElection(before, after)
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(2*time.Minute))

	It("switches to a newer image at once, and rolls back without rendering again", long, func(ctx SpecContext) {
		op, mq := newQuorum().image(imageA).start(ctx)
		before := expectCurrent(ctx, mq)
		change(ctx, mq, setImage(imageB))
		Eventually(func() int { return len(updated(ctx, mq, imageB)) }).WithContext(ctx).
			WithTimeout(60 * time.Second).WithPolling(5 * time.Millisecond).Should(BeNumerically(">=", 1))
		change(ctx, mq, setImage(imageA))
		after := expectRolled(ctx, mq, imageA)
		Expect(after.Status.Revision).To(Equal(before.Status.Revision))
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(2*time.Minute))

	It("restarts every member once when restartedAt asks for it", long, func(ctx SpecContext) {
		op, mq := newQuorum().observers(1).start(ctx)
		before := expectCurrent(ctx, mq)
		uids := uidsOf(ctx, mq)

		By("waiting for a restartedAt in the future")
		change(ctx, mq, func(q *v1alpha1.MetadataQuorum) {
			q.Spec.Rollout.RestartedAt = new(metav1.NewTime(time.Now().Add(time.Hour)))
		})
		Eventually(func() int64 { return refreshed(ctx, mq).Status.ObservedGeneration }).WithContext(ctx).Should(BeNumerically("==", 2))
		Consistently(func() any { return uidsOf(ctx, mq) }).WithContext(ctx).WithTimeout(time.Second).Should(Equal(uids))

		change(ctx, mq, func(q *v1alpha1.MetadataQuorum) {
			q.Spec.Rollout.RestartedAt = new(metav1.NewTime(time.Now().Add(time.Second)))
		})
		Eventually(func(g Gomega) {
			for name, uid := range uidsOf(ctx, mq) {
				g.Expect(uid).NotTo(Equal(uids[name]))
			}
			g.Expect(uidsOf(ctx, mq)).To(HaveLen(4))
		}).WithContext(ctx).WithTimeout(90 * time.Second).Should(Succeed())
		after := expectCurrent(ctx, mq)
		expectOneElection(before, after)
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(3*time.Minute))

	It("updates a single voter, which is unavailable meanwhile", long, func(ctx SpecContext) {
		op, mq := newQuorum().voters(1).start(ctx)
		expectCurrent(ctx, mq)
		appendOne(ctx, mq, "kept")
		change(ctx, mq, setImage(imageB))
		expectRolled(ctx, mq, imageB)
		Expect(readAll(ctx, mq, "kept")).To(Equal([]string{"kept"}))
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(2*time.Minute))

	It("is finished by another operator if the first is killed, even without the status", long, func(ctx SpecContext) {
		ns := newNamespace(ctx)
		rules := newOracle()
		first := startOperator(ctx, ns, withOracle(rules))
		mq := testQuorum(ns, "q").create(ctx)
		before := expectCurrent(ctx, mq)
		change(ctx, mq, setImage(imageB))
		Eventually(func() int { return len(updated(ctx, mq, imageB)) }).WithContext(ctx).
			WithTimeout(60 * time.Second).WithPolling(5 * time.Millisecond).Should(BeNumerically(">=", 1))
		first.stop()
		done := updated(ctx, mq, imageB)

		By("deleting the whole status")
		live := refreshed(ctx, mq)
		live.Status = v1alpha1.MetadataQuorumStatus{}
		Expect(c.Status().Update(ctx, live)).To(Succeed())

		second := startOperator(ctx, ns, withOracle(rules))
		after := expectRolled(ctx, mq, imageB)
		expectOneElection(before, after)
		for name, uid := range done {
			Expect(uidsOf(ctx, mq)).To(HaveKeyWithValue(name, uid), "what was new already is not touched again")
		}
		expectSteadyState(ctx, second, mq)
	}, SpecTimeout(3*time.Minute))

	It("works the same with two operators at once", long, func(ctx SpecContext) {
		ns := newNamespace(ctx)
		rules := newOracle()
		first := startOperator(ctx, ns, withOracle(rules))
		startOperator(ctx, ns, withOracle(rules))
		mq := testQuorum(ns, "q").observers(1).create(ctx)
		before := expectCurrent(ctx, mq)
		change(ctx, mq, setImage(imageB))
		after := expectRolled(ctx, mq, imageB)
		expectOneElection(before, after)
		rules.expectClean()
		expectSteadyState(ctx, first, mq)
	}, SpecTimeout(3*time.Minute))

	It("is not triggered by a new operator with another image and another rendering", long, func(ctx SpecContext) {
		ns := newNamespace(ctx)
		old := startOperator(ctx, ns)
		mq := testQuorum(ns, "q").observers(1).create(ctx)
		expectCurrent(ctx, mq)
		old.stop()
		uids := uidsOf(ctx, mq)

		newer := startOperator(ctx, ns, withImage(imageB), withChange(func(r *controllers.MetadataQuorumReconciler) {
			r.Render = func(mq *v1alpha1.MetadataQuorum, clusterID, image string) (*resources.Stored, error) {
				s, err := resources.Render(mq, clusterID, image)
				if err == nil {
					s.Properties += "retry.of.a.newer.server=1\n"
					s.Voter.Annotations["rendered-by"] = "a newer operator"
				}
				return s, err
			}
		}))
		expectSteadyState(ctx, newer, mq)
		Expect(uidsOf(ctx, mq)).To(Equal(uids))
		Expect(refreshed(ctx, mq).Status.Image).To(Equal(imageA))

		By("recreating a deleted Pod from the stored revision")
		deletePod(ctx, mq, "q-1000")
		expectReplaced(ctx, mq, memberPod(mq, 1000), uids["q-1000"])
		Expect(updated(ctx, mq, imageA)).To(HaveKey("q-1000"))
		expectCurrent(ctx, mq)
	}, SpecTimeout(2*time.Minute))

	It("follows the operator's image with upgradePolicy Follow", long, func(ctx SpecContext) {
		ns := newNamespace(ctx)
		old := startOperator(ctx, ns)
		b := testQuorum(ns, "q").voters(1)
		b.Spec.UpgradePolicy = new(v1alpha1.UpgradeFollow)
		mq := b.create(ctx)
		expectCurrent(ctx, mq)
		old.stop()
		startOperator(ctx, ns, withImage(imageB))
		expectRolled(ctx, mq, imageB)
	}, SpecTimeout(2*time.Minute))

	It("stops at the first member that cannot start, says why, and continues with a corrected spec", long, func(ctx SpecContext) {
		const broken = "quorum.test/quorum:doesnotexist"
		runner.BreakImage(broken, true)
		op, mq := newQuorum().start(ctx)
		before := expectCurrent(ctx, mq)
		change(ctx, mq, setImage(broken))

		Eventually(func(g Gomega) {
			reconciling := meta.FindStatusCondition(refreshed(ctx, mq).Status.Conditions, v1alpha1.ConditionReady)
			g.Expect(reconciling.Message).To(ContainSubstring("ImagePullBackOff"))
		}).WithContext(ctx).Should(Succeed())
		Expect(updated(ctx, mq, broken)).To(HaveLen(1), "exactly one Pod is touched")
		Consistently(func(g Gomega) {
			g.Expect(updated(ctx, mq, broken)).To(HaveLen(1))
			g.Expect(meta.IsStatusConditionTrue(refreshed(ctx, mq).Status.Conditions, v1alpha1.ConditionQuorumAvailable)).To(BeTrue())
		}).WithContext(ctx).WithTimeout(time.Second).Should(Succeed())

		By("reverting to the good image, without other manual steps")
		change(ctx, mq, setImage(imageA))
		after := expectRolled(ctx, mq, imageA)
		Expect(after.Status.Leader.Epoch).To(Equal(before.Status.Leader.Epoch), "no election was needed")
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(2*time.Minute))

	It("repairs a quorum that a bad spec has broken, and restarts healthy members last", long, func(ctx SpecContext) {
		const broken = "quorum.test/quorum:neverbuilt"
		runner.BreakImage(broken, true)
		op, mq := newQuorum().image(broken).start(ctx)
		awaitQuorum(ctx, mq, defaultTimeout, func(g Gomega, live *v1alpha1.MetadataQuorum) {
			g.Expect(describe(ctx, live)).To(ContainSubstring("ImagePullBackOff"))
		})
		change(ctx, mq, setImage(imageA))
		expectRolled(ctx, mq, imageA)
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(2*time.Minute))

	It("does not start if the API server would reject the new Pods", long, func(ctx SpecContext) {
		op, mq := newQuorum().start(ctx)
		// A voter that has just started may briefly not count as caught up. The update then waits before
		// its dry run, and the operator reports it as started.
		expectSteadyState(ctx, op, mq)
		uids := uidsOf(ctx, mq)
		for _, template := range []string{
			`{"spec":{"containers":[{"name":"quorum","command":["/bin/sh"]}]}}`,                  // rejected by the operator
			`{"spec":{"dnsPolicy":"NoSuchPolicy"}}`,                                              // rejected by the API server
			`{"spec":{"containerz":[{"name":"quorum"}]}}`,                                        // misspelt
			`{"spec":{"volumes":[{"name":"host","hostPath":{"path":"/"}}]}}`,                     // rejected by Pod Security
			`{"spec":{"containers":[{"name":"quorum","env":[{"name":"NODE_ID","value":"7"}]}]}}`, // overrides the member's identity
		} {
			change(ctx, mq, func(q *v1alpha1.MetadataQuorum) {
				q.Spec.PodTemplate = &runtime.RawExtension{Raw: []byte(template)}
			})
			awaitQuorum(ctx, mq, defaultTimeout, func(g Gomega, live *v1alpha1.MetadataQuorum) {
				g.Expect(live.Status.ObservedGeneration).To(Equal(live.Generation))
				stalled := meta.FindStatusCondition(live.Status.Conditions, v1alpha1.ConditionStalled)
				g.Expect(stalled).NotTo(BeNil(), template)
				g.Expect(stalled.Reason).To(Equal(v1alpha1.ReasonInvalidTemplate))
				g.Expect(stalled.ObservedGeneration).To(Equal(live.Generation))
			})
			Expect(uidsOf(ctx, mq)).To(Equal(uids))
		}
		change(ctx, mq, func(q *v1alpha1.MetadataQuorum) { q.Spec.PodTemplate = nil })
		expectSteadyState(ctx, op, mq)
		Expect(uidsOf(ctx, mq)).To(Equal(uids), "no member was restarted")
		eventuallyEvents(ctx, mq, v1alpha1.ReasonInvalidTemplate).ShouldNot(BeEmpty())
		Expect(eventsOf(ctx, mq, "RolloutStarted")).To(BeEmpty())
	}, SpecTimeout(2*time.Minute))

	DescribeTable("completes under a quota without a spare Pod", long, func(ctx SpecContext, observers, refused int32) {
		_, mq := newQuorum().observers(observers).start(ctx)
		expectCurrent(ctx, mq)
		room := 3 + int(observers)
		pods := func(n int) corev1.ResourceList {
			return corev1.ResourceList{corev1.ResourcePods: *resource.NewQuantity(int64(n), resource.DecimalSI)}
		}
		quota := &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Namespace: mq.Namespace, Name: "tight"}, Spec: corev1.ResourceQuotaSpec{Hard: pods(room)}}
		Expect(c.Create(ctx, quota)).To(Succeed())
		var counted time.Time
		recount := func(g Gomega) { // the API server enforces the quota, but the controller that releases quota does not run here
			seen := quota.ResourceVersion
			g.Expect(c.Get(ctx, client.ObjectKeyFromObject(quota), quota)).To(Succeed())
			if quota.ResourceVersion != seen {
				counted = time.Now()
			}
			g.Expect(time.Since(counted)).To(BeNumerically(">", time.Second/2), "the API server has just counted a Pod that may not be listed yet")
			quota.Status = corev1.ResourceQuotaStatus{Hard: pods(room), Used: pods(len(podsOf(ctx, mq)))}
			g.Expect(c.Status().Update(ctx, quota)).To(Succeed())
		}
		Eventually(func(g Gomega) {
			recount(g)
			another := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: mq.Namespace, Name: "another"}, Spec: membersOf(ctx, mq)["q-0"].Spec}
			g.Expect(c.Create(ctx, another, client.DryRunAll)).To(MatchError(ContainSubstring("exceeded quota")))
		}).WithContext(ctx).Should(Succeed())

		change(ctx, mq, func(q *v1alpha1.MetadataQuorum) { q.Spec.Observers.Replicas = new(observers + refused) })
		Eventually(func() any { return claimsOf(ctx, mq) }).WithContext(ctx).Should(HaveLen(room + int(refused)))
		change(ctx, mq, setImage(imageB))
		Eventually(func(g Gomega) {
			recount(g)
			g.Expect(updated(ctx, mq, imageB)).To(HaveLen(room))
		}).WithContext(ctx).WithTimeout(time.Minute).Should(Succeed())
		Expect(membersOf(ctx, mq)).NotTo(HaveKey("q-1001"), "it has taken the quota of another member")
		change(ctx, mq, func(q *v1alpha1.MetadataQuorum) { q.Spec.Observers.Replicas = new(observers) })
		expectRolled(ctx, mq, imageB)
		Expect(eventsOf(ctx, mq, v1alpha1.ReasonInvalidTemplate)).To(BeEmpty())
	},
		Entry("with only voters", long, SpecTimeout(2*time.Minute), int32(0), int32(0)),
		Entry("while the quota rejects a second observer", SpecTimeout(2*time.Minute), int32(1), int32(1)),
	)
})

// updated returns the member Pods that were created with the image, sorted by name.
func updated(ctx context.Context, mq *v1alpha1.MetadataQuorum, image string) map[string]types.UID {
	uids := map[string]types.UID{}
	for name, pod := range membersOf(ctx, mq) {
		if pod.Spec.Containers[0].Image == image && pod.DeletionTimestamp == nil {
			uids[name] = pod.UID
		}
	}
	return uids
}
