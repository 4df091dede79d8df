package envtest_test

import (
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = Describe("The operator's writes", long, func() {
	It("stop while a busy quorum only appends", func(ctx SpecContext) {
		ns := newNamespace(ctx)
		reads := &faultyAPI{pick: func(int, bool) bool { return false }}
		op := startOperator(ctx, ns, withChange(func(r *controllers.MetadataQuorumReconciler) { r.APIReader = reads.reader(r.APIReader) }))
		mq := testQuorum(ns, "q").observers(1).create(ctx)
		expectSteadyState(ctx, op, mq)
		By("checking that there are no reads either, because the cache shows that there is nothing to do")
		asked := -1
		Eventually(func() int {
			was := asked
			asked = reads.count()
			return asked - was
		}).WithContext(ctx).WithPolling(time.Second).Should(BeZero())
		writes := startAppender(ctx, mq)
		live := refreshed(ctx, mq)
		before, appended := op.writeCount(), writes.Count()
		Consistently(func(g Gomega) {
			g.Expect(refreshed(ctx, mq).ResourceVersion).To(Equal(live.ResourceVersion))
			g.Expect(op.writeCount()).To(Equal(before))
		}).WithContext(ctx).WithTimeout(2 * time.Second).Should(Succeed())
		Expect(writes.Count()).To(BeNumerically(">", appended))
	}, SpecTimeout(time.Minute))

	It("revert manual changes, and keep fields that others have added", func(ctx SpecContext) {
		op, mq := newQuorum().voters(1).start(ctx)
		expectSteadyState(ctx, op, mq)
		svc := &corev1.Service{}
		key := client.ObjectKey{Namespace: mq.Namespace, Name: "q-peers"}
		Expect(c.Get(ctx, key, svc)).To(Succeed())
		before := svc.DeepCopy()
		svc.Labels["team"] = "data"
		svc.Spec.PublishNotReadyAddresses = false
		Expect(c.Patch(ctx, svc, client.MergeFrom(before))).To(Succeed())
		Eventually(func(g Gomega) {
			g.Expect(c.Get(ctx, key, svc)).To(Succeed())
			g.Expect(svc.Spec.PublishNotReadyAddresses).To(BeTrue())
		}).WithContext(ctx).Should(Succeed())
		Expect(svc.Labels).To(HaveKeyWithValue("team", "data"))
		Expect(svc.UID).To(Equal(before.UID))
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(time.Minute))

	It("create no object twice when the cache lags", func(ctx SpecContext) {
		ns := newNamespace(ctx)
		var blind atomic.Bool
		blind.Store(true)
		op := startOperator(ctx, ns, withFaults(func(inner client.WithWatch) client.WithWatch {
			return interceptor.NewClient(inner, interceptor.Funcs{
				Get: func(ctx context.Context, w client.WithWatch, key client.ObjectKey, obj client.Object, opts ...client.GetOption) error {
					if _, ok := obj.(*v1alpha1.MetadataQuorum); !ok && blind.Load() {
						return apierrors.NewNotFound(schema.GroupResource{Resource: "things"}, key.Name)
					}
					return w.Get(ctx, key, obj, opts...)
				},
				List: func(ctx context.Context, w client.WithWatch, list client.ObjectList, opts ...client.ListOption) error {
					if blind.Load() {
						return nil
					}
					return w.List(ctx, list, opts...)
				},
			})
		}))
		mq := testQuorum(ns, "q").observers(3).create(ctx)
		By("hiding all created objects from the cache")
		Eventually(func() any { return claimsOf(ctx, mq) }).WithContext(ctx).ShouldNot(BeEmpty())
		Consistently(func() int { return len(claimsOf(ctx, mq)) }).WithContext(ctx).WithTimeout(time.Second).Should(BeNumerically("<=", 6))
		blind.Store(false)
		expectCurrent(ctx, mq)
		scale(ctx, mq, 5)
		observersReady(ctx, mq, "5/5")
		Expect(uidsOf(ctx, mq)).To(And(HaveLen(8), HaveKey("q-1004")), "ids are contiguous")
		scale(ctx, mq, 4)
		observersReady(ctx, mq, "4/4")
		Expect(claimsOf(ctx, mq)).To(HaveLen(8))
		expectSteadyState(ctx, op, mq)
	}, SpecTimeout(time.Minute))
})

var _ = Describe("A member whose disk is damaged", func() {
	It("gets a new disk if it cannot repair the old one, which is kept", long, func(ctx SpecContext) {
		_, mq := newQuorum().start(ctx)
		live := expectCurrent(ctx, mq)
		victim := (live.Status.Leader.NodeID + 1) % 3
		var claim corev1.PersistentVolumeClaim
		for _, pvc := range claimsOf(ctx, mq) {
			if pvc.Name == live.Status.Members[victim].Claim {
				claim = pvc
			}
		}
		holdDown(mq, int(victim))
		Eventually(func() bool { return pollMembers(ctx, mq.Namespace, "q").answering[victim] }).WithContext(ctx).Should(BeFalse())
		state := findFile(runner.VolumeDir(&claim), "quorum-state")
		Expect(os.WriteFile(state, []byte("garbage"), 0o600)).To(Succeed())
		letGo(mq, int(victim))

		Eventually(func(g Gomega) {
			now := refreshed(ctx, mq)
			g.Expect(now.Status.Members).To(HaveLen(3))
			g.Expect(now.Status.Members[victim].DirectoryID).NotTo(BeElementOf("", live.Status.Members[victim].DirectoryID))
			g.Expect(meta.IsStatusConditionTrue(now.Status.Conditions, v1alpha1.ConditionReady)).To(BeTrue())
		}).WithContext(ctx).WithTimeout(50 * time.Second).Should(Succeed())
		Expect(os.ReadFile(state)).To(BeEquivalentTo("garbage"))
		appendOne(ctx, mq, "after the replacement")
	}, SpecTimeout(time.Minute))
})

// findFile is the first file of that name below dir.
func findFile(dir, name string) string {
	GinkgoHelper()
	var found string
	Expect(filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
		if filepath.Base(path) == name && found == "" {
			found = path
		}
		return err
	})).To(Succeed())
	Expect(found).NotTo(BeEmpty(), "no file %s below %s", name, dir)
	return found
}
