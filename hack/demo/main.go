// Command demo shows the operator on a real Kubernetes cluster. It applies a MetadataQuorum and, while
// a client appends continuously, scales it, updates it, evicts its Pods, and deletes and kills its
// leader. At the end it reads back every acknowledged record. `make demo` starts it in the cluster's
// network. It exits with 0 only if every step succeeded, and with 3 if it failed before the quorum was ready.
//
// With --embedded it needs no cluster: it starts an API server, and runs the operator and simulated Pods in its own process.
//
// The steps that it shares with the tests in hack/pods are in hack/internal/scenario.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(exitCode(err))
	}
}

// errNeverReady marks a failure that the cluster may have caused, for example because it cannot start containers.
var errNeverReady = errors.New("no quorum has become ready")

// exitNeverReady lets the script run continue with simulated Pods.
const exitNeverReady = 3

func exitCode(err error) int {
	if errors.Is(err, errNeverReady) {
		return exitNeverReady
	}
	return 1
}

// step is one named part of the demo. Its function returns a one-line summary of the result.
type step struct {
	name string
	do   func(*demo, context.Context) (string, error)
}

// story lists the steps of `make demo`. They must fit into about a minute, because a first run spends
// the rest of its five minutes compiling.
var story = []step{
	{"install the operator", (*demo).Install},
	{"apply config/samples: the quorum forms", (*demo).formWithReaders},
	{"see it in kubectl get mq", (*demo).look},
	{"scale: only observers come and go", (*demo).scale},
	{"start a sidecar that keeps keys as files", (*demo).StartSidecar},
	{"change a file", (*demo).changeFile},
	{"roll: a new image, while files follow", (*demo).rollWithFiles},
	{"evict two voters at once", (*demo).evict},
	{"delete the leader's pod by hand", (*demo).deleteLeader},
	{"SIGKILL the leader's process", (*demo).kill},
	{"read everything back", (*demo).ReadBack},
	{"check the readers", (*demo).checkReaders},
}

// legend stands below the table of the steps.
const legend = `LONGEST GAP is the longest time without an acknowledged write, for a client that retries sooner than Kafka clients do by default.
READERS SERVED BY shows voters after the update, as intended: Kafka consumers avoid a restarted observer for a minute, in case they
still have its old address.`

// demo is one run of the story.
type demo struct {
	*scenario.Run
	readers   readers
	simulated *embeddedCluster // nil on real Pods
}

func run(ctx context.Context, args []string, out io.Writer) error {
	o := scenario.Options{Operator: "dist/demo", Sample: "config/samples", Namespace: "kraft-demo", Pause: 15 * time.Millisecond, Out: out}
	flags := flag.NewFlagSet("demo", flag.ContinueOnError)
	flags.StringVar(&o.Kubeconfig, "kubeconfig", "", "the `FILE` that names the cluster; the demo never uses your current context")
	flags.StringVar(&o.NewImage, "new-image", "", "the target `IMAGE` of the rolling update")
	flags.StringVar(&o.DNS, "dns", "", "`ADDRESS` of the cluster's DNS; by default that of the Service kube-system/kube-dns")
	simulated := flags.Bool("embedded", false, "start an API server from KUBEBUILDER_ASSETS, and simulate the Pods")
	kubectl := flags.String("kubectl", "kubectl", "the kubectl `COMMAND` to print in the suggestions at the end")
	cleanup := flags.String("cleanup", "make demo-down", "the `COMMAND` that removes the cluster, for those suggestions")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if o.NewImage == "" || (o.Kubeconfig == "" && !*simulated) {
		return errors.New("needs --new-image, and --kubeconfig or --embedded; make demo passes them")
	}
	if *simulated {
		return runEmbedded(ctx, o)
	}
	d, err := newDemo(o)
	if err != nil {
		return fmt.Errorf("%w: %w", errNeverReady, err)
	}
	defer d.close()
	if err := d.perform(ctx, story); err != nil {
		return err
	}
	if d.Encrypted {
		if err := d.startClient(ctx); err != nil {
			return err
		}
	}
	if err := d.Summary("demo"); err != nil {
		return err
	}
	d.next(*kubectl, *cleanup)
	return nil
}

func newDemo(o scenario.Options) (*demo, error) {
	r, err := scenario.New(o)
	if err != nil {
		return nil, err
	}
	d := &demo{Run: r}
	d.Eager = true
	d.ReadAt = d.readers.source
	d.Legend = legend
	return d, nil
}

func (d *demo) close() {
	d.readers.close()
	d.Close()
}

// perform runs the steps until one fails.
func (d *demo) perform(ctx context.Context, steps []step) error {
	for _, s := range steps {
		err := d.Step(ctx, s.name, func(ctx context.Context) (string, error) { return s.do(d, ctx) })
		formed := d.Voters > 0
		switch {
		case err == nil:
		case formed || ctx.Err() != nil:
			return err
		default:
			return fmt.Errorf("%w: %w", errNeverReady, err)
		}
	}
	return nil
}
