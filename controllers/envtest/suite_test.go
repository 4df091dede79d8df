package envtest_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	logf "sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/yaml"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/podrunner"
	"github.com/kraft-operator/kraft-operator/internal/testing/apiserver"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var (
	cfg             *rest.Config     // of the API server, as its administrator
	operatorConfig  *rest.Config     // as the operator
	adminKubeConfig []byte           // cfg as a kubeconfig file
	c               client.WithWatch // the specs' own client: no cache, no faults
	runner          *podrunner.Runner
	scheme          = runtime.NewScheme()
)

const defaultTimeout = 30 * time.Second

// long marks the specs that make test leaves to make test-long. make test keeps one spec for each
// main operation, such as an update, a failover or a restore.
var long = Label("long")

// slow marks specs that start first, so that the other processes do not wait for them at the end.
const slow = SpecPriority(1)

func TestControllers(t *testing.T) {
	if os.Getenv("KUBEBUILDER_ASSETS") == "" {
		need.Missing(t, "KUBEBUILDER_ASSETS is not set: it names the directory with kube-apiserver and etcd (`make test` sets it)")
	}
	SetDefaultEventuallyTimeout(defaultTimeout)
	SetDefaultEventuallyPollingInterval(100 * time.Millisecond)
	SetDefaultConsistentlyPollingInterval(100 * time.Millisecond)
	EnforceDefaultTimeoutsWhenUsingContexts()
	RegisterFailHandler(Fail)
	RunSpecs(t, "controllers", Label("envtest"))
}

// One API server serves all Ginkgo processes. Each process has its own node, which runs the Pods of
// its namespaces.
var _ = SynchronizedBeforeSuite(func() []byte {
	logToGinkgo()
	server := &envtest.Environment{
		CRDDirectoryPaths:     []string{filepath.Join("..", "..", "config", "crd", "bases")},
		ErrorIfCRDPathMissing: true,
	}
	// The suite is limited by CPU. Clients use tokens, because the API server verifies a certificate for every
	// request.
	token := rand.Text()
	tokens := filepath.Join(GinkgoT().TempDir(), "tokens.csv")
	users := fmt.Sprintf("%s,admin,1,system:masters\n%s,%s,2\n", token, operatorToken(token), operatorUser)
	Expect(os.WriteFile(tokens, []byte(users), 0o600)).To(Succeed())
	server.ControlPlane.GetAPIServer().Configure().Set("token-auth-file", tokens).Set("enable-priority-and-fairness", "false")
	disableListCostEstimate(server.ControlPlane.GetAPIServer())
	DeferCleanup(server.Stop) // also if only a part has started
	admin, err := apiserver.Start(server)
	Expect(err).NotTo(HaveOccurred())
	grantOperator(admin)
	config, err := clientcmd.Load(server.KubeConfig)
	Expect(err).NotTo(HaveOccurred())
	for _, user := range config.AuthInfos {
		*user = clientcmdapi.AuthInfo{Token: token}
	}
	kubeConfig, err := clientcmd.Write(*config)
	Expect(err).NotTo(HaveOccurred())
	return kubeConfig
}, func(kubeConfig []byte) {
	logToGinkgo()
	Expect(clientgoscheme.AddToScheme(scheme)).To(Succeed())
	Expect(v1alpha1.AddToScheme(scheme)).To(Succeed())
	var err error
	adminKubeConfig = kubeConfig
	cfg, err = clientcmd.RESTConfigFromKubeConfig(kubeConfig)
	Expect(err).NotTo(HaveOccurred())
	cfg.QPS = -1 // client-side throttling is pointless on a private server
	c, err = client.NewWithWatch(cfg, client.Options{Scheme: scheme})
	Expect(err).NotTo(HaveOccurred())
	operatorConfig = rest.CopyConfig(cfg)
	operatorConfig.BearerToken = operatorToken(cfg.BearerToken)
	startRunner()
})

// disableListCostEstimate turns off a feature of priority and fairness, if the API server has it. In this setup
// its lists time out, and the API server waits up to ten seconds for them when it stops.
func disableListCostEstimate(server *envtest.APIServer) {
	const gate = "SizeBasedListCostEstimate"
	help, _ := exec.Command(filepath.Join(os.Getenv("KUBEBUILDER_ASSETS"), "kube-apiserver"), "--help").Output() // Start reports a missing program
	if strings.Contains(string(help), gate) {
		server.Configure().Append("feature-gates", gate+"=false")
	}
}

