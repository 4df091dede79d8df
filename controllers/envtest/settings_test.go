package envtest_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	"github.com/kraft-operator/kraft-operator/quorum/identity"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = Describe("Settings of the spec", long, func() {
	It("name the topic and configure members, and a mistake restarts none", func(ctx SpecContext) {
		ns := newNamespace(ctx)
		startOperator(ctx, ns)
		b := testQuorum(ns, "q").voters(1).observers(1)
		b.Spec.Topic = new("flags")
		mq := expectCurrent(ctx, b.create(ctx))
		cl := kafkaClient(mq)
		defer cl.Close()
		Expect(cl.ProduceSync(ctx, &kgo.Record{Topic: "flags", Key: []byte("k")}).FirstErr()).To(Succeed())
		before := uidsOf(ctx, mq)

		By("a consumer without any settings reads from the new observer, and the status shows it")
		reader := kafkaClient(mq, kgo.SoftwareNameAndVersion("kgo", "v1.22.4"), // in a test binary, franz-go does not know its version
			kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"flags": {0: kgo.NewOffset().AtStart()}}))
		defer reader.Close()
		nudge := 0
		Eventually(func() any {
			reader.PollFetches(nil) //nolint:staticcheck // a nil context makes the poll return immediately
			nudge++                 // without another change, the number of readers is only written every 30 seconds
			Expect(patchSpec(ctx, mq, fmt.Sprintf(`{"rollout":{"memberTimeout":"%dm"}}`, 10+nudge))).To(Succeed())
			return refreshed(ctx, mq).Status.Members[1].Readers
		}).WithContext(ctx).WithPolling(500 * time.Millisecond).Should(HaveValue(BeEquivalentTo(1)))

		By("a wrong key stalls the update, and its correction restarts only the observer")
		Expect(patchSpec(ctx, mq, `{"observers":{"config":{"log.formt":"json"}}}`)).To(Succeed())
		Expect(expectStalled(ctx, mq, v1alpha1.ReasonInvalidConfig)).To(ContainSubstring("spec.observers.config: unknown key log.formt"))
		Expect(uidsOf(ctx, mq)).To(Equal(before))

		Expect(patchSpec(ctx, mq, `{"observers":{"config":{"log.formt":null,"log.format":"json","max.connections":5000}}}`)).To(Succeed())
		expectCurrent(ctx, mq)
		Expect(uidsOf(ctx, mq)).To(HaveKeyWithValue("q-0", before["q-0"]))
		Expect(runner.Log(memberPod(mq, 1000))).To(ContainSubstring(`"level":"INFO"`))
		Expect(runner.Log(memberPod(mq, 0))).NotTo(ContainSubstring(`"level":"INFO"`))
	})

	It("add labels and annotations to existing objects, and remove them", func(ctx SpecContext) {
		ns := newNamespace(ctx)
		op := startOperator(ctx, ns)
		b := testQuorum(ns, "q").voters(1).mode(v1alpha1.ModeTLS)
		b.Spec.External = &v1alpha1.ExternalSpec{Type: v1alpha1.ExternalNodePort}
		b.Spec.Services = &v1alpha1.ObjectMetadata{Labels: v1alpha1.Labels{"team": "first"}} // written by Create, not by an apply
		mq := expectCurrent(ctx, b.create(ctx))
		expectSecured(ctx, mq, v1alpha1.ReasonSecured)
		pods := uidsOf(ctx, mq)
		set := func(metadata string) {
			Expect(patchSpec(ctx, mq, fmt.Sprintf(`{"storage":%s,"services":%[1]s,"security":{"userSecrets":%[1]s}}`, metadata))).To(Succeed())
			expectCurrent(ctx, mq)
		}
		teams := func() (values []string) {
			objects := []metav1.Object{secretOf(ctx, mq, "user-app")}
			for _, claim := range claimsOf(ctx, mq) {
				objects = append(objects, &claim)
			}
			var services corev1.ServiceList
			Expect(c.List(ctx, &services, client.InNamespace(ns))).To(Succeed())
			for i := range services.Items {
				objects = append(objects, &services.Items[i])
			}
			for _, o := range objects {
				values = append(values, o.GetLabels()["team"]+"/"+o.GetAnnotations()["example.com/team"])
			}
			return values
		}

		const none = `{"labels":null,"annotations":null}`
		for _, step := range [][2]string{{none, "/"}, {`{"labels":{"team":"a"},"annotations":{"example.com/team":"b c"}}`, "a/b c"}, {none, "/"}} {
			set(step[0])
			Eventually(teams).WithContext(ctx).Should(And(HaveLen(6), HaveEach(step[1])))
			Expect(secretOf(ctx, mq, "authority").Labels).NotTo(HaveKey("team"))
			Expect(secretOf(ctx, mq, "user-ops").Annotations).NotTo(HaveKey("example.com/team"), "the spec does not list that administrator")
			expectSteadyState(ctx, op, mq)
		}
		Expect(uidsOf(ctx, mq)).To(Equal(pods))
	})

	It("give clients a certificate of another CA, and renew it without a restart", func(ctx SpecContext) {
		b := newQuorum().voters(1).observers(1).mode(v1alpha1.ModeTLS)
		b.Spec.Security.ServerCertificateSecretName = new("company")
		_, mq := b.start(ctx)
		Eventually(func() any { return refreshed(ctx, mq).Status.Conditions }).WithContext(ctx).Should(
			ContainElement(HaveField("Message", ContainSubstring("waiting for Secret company"))))
		secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: mq.Namespace, Name: "company"}, Type: corev1.SecretTypeTLS}
		var pods map[string]types.UID
		for round := range 2 {
			ca, err := identity.NewAuthority("company", time.Now())
			Expect(err).NotTo(HaveOccurred())
			hosts := []string{"*.q-peers." + mq.Namespace + ".svc", "192.0.2.1"}
			text, err := ca.Sign(identity.Name{Cluster: "company", Kind: identity.Voter}, hosts, time.Now())
			Expect(err).NotTo(HaveOccurred())
			key, certificate := identity.SplitKeyPair(text)
			secret.Data = map[string][]byte{"tls.key": key, "tls.crt": certificate, "ca.crt": identity.CertificatePEM(ca.Certificate.Raw)}
			if round == 0 {
				Expect(c.Create(ctx, secret)).To(Succeed())
			} else {
				Expect(c.Update(ctx, secret)).To(Succeed())
			}
			roots := x509.NewCertPool()
			roots.AddCert(ca.Certificate)
			handshake := func(id int32, name string, port int) error {
				conn, err := runner.Dial(ctx, "tcp", fmt.Sprint(resources.Host(mq, id), ":", port))
				if err != nil {
					return err
				}
				defer conn.Close()
				return tls.Client(conn, &tls.Config{RootCAs: roots, ServerName: name, MinVersion: tls.VersionTLS12}).HandshakeContext(ctx)
			}
			for _, id := range []int32{0, 1000} {
				Eventually(func() error { return handshake(id, resources.Host(mq, id), resources.ClientPort) }).WithContext(ctx).Should(Succeed())
			}
			Expect(handshake(0, "192.0.2.1", resources.ClientPort)).To(Succeed())
			Expect(handshake(0, resources.Host(mq, 0), resources.ControllerPort)).NotTo(Succeed(), "only the client listeners present it")
			expectSecured(ctx, mq, v1alpha1.ReasonSecured)
			if expectCurrent(ctx, mq); round == 0 {
				pods = uidsOf(ctx, mq)
			}

			By("the user's Secret still works, also for a request that the observer forwards to the leader")
			cl := kafkaClient(mq)
			Expect(cl.ProduceSync(ctx, &kgo.Record{Key: []byte("k")}).FirstErr()).To(Succeed())
			Expect(cl.Broker(1000).RetriableRequest(ctx, kmsg.NewPtrInitProducerIDRequest())).To(HaveField("ErrorCode", BeZero()))
			cl.Close()
		}
		Expect(uidsOf(ctx, mq)).To(Equal(pods))
	})
})

