// Command demo shows the operator on a real Kubernetes cluster. It applies a MetadataQuorum and, while
// a client appends continuously, scales it, updates it, evicts its Pods, and deletes and kills its
// leader. At the end it reads back every acknowledged record. `make demo` starts it in the cluster's
// network, with KUBECONFIG set. It exits with 0 only if every step succeeded.
//
// With --embedded it needs no cluster: it starts an API server, and runs the operator and simulated Pods in its own process.
//
// It makes changes with kubectl and prints the commands, so that a user can repeat them. It checks the
// results through the API.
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
	"text/tabwriter"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// step is one named part of the demo. Its function returns a one-line summary of the result.
type step struct {
	name string
	do   func(*demo, context.Context) (string, error)
}

// story lists the steps of `make demo`. They must fit into about a minute, because a first run spends
// the rest of its five minutes compiling.
var story = []step{
	{"install the operator", (*demo).install},
	{"apply config/samples: the quorum forms", (*demo).formWithReaders},
	{"see it in kubectl get mq", (*demo).look},
	{"scale: only observers come and go", (*demo).scale},
	{"start a sidecar that keeps keys as files", (*demo).startSidecar},
	{"roll: a new image, while files follow", (*demo).rollWithFiles},
	{"evict two voters at once", (*demo).evict},
	{"delete the leader's pod by hand", (*demo).deleteLeader},
	{"SIGKILL the leader's process", (*demo).kill},
	{"read everything back", (*demo).readBack},
	{"check the readers", (*demo).checkReaders},
}

func run(ctx context.Context, args []string, out io.Writer) error {
	var o options
	flags := flag.NewFlagSet("demo", flag.ContinueOnError)
	flags.StringVar(&o.operator, "operator", "dist/demo", "the kustomization `DIRECTORY` that installs the operator")
	flags.StringVar(&o.sample, "sample", "config/samples", "the kustomization `DIRECTORY` with the MetadataQuorum")
	flags.StringVar(&o.newImage, "new-image", "", "the target `IMAGE` of the rolling update")
	simulated := flags.Bool("embedded", false, "start an API server from KUBEBUILDER_ASSETS, and simulate the Pods")
	faultStory := flags.Bool("faults", false, "instead, inject faults")
	volumeStory := flags.Bool("volumes", false, "instead, start quorums on missing, scarce and retained volumes")
	updateStory := flags.Bool("updates", false, "instead, revert a bad revision, and update a quorum that has lost an observer's node")
	fleetStory := flags.Bool("fleet", false, "instead, roll out an image under 500 readers, with a CPU limit of 100m")
	timeFiles := flags.Bool("files", false, "instead, measure the time from a write to a file, beside a mounted ConfigMap")
	oldRelease := flags.String("upgrade-from", "", "instead, upgrade from the release in this `DIRECTORY`, and go back")
	oldImage := flags.String("old-image", "", "the `IMAGE` of that release")
	flags.DurationVar(&o.churnFor, "churn", 0, "instead, apply random administrative operations for this `TIME`")
	flags.Uint64Var(&o.seed, "seed", 1, "the `NUMBER` that decides the order of --churn")
	flags.DurationVar(&o.pause, "pause", 15*time.Millisecond, "the `TIME` that each of the client's writers waits after an append")
	flags.StringVar(&o.namespace, "namespace", "kraft-demo", "the `NAMESPACE` of the quorum; it is deleted first")
	flags.StringVar(&o.dns, "dns", "", "`ADDRESS` of the cluster's DNS; by default that of the Service kube-system/kube-dns")
	flags.StringVar(&o.command, "kubectl", "kubectl", "the kubectl `COMMAND` to print in the suggestions at the end")
	flags.StringVar(&o.cleanup, "cleanup", "make demo-down", "the `COMMAND` that removes the cluster, for those suggestions")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if o.newImage == "" {
		return errors.New("demo: needs --new-image")
	}
	if *simulated {
		return runEmbedded(ctx, o, out)
	}
	steps, title := story, "demo"
	switch {
	case *faultStory:
		steps, title = faults, "e2e"
	case *volumeStory:
		steps, title = volumes, "volumes"
	case *updateStory:
		steps, title = updates, "updates"
	case *fleetStory:
		steps, title = fleetSteps, "fleet"
	case *timeFiles:
		steps, title = fileBenchmark, "files"
	case *oldRelease != "":
		steps, title = upgrade(*oldRelease, *oldImage), "upgrade"
	case o.churnFor > 0:
		steps, title = churn, "churn"
	}
	d, err := newDemo(o, out)
	if err != nil {
		return err
	}
	defer d.close()
	d.eager = !*faultStory && !*volumeStory && !*updateStory

	if err := d.perform(ctx, title, steps); err != nil {
		return err
	}
	if title == "demo" && d.encrypted {
		if err := d.startClient(ctx); err != nil {
			return err
		}
	}
	if err := d.summary(title); err != nil || title != "demo" {
		return err
	}
	d.next()
	return nil
}

// perform runs the steps until one fails.
func (d *demo) perform(ctx context.Context, title string, steps []step) error {
	for i, s := range steps {
		d.printf("== step %d/%d: %s", i+1, len(steps), s.name)
		begun := time.Now()
		d.load.Mark()
		result, err := s.do(d, ctx)
		if err != nil {
			if ctx.Err() != nil {
				return fmt.Errorf("%s was interrupted in step %d/%d (%s)", title, i+1, len(steps), s.name)
			}
			d.diagnose(ctx)
			return fmt.Errorf("%s FAILED in step %d/%d (%s) after %s: %w", title, i+1, len(steps), s.name, seconds(time.Since(begun)), err)
		}
		d.rows = append(d.rows, row{s.name, time.Since(begun), d.load.LongestGap(), d.readers.source(), result})
		d.printf("   %s", result)
	}
	return nil
}

// row is a line of the table at the end.
type row struct {
	name   string
	took   time.Duration
	gap    time.Duration // the longest time without an acknowledged append; 0 before the client started
	readAt string        // the share of records that observers served to the readers
	result string
}

// summary prints the table and the last line. It fails if a count is wrong.
func (d *demo) summary(title string) error {
	d.printf("== all %d steps, %s", len(d.rows), seconds(time.Since(d.started)))
	w := tabwriter.NewWriter(d.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nSTEP\tTOOK\tLONGEST GAP\tREAD AT OBSERVERS\tSEEN")
	for _, r := range d.rows {
		gap := "-"
		if r.gap > 0 {
			gap = fmt.Sprintf("%d ms", r.gap.Milliseconds())
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", r.name, seconds(r.took), gap, r.readAt, r.result)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	v, outcome := d.verdict, "passed"
	var err error
	if !v.Good() || d.rollElections != d.rolls {
		outcome = "FAILED"
		err = fmt.Errorf("%s FAILED: %s; %d elections in %d rolls", title, v, d.rollElections, d.rolls)
	}
	fmt.Fprintf(d.out, "\n%s %s: voters=%d observers=%d appended=%d lost=%d duplicated=%d rolls=%d rollElections=%d longestRollGapMs=%d\n",
		title, outcome, d.voters, d.observers, v.Appended, v.Lost, v.Duplicated, d.rolls, d.rollElections, d.longestRollGap.Milliseconds())
	return err
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }
