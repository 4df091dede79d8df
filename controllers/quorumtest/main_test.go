package quorumtest_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	goruntime "runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	ctrlclient "sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	"sigs.k8s.io/yaml"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/quorumtest"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

// All tests share one cluster, because the start of an API server is expensive.
var shared struct {
	once    sync.Once
	owner   recordedTest
	cluster *quorumtest.Cluster
}

func TestMain(m *testing.M) {
	code := m.Run()
	if output := shared.owner.finish(); shared.owner.Failed() {
		fmt.Fprint(os.Stderr, output)
		code = 1
	}
	os.Exit(code)
}

func sharedCluster(t *testing.T) *quorumtest.Cluster {
	t.Helper()
	if os.Getenv("KUBEBUILDER_ASSETS") == "" {
		need.Missing(t, "KUBEBUILDER_ASSETS is not set: run make test")
	}
	shared.once.Do(func() {
		shared.owner.run(func() { shared.cluster = startWithWebhooks(&shared.owner, "testdata") })
	})
	if shared.cluster == nil {
		t.Fatal("the cluster has not started; the cause follows the tests")
	}
	return shared.cluster
}

// doc.go shows this call.
func startWithWebhooks(t testing.TB, config string) *quorumtest.Cluster {
	cluster := quorumtest.StartWith(t, quorumtest.Options{
		CRDDirectoryPaths:     []string{filepath.Join(config, "crd", "bases")},
		AddToScheme:           []func(*runtime.Scheme) error{addAllVersions},
		WebhookInstallOptions: envtest.WebhookInstallOptions{Paths: []string{filepath.Join(config, "webhook")}},
	})
	return cluster
}

// recordedTest stands in for a test that is expected to fail, or that outlives the real ones.
type recordedTest struct {
	testing.TB
	output   strings.Builder
	failed   bool
	cleanups []func()
}

func (r *recordedTest) Helper()                  {}
func (r *recordedTest) Name() string             { return "recorded" }
func (r *recordedTest) Context() context.Context { return context.Background() }
func (r *recordedTest) Failed() bool             { return r.failed }
func (r *recordedTest) Cleanup(f func())         { r.cleanups = append(r.cleanups, f) }
func (r *recordedTest) Fatal(args ...any)        { r.Fatalf("%s", fmt.Sprint(args...)) }

func (r *recordedTest) Logf(format string, args ...any) {
	fmt.Fprintf(&r.output, format+"\n", args...)
}

func (r *recordedTest) Fatalf(format string, args ...any) {
	r.Logf(format, args...)
	r.failed = true
	goruntime.Goexit()
}

func (r *recordedTest) TempDir() string {
	dir, err := os.MkdirTemp("", "quorumtest")
	must(r, err)
	r.Cleanup(func() { must(r, os.RemoveAll(dir)) })
	return dir
}

// run calls a function that Fatal may end.
func (r *recordedTest) run(f func()) {
	var done sync.WaitGroup
	done.Go(f)
	done.Wait()
}

func (r *recordedTest) finish() (output string) {
	for _, cleanup := range slices.Backward(r.cleanups) {
		r.run(cleanup)
	}
	return r.output.String()
}

// parse reads a manifest, or a part of one, as the quorum orders.
func parse(t *testing.T, manifest string) *v1alpha1.MetadataQuorum {
	t.Helper()
	mq := oneVoter("orders")
	if strings.Contains(manifest, "kind: MetadataQuorum") {
		mq.Spec.Voters = nil
	}
	must(t, yaml.UnmarshalStrict([]byte(manifest), mq))
	return mq
}

// create creates a quorum in a new namespace, after the objects that it needs.
func create(t *testing.T, mq *v1alpha1.MetadataQuorum, needs ...ctrlclient.Object) *v1alpha1.MetadataQuorum {
	t.Helper()
	c := sharedCluster(t).Client
	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "test-"}}
	must(t, c.Create(t.Context(), namespace))
	for _, obj := range append(needs, mq) {
		obj.SetNamespace(namespace.Name)
		must(t, c.Create(t.Context(), obj))
	}
	t.Cleanup(func() { must(t, ctrlclient.IgnoreNotFound(c.Delete(context.WithoutCancel(t.Context()), mq))) })
	return mq
}
