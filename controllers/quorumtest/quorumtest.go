// Package quorumtest gives a Go test a Kubernetes API server with the operator and quorums of real members, in the test's
// own process and without containers:
//
//	cluster := quorumtest.Start(t)
//	orders := &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "orders"}}
//	if err := cluster.Client.Create(t.Context(), orders); err != nil {
//		t.Fatal(err)
//	}
//	cluster.AwaitReady(t, orders)
//
// It needs the programs kube-apiserver and etcd in the directory that KUBEBUILDER_ASSETS names. Others may rely on this
// package.
package quorumtest

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/config"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	metricsserver "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers"
	"github.com/kraft-operator/kraft-operator/controllers/podrunner"
)

// Cluster is a running API server, with an operator, and a node that runs the Pods of quorums.
type Cluster struct {
	Config *rest.Config // has administrator permissions
	Client client.Client
	Node   *podrunner.Runner // its Dial reaches Pods and Services by name
}

// Start starts a cluster that stops when the test ends.
func Start(t testing.TB) *Cluster {
	t.Helper()
	if os.Getenv("KUBEBUILDER_ASSETS") == "" {
		t.Skip("KUBEBUILDER_ASSETS is not set: it names the directory with kube-apiserver and etcd")
	}
	if !testing.Verbose() {
		ctrl.SetLogger(logr.Discard())
	}
	scheme := runtime.NewScheme()
	must(t, errors.Join(clientgoscheme.AddToScheme(scheme), v1alpha1.AddToScheme(scheme)))
	server := &envtest.Environment{
		CRDDirectoryPaths: []string{definitions(t)}, ErrorIfCRDPathMissing: true,
		ControlPlaneStartTimeout: 3 * time.Minute, // the machine may be busy
	}
	admin, err := server.Start()
	must(t, err)
	t.Cleanup(func() { must(t, server.Stop()) })
	admin.QPS = -1
	c := &Cluster{Config: admin}
	c.Client, err = client.New(admin, client.Options{Scheme: scheme})
	must(t, err)
	c.Node, err = podrunner.New(podrunner.Options{Config: admin, Dir: t.TempDir()})
	must(t, err)
	mgr, err := ctrl.NewManager(admin, ctrl.Options{
		Scheme: scheme, Cache: controllers.CacheOptions(nil), Metrics: metricsserver.Options{BindAddress: "0"},
		Controller: config.Controller{SkipNameValidation: new(true)},
	})
	must(t, err)
	must(t, (&controllers.MetadataQuorumReconciler{
		Client: mgr.GetClient(), APIReader: mgr.GetAPIReader(), Recorder: mgr.GetEventRecorder("kraft-operator"),
		Admin: controllers.NewAdmin(nil), DefaultImage: "quorum.test/quorum:test", MaxPoll: 200 * time.Millisecond,
	}).SetupWithManager(mgr))
	for _, start := range []func(context.Context) error{c.Node.Start, mgr.Start} {
		ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
		done := make(chan error, 1)
		go func() { done <- start(ctx) }()
		t.Cleanup(func() { // the operator stops before the node, and both before the API server
			cancel()
			must(t, <-done)
		})
	}
	return c
}

// AwaitReady waits until a quorum is ready with its newest spec, and reads it into mq.
func (c *Cluster) AwaitReady(t testing.TB, mq *v1alpha1.MetadataQuorum) {
	t.Helper()
	deadline := time.Now().Add(2 * time.Minute)
	for {
		must(t, c.Client.Get(t.Context(), client.ObjectKeyFromObject(mq), mq))
		if mq.Status.ObservedGeneration == mq.Generation && meta.IsStatusConditionTrue(mq.Status.Conditions, v1alpha1.ConditionReady) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s is not ready after two minutes: %+v", mq.Name, mq.Status.Conditions)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// definitions returns the directory of the CRDs. It also works if this module is a dependency.
func definitions(t testing.TB) string {
	t.Helper()
	dir, err := exec.CommandContext(t.Context(), "go", "list", "-m", "-f", "{{.Dir}}", "github.com/kraft-operator/kraft-operator").Output()
	must(t, err)
	return filepath.Join(strings.TrimSpace(string(dir)), "config", "crd", "bases")
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
