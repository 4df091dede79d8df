package scale

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/go-logr/logr"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	metricsserver "sigs.k8s.io/controller-runtime/pkg/metrics/server"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/testing/apiserver"
)

var quorums = flag.Int("quorums", 500, "how many, each of three voters and an observer")

func name(i int) string { return fmt.Sprintf("q%05d", i) }

func quorum(i int) *v1alpha1.MetadataQuorum {
	return &v1alpha1.MetadataQuorum{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name(i)}}
}

func BenchmarkManyQuorums(b *testing.B) {
	audit := filepath.Join(b.TempDir(), "audit")
	server, n := startCluster(b, audit)
	api, err := rest.HTTPClientFor(server.Config)
	must(b, err)
	apiServer := process{b, api, strings.TrimSuffix(server.Config.Host, "/") + "/metrics"}
	operator, manager := startOperator(b, server.KubeConfig)
	for i := range *quorums {
		mq := quorum(i)
		mq.Spec.Observers.Replicas = new(int32(1))
		mq.Spec.Security = &v1alpha1.SecuritySpec{Mode: new(v1alpha1.ModePlain)} // the simulated members have no TLS
		mq.Spec.AdvertisedAddress = new(v1alpha1.AdvertisePod)                   // as for the published figures
		must(b, n.Create(b.Context(), mq))
	}
	awaitReady(b, n, *quorums)

	fmt.Fprintln(os.Stderr, "resting for 40 s, then measuring for a minute")
	time.Sleep(40 * time.Second) // the last events and offsets are written
	const cpu, requests, memory = "process_cpu_seconds_total", "rest_client_requests_total", "process_resident_memory_bytes"
	asked, apiCPU, operatorCPU := operator.sum(requests), apiServer.sum(cpu), operator.sum(cpu)
	watched := watches(b, audit)
	time.Sleep(time.Minute)
	renewed := watches(b, audit) - watched
	b.ReportMetric(renewed, "renewed-watches/min")
	b.ReportMetric(operator.sum(requests)-asked-renewed, "idle-requests/min")
	b.ReportMetric((apiServer.sum(cpu)-apiCPU)*100/60, "apiserver-%core")
	b.ReportMetric((operator.sum(cpu)-operatorCPU)*100/60, "operator-%core")
	b.ReportMetric(operator.sum(memory)/1e6, "operator-MB")
	b.ReportMetric(operator.sum("go_memstats_heap_alloc_bytes")/1e6, "heap-MB")

	fmt.Fprintln(os.Stderr, "a member hangs in a fifth of the quorums; others get one more observer")
	hanging := *quorums / 5
	n.hanging.Store(int32(hanging))
	awaitReady(b, n, *quorums-hanging)
	took := addObservers(b, n, hanging)
	b.ReportMetric(took[len(took)/2].Seconds(), "new-pod-median-s")
	b.ReportMetric(slices.Max(took).Seconds(), "new-pod-max-s")
	b.ReportMetric(operator.sum(memory)/1e6, "operator-in-trouble-MB")

	fmt.Fprintln(os.Stderr, "for a minute the operator runs for a fifth of the time only")
	awaitReady(b, n, *quorums-hanging)
	defer starve(manager)()
	fewest := *quorums
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(5 * time.Second) {
		fewest = min(fewest, ready(b, n, began))
	}
	b.ReportMetric(float64(*quorums-hanging-fewest), "starved-false-alarms")
	b.ReportMetric(slices.Max(addObservers(b, n, 2*hanging)).Seconds(), "starved-new-pod-max-s")
	var slowest time.Duration
	for i := 3 * hanging; i < min(3*hanging+5, *quorums); i++ { // the spec is unchanged, so these reconciles start from the cache
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name(i) + "-1000"}}
		must(b, n.Get(b.Context(), client.ObjectKeyFromObject(pod), pod))
		must(b, n.Delete(b.Context(), pod))
		slowest = max(slowest, awaitPod(b, n, pod.Name, pod.UID, time.Now()))
	}
	b.ReportMetric(slowest.Seconds(), "starved-deleted-pod-max-s")
	b.ReportMetric(float64(*quorums), "quorums")
	b.ReportMetric(0, "ns/op")
}

// awaitPod returns how long it took until there was a Pod of that name, other than the old one.
func awaitPod(b *testing.B, c client.Reader, name string, old types.UID, began time.Time) time.Duration {
	var pod corev1.Pod
	for c.Get(b.Context(), client.ObjectKey{Namespace: "default", Name: name}, &pod) != nil || pod.UID == old {
		if time.Since(began) > time.Minute {
			b.Fatalf("there is no new Pod %s after a minute", name)
		}
		time.Sleep(5 * time.Millisecond)
	}
	return time.Since(began)
}

// addObservers adds a second observer to some quorums, starting at the given one. It returns the
// sorted times until their Pods exist.
func addObservers(b *testing.B, c client.Client, first int) (took []time.Duration) {
	for i := first; i < min(first+15, *quorums); i++ {
		began := time.Now()
		must(b, c.Patch(b.Context(), quorum(i), client.RawPatch(types.MergePatchType, []byte(`{"spec":{"observers":{"replicas":2}}}`))))
		took = append(took, awaitPod(b, c, name(i)+"-1001", "", began))
		time.Sleep(700 * time.Millisecond)
	}
	slices.Sort(took)
	return took
}