var _ = Describe("The zone of a member", long, func() {
	It("is unknown without access to Nodes, and then reaches status and clients without a restart", func(ctx SpecContext) {
		ns := newNamespace(ctx)
		withNodes := func(zone string) operatorOption {
			return withChange(func(r *controllers.MetadataQuorumReconciler) { r.APIReader = zonedNodes{r.APIReader, zone} })
		}
		op := startOperator(ctx, ns, withNodes(""))
		mq := expectCurrent(ctx, testQuorum(ns, "q").voters(1).observers(1).create(ctx))
		Expect(mq.Status.Members).To(HaveEach(HaveField("Zone", "")))
		pods := uidsOf(ctx, mq)
		op.stop()

		op = startOperator(ctx, ns, withNodes("zone-a"))
		Eventually(func() any { return refreshed(ctx, mq).Status.Members }).WithContext(ctx).Should(HaveEach(HaveField("Zone", "zone-a")))
		cl := kafkaClient(mq)
		defer cl.Close()
		Eventually(func() ([]kmsg.MetadataResponseBroker, error) {
			r, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, cl)
			if err != nil {
				return nil, err
			}
			return r.Brokers, nil
		}).WithContext(ctx).Should(And(HaveLen(2), HaveEach(HaveField("Rack", Equal(new("zone-a"))))))
		expectCurrent(ctx, mq)
		Expect(uidsOf(ctx, mq)).To(Equal(pods))
		expectSteadyState(ctx, op, mq)
	})
})

// zonedNodes puts every Node into one zone, or forbids reading Nodes if zone is empty. A real Node would
// affect other specs, because all Pods run on the same one.
type zonedNodes struct {
	client.Reader
	zone string
}

func (z zonedNodes) List(ctx context.Context, list client.ObjectList, opts ...client.ListOption) error {
	nodes, ok := list.(*metav1.PartialObjectMetadataList)
	if !ok || nodes.Kind != "NodeList" {
		return z.Reader.List(ctx, list, opts...)
	}
	if z.zone == "" {
		return apierrors.NewForbidden(corev1.Resource("nodes"), "", nil)
	}
	err := z.Reader.List(ctx, list, opts...) // checks the request and the operator's role
	nodes.Items = []metav1.PartialObjectMetadata{{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{corev1.LabelTopologyZone: z.zone}}}}
	return err
}