// operatorUser is the identity of the operators under test. It has only the permissions of
// config/rbac, so that a missing one fails a test.
const operatorUser = "system:serviceaccount:kraft-operator-system:controller-manager"

func operatorToken(adminToken string) string { return adminToken + "-operator" }

// grantOperator gives the operator the ClusterRole that it is installed with.
func grantOperator(admin *rest.Config) {
	GinkgoHelper()
	file, err := os.ReadFile(filepath.Join("..", "..", "config", "rbac", "role.yaml"))
	Expect(err).NotTo(HaveOccurred())
	cl, err := client.New(admin, client.Options{})
	Expect(err).NotTo(HaveOccurred())
	role := &rbacv1.ClusterRole{}
	for doc := range strings.SplitSeq(string(file), "\n---\n") {
		if strings.Contains(doc, "kind: ClusterRole\n") {
			Expect(yaml.UnmarshalStrict([]byte(doc), role)).To(Succeed())
		}
	}
	Expect(role.Rules).NotTo(BeEmpty())
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second) // no spec's context here
	defer cancel()
	Expect(cl.Create(ctx, role)).To(Succeed())
	Expect(cl.Create(ctx, &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: role.Name},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: role.Name},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.UserKind, APIGroup: rbacv1.GroupName, Name: operatorUser}},
	})).To(Succeed())
}

func logToGinkgo() {
	logf.SetLogger(logr.FromSlogHandler(slog.NewTextHandler(GinkgoWriter, &slog.HandlerOptions{Level: slog.Level(-1)})))
}

func startRunner() {
	GinkgoHelper()
	dir, err := os.MkdirTemp("", "podrunner-")
	Expect(err).NotTo(HaveOccurred())
	DeferCleanup(func() {
		if os.Getenv("KEEP_PODRUNNER") == "" {
			Expect(os.RemoveAll(dir)).To(Succeed())
		}
	})
	GinkgoWriter.Println("volumes and logs of the pods:", dir)
	runner, err = podrunner.New(podrunner.Options{
		Config: cfg, Dir: dir,
		Namespaces: func(ns string) bool { return strings.HasPrefix(ns, namespacePrefix()) },
	})
	Expect(err).NotTo(HaveOccurred())
	ctx, cancel := context.WithCancel(context.Background()) // lives as long as the suite, longer than any spec's context
	done := make(chan error, 1)
	go func() { done <- runner.Start(ctx) }()
	DeferCleanup(func() {
		cancel()
		Eventually(done).WithTimeout(time.Minute).Should(Receive(BeNil()))
	})
}

// namespacePrefix is the prefix of this Ginkgo process's namespaces.
func namespacePrefix() string { return fmt.Sprintf("spec-%d-", GinkgoParallelProcess()) }

// newNamespace creates a namespace for one spec. It enforces the restricted Pod Security level, which
// all of the operator's Pods must meet.
func newNamespace(ctx context.Context) string {
	GinkgoHelper()
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{
		GenerateName: namespacePrefix(),
		Labels: map[string]string{
			"pod-security.kubernetes.io/enforce":         "restricted",
			"pod-security.kubernetes.io/enforce-version": "latest",
		},
	}}
	Expect(c.Create(ctx, ns)).To(Succeed())
	// Runs last: the spec's operators have been stopped, and its members should
	// not keep the machine busy for the specs after it.
	DeferCleanup(func(ctx SpecContext) {
		var quorums v1alpha1.MetadataQuorumList
		if CurrentSpecReport().Failed() && c.List(ctx, &quorums, client.InNamespace(ns.Name)) == nil {
			for _, mq := range quorums.Items {
				AddReportEntry("MetadataQuorum "+mq.Name, describe(ctx, &mq))
			}
		}
		Expect(c.DeleteAllOf(ctx, &corev1.Pod{}, client.InNamespace(ns.Name), client.GracePeriodSeconds(0))).To(Succeed())
	})
	return ns.Name
}
