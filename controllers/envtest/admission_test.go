package envtest_test

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	registrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// startWebhook lets admit judge the operator's writes of one resource in a namespace. As with
// failurePolicy Ignore, the API server admits a write that admit holds for its default timeout.
func startWebhook(ctx context.Context, ns, resource string, admit func(context.Context, *admissionv1.AdmissionRequest) bool) {
	GinkgoHelper()
	var active atomic.Bool
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer GinkgoRecover()
		active.Store(true)
		var review admissionv1.AdmissionReview
		if json.NewDecoder(r.Body).Decode(&review) != nil {
			return
		}
		request := review.Request
		judged := request.Resource.Resource == resource && request.UserInfo.Username == operatorUser
		review.Response = &admissionv1.AdmissionResponse{UID: request.UID, Allowed: !judged || admit(r.Context(), request)}
		_ = json.NewEncoder(w).Encode(review) // the API server may have given up
	}))
	DeferCleanup(server.Close)

	configuration := &registrationv1.ValidatingWebhookConfiguration{
		ObjectMeta: metav1.ObjectMeta{Name: ns},
		Webhooks: []registrationv1.ValidatingWebhook{{
			Name: "policy.example.com", AdmissionReviewVersions: []string{"v1"},
			SideEffects: new(registrationv1.SideEffectClassNone), FailurePolicy: new(registrationv1.Ignore),
			NamespaceSelector: &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: ns}},
			ClientConfig: registrationv1.WebhookClientConfig{
				URL: &server.URL, CABundle: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
			},
			Rules: []registrationv1.RuleWithOperations{{
				Operations: []registrationv1.OperationType{registrationv1.OperationAll},
				Rule:       registrationv1.Rule{APIGroups: []string{"*"}, APIVersions: []string{"*"}, Resources: []string{"*"}},
			}},
		}},
	}
	Expect(c.Create(ctx, configuration)).To(Succeed())
	DeferCleanup(func(ctx SpecContext) error { return c.Delete(ctx, configuration) })

	Eventually(func() (bool, error) { // the API server reads webhooks from a cache
		err := c.Create(ctx, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "probe"}}, client.DryRunAll)
		return active.Load(), err
	}).WithContext(ctx).Should(BeTrue())
}

var _ = Describe("Admission", long, func() {
	It("delays a restart by a webhook that hangs, and does not block it", func(ctx SpecContext) {
		_, mq := newQuorum().voters(1).start(ctx)
		expectCurrent(ctx, mq)
		var held atomic.Int32
		startWebhook(ctx, mq.Namespace, "pods", func(ctx context.Context, r *admissionv1.AdmissionRequest) bool {
			if *r.DryRun || r.Operation == admissionv1.Delete {
				held.Add(1)
				<-ctx.Done()
			}
			return true
		})

		change(ctx, mq, setImage(imageB))
		expectRolled(ctx, mq, imageB)
		Expect(held.Load()).To(BeNumerically(">=", 2))
		eventuallyEvents(ctx, mq, "MemberRestarting").Should(ContainElement(ContainSubstring("deleted to restart it (it has revision")))
	}, SpecTimeout(3*time.Minute))

	DescribeTable("restarts no voter whose PVC is deleted while a webhook holds", func(ctx SpecContext, held admissionv1.Operation) {
		_, mq := newQuorum().voters(1).start(ctx)
		expectCurrent(ctx, mq)
		appendOne(ctx, mq, "before")
		claims := claimsOf(ctx, mq)
		var deleted atomic.Bool
		startWebhook(ctx, mq.Namespace, "pods", func(request context.Context, r *admissionv1.AdmissionRequest) bool {
			if r.Operation == held && !deleted.Swap(true) {
				for _, claim := range claims {
					Expect(c.Delete(ctx, &claim)).To(Succeed())
				}
				<-request.Done()
			}
			return true
		})

		change(ctx, mq, setImage(imageB))
		expectRolled(ctx, mq, imageB)
		Expect(deleted.Load()).To(BeTrue())
		Expect(readAll(ctx, mq, "before")).To(ContainElement("before"))
	},
		Entry("the dry run", admissionv1.Create, SpecTimeout(3*time.Minute)),
		Entry("the deletion", admissionv1.Delete, SpecTimeout(3*time.Minute)),
	)

	It("only warns of a policy that rejects a closed PDB", func(ctx SpecContext) {
		ns := newNamespace(ctx)
		startOperator(ctx, ns, withDNSCache(time.Hour))
		mq := testQuorum(ns, "q").voters(1).observers(1).create(ctx)
		expectCurrent(ctx, mq)
		startWebhook(ctx, ns, "poddisruptionbudgets", func(_ context.Context, r *admissionv1.AdmissionRequest) bool {
			return !strings.Contains(string(r.Object.Raw), `"minAvailable":1000`)
		})

		change(ctx, mq, setImage(imageB))
		Expect(expectRolled(ctx, mq, imageB).Status.FailingSince).To(BeNil())
		eventuallyEvents(ctx, mq, "DrainsNotPaced").Should(ContainElement(ContainSubstring("--dns-cache-ttl=0")))
		eventuallyEvents(ctx, mq, "MemberRestarting").Should(ContainElement(ContainSubstring("evicted to restart it (it has revision")))
		Expect(eventsOf(ctx, mq, v1alpha1.ReasonRefused)).To(BeEmpty())
	}, SpecTimeout(3*time.Minute))

	It("recommends no recovery in a namespace that is being deleted", func(ctx SpecContext) {
		_, mq := newQuorum().voters(1).start(ctx)
		expectCurrent(ctx, mq)

		Expect(c.Delete(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: mq.Namespace}})).To(Succeed())
		for _, kind := range []client.Object{&corev1.Pod{}, &corev1.PersistentVolumeClaim{}} { // as the namespace controller does
			Expect(c.DeleteAllOf(ctx, kind, client.InNamespace(mq.Namespace))).To(Succeed())
		}
		awaitQuorum(ctx, mq, defaultTimeout, func(g Gomega, live *v1alpha1.MetadataQuorum) {
			g.Expect(meta.FindStatusCondition(live.Status.Conditions, v1alpha1.ConditionReady).Reason).To(Equal(v1alpha1.ReasonDeleting))
			g.Expect(meta.FindStatusCondition(live.Status.Conditions, v1alpha1.ConditionStalled)).To(BeNil())
		})
	}, SpecTimeout(2*time.Minute))
})
