package envtest_test

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// Package access has the random histories of a list of users.
var _ = Describe("A quorum's users", Label("security"), func() {
	It("are those of the list, and their Secrets reach only listed namespaces that ask", func(ctx SpecContext) {
		b := newQuorum().voters(1).defaults()
		b.Spec.External = &v1alpha1.ExternalSpec{Type: v1alpha1.ExternalClusterIP, Host: new("localhost")}
		op, mq := b.start(ctx)
		expectSecured(ctx, mq, v1alpha1.ReasonSecured)
		app := loginOf(mq)

		from := mq.Namespace + "/q"
		asks := requestCopy(ctx, from, false)
		frozen := requestCopy(ctx, from, true)
		unlisted := requestCopy(ctx, from, false)
		asksAnother := requestCopy(ctx, "other/q", false)
		list := func(edit func(*v1alpha1.UserSpec)) {
			user := v1alpha1.UserSpec{Name: "edge", Role: v1alpha1.UserRead, Namespaces: &[]string{asks.Namespace, frozen.Namespace, asksAnother.Namespace}}
			edit(&user)
			change(ctx, mq, func(q *v1alpha1.MetadataQuorum) {
				q.Spec.Security = &v1alpha1.SecuritySpec{Users: []v1alpha1.UserSpec{user}}
			})
			expectSecured(ctx, mq, v1alpha1.ReasonSecured)
		}
		expectFilled := func() map[string][]byte {
			GinkgoHelper()
			want := secretOf(ctx, mq, "user-edge").Data
			Eventually(dataOf).WithContext(ctx).WithArguments(asks).Should(Equal(want))
			Expect(ping(ctx, mq, loginWith(want)...)).To(Succeed())
			return want
		}

		By("writing a list")
		list(func(*v1alpha1.UserSpec) {})
		Expect(ping(ctx, mq, app...)).NotTo(Succeed())
		eventuallyEvents(ctx, mq, "UserRevoked").Should(ConsistOf(ContainSubstring("user app"), ContainSubstring("user ops")))
		first := expectFilled()
		Expect(string(first["external.bootstrap.servers"])).To(And(HavePrefix("localhost:"), Equal(refreshed(ctx, mq).Status.External.Bootstrap)))
		Eventually(eventsAbout).WithContext(ctx).WithArguments(asks).Should(ContainElement(HavePrefix("SecretCopied")))
		Eventually(eventsAbout).WithContext(ctx).WithArguments(frozen).Should(ContainElement(MatchRegexp("^SecretNotCopied.*immutable")))
		eventuallyEvents(ctx, mq, "SecretNotRequested").Should(ConsistOf(ContainSubstring(asksAnother.Namespace)))
		for _, other := range []client.ObjectKey{unlisted, asksAnother} {
			Expect(dataOf(ctx, other)).To(BeEmpty())
			Expect(eventsAbout(ctx, other)).To(BeEmpty())
		}
		Expect(c.Delete(ctx, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: frozen.Namespace, Name: frozen.Name}})).To(Succeed())
		expectSteadyState(ctx, op, mq)

		By("rotating the password")
		uid := secretOf(ctx, mq, "user-edge").UID
		list(func(u *v1alpha1.UserSpec) { u.RotateBefore = new(metav1.Now()) })
		Expect(expectFilled()["password"]).NotTo(Equal(first["password"]))
		Expect(secretOf(ctx, mq, "user-edge").UID).To(Equal(uid))
		Expect(ping(ctx, mq, loginWith(first)...)).To(Succeed())
		eventuallyEvents(ctx, mq, "PasswordRotated").Should(ConsistOf(MatchRegexp(`user edge .* works until \d{4}-`)))

		By("removing a namespace without a copy")
		second := expectFilled()
		list(func(u *v1alpha1.UserSpec) { u.Namespaces = &[]string{asks.Namespace, frozen.Namespace} })
		Expect(expectFilled()).To(Equal(second))

		By("removing the namespace with the copy")
		list(func(u *v1alpha1.UserSpec) { u.Namespaces = &[]string{frozen.Namespace} })
		Expect(ping(ctx, mq, loginWith(second)...)).NotTo(Succeed())
		Expect(ping(ctx, mq, loginWith(first)...)).NotTo(Succeed())
		eventuallyEvents(ctx, mq, "UserRevoked").Should(ContainElement(ContainSubstring("namespace " + asks.Namespace)))
		Expect(secretOf(ctx, mq, "user-edge").Annotations).NotTo(HaveKey(v1alpha1.AnnotationCopiedTo))
		Expect(dataOf(ctx, asks)).To(Equal(second))

		By("listing it again")
		list(func(*v1alpha1.UserSpec) {})
		expectFilled()

		By("revoking the user")
		list(func(u *v1alpha1.UserSpec) { u.Role = v1alpha1.UserNone })
		Expect(ping(ctx, mq, loginWith(dataOf(ctx, asks))...)).NotTo(Succeed())
		Eventually(eventsAbout).WithContext(ctx).WithArguments(asks).Should(ContainElement(MatchRegexp("^SecretWithheld.*role None")))
	}, SpecTimeout(3*time.Minute))
})

// requestCopy asks for the Secret of the user edge in a new namespace.
func requestCopy(ctx context.Context, from string, immutable bool) client.ObjectKey {
	GinkgoHelper()
	secret := &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: newNamespace(ctx), Name: "q-user-edge", Annotations: map[string]string{v1alpha1.AnnotationFrom: from}},
		Immutable:  &immutable,
	}
	Expect(c.Create(ctx, secret)).To(Succeed())
	return client.ObjectKeyFromObject(secret)
}

func dataOf(ctx context.Context, key client.ObjectKey) map[string][]byte {
	GinkgoHelper()
	secret := &corev1.Secret{}
	Expect(c.Get(ctx, key, secret)).To(Succeed())
	return secret.Data
}

// eventsAbout returns the reason and message of each event about a Secret, from its own namespace.
func eventsAbout(ctx context.Context, secret client.ObjectKey) (lines []string) {
	GinkgoHelper()
	var list eventsv1.EventList
	Expect(c.List(ctx, &list, client.InNamespace(secret.Namespace))).To(Succeed())
	for _, e := range list.Items {
		if e.Regarding.Kind == "Secret" && e.Regarding.Name == secret.Name {
			lines = append(lines, e.Reason+": "+e.Note)
		}
	}
	return lines
}