// starve stops a process for 80 of every 100 ms, as a CPU limit would, until the returned function is
// called.
func starve(p *os.Process) (end func()) {
	var ended atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() {
		for !ended.Load() {
			_ = p.Signal(syscall.SIGSTOP)
			time.Sleep(80 * time.Millisecond)
			_ = p.Signal(syscall.SIGCONT)
			time.Sleep(20 * time.Millisecond)
		}
	})
	return func() { ended.Store(true); wg.Wait() }
}

func startCluster(b *testing.B, audit string) (*envtest.Environment, *node) {
	ctrl.SetLogger(logr.Discard())
	server := &envtest.Environment{CRDDirectoryPaths: []string{"../../config/crd/bases"}, ControlPlaneStopTimeout: time.Minute}
	policy := "{apiVersion: audit.k8s.io/v1, kind: Policy, omitStages: [ResponseStarted, ResponseComplete], rules: [{level: Metadata, verbs: [watch]}]}"
	must(b, os.WriteFile(audit+".yaml", []byte("---\n"+policy), 0o600))
	server.ControlPlane.GetAPIServer().Configure().Set("service-cluster-ip-range", "10.0.0.0/16").
		Set("audit-policy-file", audit+".yaml").Set("audit-log-path", audit)
	admin, err := apiserver.Start(server)
	must(b, err)
	b.Cleanup(func() { must(b, server.Stop()) })
	scheme := runtime.NewScheme()
	must(b, errors.Join(corev1.AddToScheme(scheme), v1alpha1.AddToScheme(scheme)))
	mgr, err := ctrl.NewManager(admin, ctrl.Options{Scheme: scheme, Metrics: metricsserver.Options{BindAddress: "0"}})
	must(b, err)
	n := &node{Client: mgr.GetClient(), cleanup: b.Cleanup}
	options := controller.Options{MaxConcurrentReconciles: 16, SkipNameValidation: new(true)}
	must(b, ctrl.NewControllerManagedBy(mgr).For(&corev1.Pod{}).WithOptions(options).Complete(n))
	must(b, ctrl.NewControllerManagedBy(mgr).For(&corev1.PersistentVolumeClaim{}).WithOptions(options).Complete(reconcile.Func(n.bind)))
	ended := make(chan error, 1)
	go func() { ended <- mgr.Start(b.Context()) }()
	b.Cleanup(func() { must(b, <-ended) })
	return server, n
}

func startOperator(b *testing.B, kubeConfig []byte) (process, *os.Process) {
	program, config := filepath.Join(b.TempDir(), "manager"), filepath.Join(b.TempDir(), "kubeconfig")
	must(b, os.WriteFile(config, kubeConfig, 0o600))
	if out, err := exec.CommandContext(b.Context(), "go", "build", "-ldflags=-s -w", "-o", program, "../..").CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	must(b, err)
	must(b, free.Close())
	cmd := exec.CommandContext(b.Context(), program, "--kubeconfig", config, "--quorum-image", "quorum.test/quorum:a", "--log-level", "ERROR",
		"--health-probe-bind-address", "0", "--metrics-bind-address", free.Addr().String())
	cmd.Stderr = os.Stderr
	must(b, cmd.Start())
	b.Cleanup(func() { _ = cmd.Wait() }) // the end of the context has killed it
	return process{b, http.DefaultClient, "http://" + free.Addr().String() + "/metrics"}, cmd.Process
}

// watches counts the watches that the operator has started. client-go restarts each after five to ten
// minutes, whatever the number of quorums.
func watches(b *testing.B, audit string) float64 {
	log, err := os.ReadFile(audit)
	must(b, err)
	n := strings.Count(string(log), `"userAgent":"manager/`)
	if n == 0 {
		b.Fatal("the audit log has no watch of the operator")
	}
	return float64(n)
}

// awaitReady waits until exactly so many quorums are ready.
func awaitReady(b *testing.B, c client.Reader, want int) {
	for began := time.Now(); time.Since(began) < 30*time.Minute; time.Sleep(10 * time.Second) {
		if ready(b, c, began) == want {
			return
		}
	}
	b.Fatalf("want %d quorums to be ready", want)
}

// ready counts the quorums that are ready, and prints the reasons of all quorums.
func ready(b *testing.B, c client.Reader, began time.Time) int {
	var list v1alpha1.MetadataQuorumList
	must(b, c.List(b.Context(), &list))
	reasons := map[string]int{}
	for i := range list.Items {
		if ready := meta.FindStatusCondition(list.Items[i].Status.Conditions, v1alpha1.ConditionReady); ready != nil {
			reasons[ready.Reason]++
		}
	}
	fmt.Fprintf(os.Stderr, "%4.0f s: %v\n", time.Since(began).Seconds(), reasons)
	return reasons[v1alpha1.ReasonUpToDate]
}

// process is a process that serves metrics.
type process struct {
	b      *testing.B
	client *http.Client
	url    string
}

// sum adds up all series of a metric.
func (p process) sum(metric string) (sum float64) {
	resp, err := p.client.Get(p.url)
	must(p.b, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	must(p.b, err)
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); strings.HasPrefix(line, metric+" ") || strings.HasPrefix(line, metric+"{") {
			value, err := strconv.ParseFloat(fields[len(fields)-1], 64)
			must(p.b, err)
			sum += value
		}
	}
	if sum == 0 {
		p.b.Fatalf("%s has no %s", p.url, metric)
	}
	return sum
}

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}
