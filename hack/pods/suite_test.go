//go:build e2e

package pods

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
	"github.com/kraft-operator/kraft-operator/internal/testing/need"
)

var (
	keep     = flag.Bool("keep", false, "leave the cluster running after the test")
	dnsCache = flag.Bool("dns-cache", false, "cache DNS answers in every test, as TestMaintenance does")
)

// imageVariable holds the target image of rolling updates. It is set only in the process that runs in the cluster's network.
const imageVariable = "KRAFT_TEST_IMAGE"

// sampleWithPodNames is config/samples with advertisedAddress: Pod. The tests use it unless they
// say otherwise, because addresses that change with each Pod are the harder case for clients.
const sampleWithPodNames = "hack/pods/testdata/podnames"

func TestMain(m *testing.M) {
	if os.Getenv(imageVariable) == "" { // the second process inherits the directory
		if err := os.Chdir("../.."); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	code := m.Run()
	if selection := flag.Lookup("test.run").Value.String(); code == 0 && selection != "" && !reachedPods {
		fmt.Fprintf(os.Stderr, "%s has selected no test on Pods. List them with: go test -tags=e2e -list . ./hack/pods\n", selection)
		code = 1
	}
	os.Exit(code)
}

// The tests run one at a time.
var reachedPods, interrupted bool

// suite is one test's run.
type suite struct {
	*scenario.Run
	t *testing.T
}

// onPods runs the steps on a cluster of hack/localkube. That cluster has its own network namespace, so the test starts itself a
// second time there. Nothing can be downloaded in that network: needs names what hack/pods/prepare must build or install first.
func onPods(t *testing.T, steps func(*suite), needs ...string) {
	t.Helper()
	reachedPods = true
	image := os.Getenv(imageVariable)
	if image == "" {
		repeatInCluster(t, needs)
		return
	}
	state := os.Getenv("LOCALKUBE_STATE") // set by hack/localkube/run
	if state == "" {
		t.Fatalf("%s is set outside the network of hack/localkube: unset it", imageVariable)
	}
	run, err := scenario.New(scenario.Options{
		Kubeconfig: filepath.Join(state, "admin.kubeconfig"), Operator: "dist/demo", Sample: sampleWithPodNames, Namespace: "kraft-demo",
		NewImage: image, Pause: 15 * time.Millisecond, DNS: "10.244.0.1", Out: os.Stdout,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer run.Close()
	s := &suite{Run: run, t: t}
	if *dnsCache {
		s.cacheDNS()
	}
	steps(s)
	if err := run.Summary(t.Name()); err != nil {
		t.Error(err)
	}
}

// cacheDNS turns the cluster's DNS cache on until the test ends. An operator that is installed afterwards has its default --dns-cache-ttl.
func (s *suite) cacheDNS() {
	file := clusterPath("dns-cache")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = os.Remove(file) }) // it is already gone after a second call
	s.DNSCached = true
}

// step runs one step, and ends the test if it fails.
func (s *suite) step(name string, do func(context.Context) (string, error)) {
	s.t.Helper()
	if err := s.Step(s.t.Context(), name, do); err != nil {
		s.t.Fatal(err)
	}
}

// repeatInCluster prepares the cluster, and runs this test again in its network.
func repeatInCluster(t *testing.T, needs []string) {
	t.Helper()
	if os.Geteuid() != 0 {
		need.Missing(t, "real Pods need root on Linux")
	}
	if interrupted {
		t.Fatal("not run, because an earlier test was interrupted")
	}
	running := exec.Command("hack/localkube/run", "true").Run() == nil
	if !running && !*keep {
		t.Cleanup(func() {
			if out, err := exec.Command("hack/localkube/down").CombinedOutput(); err != nil {
				t.Errorf("hack/localkube/down: %v\n%s", err, out)
			}
		})
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	args := slices.Concat(needs, []string{"--", self, "-test.run=^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"})
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") {
			args = append(args, fmt.Sprintf("-%s=%s", f.Name, f.Value))
		}
	})
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM) // so that the cluster is removed
	defer stop()
	if deadline, limited := t.Deadline(); limited {
		var cancel func()
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-15*time.Second))
		defer cancel()
	}
	command := exec.CommandContext(ctx, "hack/pods/prepare", args...)
	command.Stdout, command.Stderr = os.Stdout, os.Stderr
	err = command.Run()
	interrupted = ctx.Err() != nil
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		t.Fatal("the test needs more time than go test allows: pass -timeout=0")
	}
	if err != nil {
		t.Fatalf("the run in the cluster failed, as the lines above show: %v", err)
	}
}
