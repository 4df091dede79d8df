package scenario

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/testing/load"
)

// Options describes the cluster, and what a Run deploys there.
type Options struct {
	Kubeconfig string        // required, so that a Run never uses the user's current context
	Operator   string        // the kustomization directory that installs the operator
	Sample     string        // the kustomization directory with the MetadataQuorum
	Namespace  string        // of the quorum; it is deleted first, and enforces the restricted level of Pod Security
	NewImage   string        // the target of a rolling update
	Pause      time.Duration // of each writer after an append
	DNS        string        // the address of the cluster's DNS; by default that of the Service kube-system/kube-dns
	DNSCached  bool          // that DNS caches addresses; otherwise Operator is installed with --dns-cache-ttl=0
	Simulated  DialFunc      // connects to simulated Pods; nil on real Pods
	Out        io.Writer
}

// Run is the state of one run.
type Run struct {
	Options
	Kube   client.Client
	Load   *load.Load
	Eager  bool          // the load retries sooner than the manual recommends, because a handoff is shorter than its delay
	ReadAt func() string // which members have served the readers since the last call
	Files  SidecarPod

	Name      string            // of the MetadataQuorum
	Nodes     map[string]string // of the Pods, when the quorum was last healthy
	Encrypted bool

	// Summary prints and checks these results.
	Rows              []Row
	Voters, Observers int32
	Rolls             int
	RollElections     int
	Handoffs          []string // one sentence for each roll
	Legend            string   // explains the table's columns
	LongestRollGap    time.Duration
	Verdict           load.Verdict

	started   time.Time
	printed   time.Time // when the last line was printed
	lastState string    // what was printed last while waiting
}

// New connects to the cluster. It sets KUBECONFIG, so that kubectl and scripts reach the same one.
func New(o Options) (*Run, error) {
	if o.Kubeconfig == "" {
		return nil, errors.New("no kubeconfig is named")
	}
	restConfig, err := clientcmd.BuildConfigFromFlags("", o.Kubeconfig)
	if err != nil {
		return nil, err
	}
	restConfig.QPS = -1 // no rate limit: a run sends only a few reads a second
	scheme := runtime.NewScheme()
	if err := errors.Join(clientgoscheme.AddToScheme(scheme), v1alpha1.AddToScheme(scheme)); err != nil {
		return nil, err
	}
	kube, err := client.New(restConfig, client.Options{Scheme: scheme})
	if err != nil {
		return nil, err
	}
	if err := os.Setenv("KUBECONFIG", o.Kubeconfig); err != nil {
		return nil, err
	}
	return newRun(o, kube, time.Now()), nil
}

func newRun(o Options, kube client.Client, started time.Time) *Run {
	return &Run{Options: o, Kube: kube, Load: &load.Load{Writers: Writers, Pause: o.Pause}, ReadAt: func() string { return "-" }, started: started}
}

// InNamespace returns a second run on the same cluster, with its own load.
func (r *Run) InNamespace(namespace string) *Run {
	o := r.Options
	o.Namespace = namespace
	return newRun(o, r.Kube, r.started)
}

// Close stops the load.
func (r *Run) Close() { r.Load.Close() }

// Step runs one named part of a scenario, and records it for the summary. Its function returns the result in one line.
// After a failure, Step prints the state of the cluster.
func (r *Run) Step(ctx context.Context, name string, do func(context.Context) (string, error)) error {
	number := len(r.Rows) + 1
	r.Printf("== step %d: %s", number, name)
	begun := time.Now()
	r.Load.Mark()
	result, err := do(ctx)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("interrupted in step %d (%s)", number, name)
	}
	if err != nil {
		r.Diagnose(ctx)
		return fmt.Errorf("FAILED in step %d (%s) after %s: %w", number, name, Seconds(time.Since(begun)), err)
	}
	r.Rows = append(r.Rows, Row{Name: name, Took: time.Since(begun), Gap: r.Load.LongestGap(), ReadAt: r.ReadAt(), Result: result})
	r.Printf("   %s", result)
	return nil
}

// Printf prints one line after the time since the start.
func (r *Run) Printf(format string, args ...any) {
	r.printed = time.Now()
	fmt.Fprintf(r.Out, "%7.1fs  %s\n", time.Since(r.started).Seconds(), fmt.Sprintf(format, args...))
}

// quiet is how long wait stays silent before it prints what it is waiting for.
const quiet = 5 * time.Second

// ErrViolated marks an error that ends Wait at once, because it must not occur even briefly.
var ErrViolated = errors.New("violated")

// Wait polls done four times a second until it succeeds. done returns what is still missing, which
// becomes the error at the timeout.
func (r *Run) Wait(ctx context.Context, patience time.Duration, done func(context.Context) (missing string, err error)) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	tick := time.NewTicker(250 * time.Millisecond)
	defer tick.Stop()
	missing := "the first response from the API server"
	for {
		now, err := done(ctx)
		switch {
		case err == nil && now == "":
			return nil
		case err == nil:
			missing = now
		case errors.Is(err, ErrViolated):
			return err
		case ctx.Err() == nil:
			missing = err.Error() // the API server may fail temporarily
		}
		if time.Since(r.printed) > quiet {
			r.Printf("     waiting for %s", missing)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("gave up after %s, waiting for %s", Seconds(patience), missing)
		case <-tick.C:
		}
	}
}
