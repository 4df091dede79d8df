package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/config"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/internal/testing/load"
)

// options holds the command-line flags.
type options struct {
	operator  string // kustomization directory
	sample    string // kustomization directory
	namespace string // of the quorum; it enforces the restricted level of Pod Security
	churnFor  time.Duration
	seed      uint64
	pause     time.Duration // of each writer
	newImage  string
	dns       string
	command   string // the kubectl command to suggest after the demo
	cleanup   string // the command that removes the cluster
}

// demo is the state of one run.
type demo struct {
	options
	kube    client.Client
	out     io.Writer
	started time.Time
	printed time.Time // when the last line was printed
	load    *load.Load
	eager   bool // the load retries sooner than the manual recommends, because a handoff is shorter than its delay
	readers readers
	files   sidecarPod

	simulated *embeddedCluster // nil on real Pods

	name      string            // of the MetadataQuorum that the sample holds
	nodes     map[string]string // of the Pods, when the quorum was last healthy
	encrypted bool
	lastState string // what was printed last while waiting

	rows              []row
	voters, observers int32
	rolls             int
	rollElections     int
	longestRollGap    time.Duration
	verdict           load.Verdict
}

func newDemo(o options, out io.Writer) (*demo, error) {
	scheme := runtime.NewScheme()
	if err := errors.Join(clientgoscheme.AddToScheme(scheme), v1alpha1.AddToScheme(scheme)); err != nil {
		return nil, err
	}
	restConfig, err := config.GetConfig()
	if err != nil {
		return nil, err
	}
	restConfig.QPS = -1 // no rate limit: the demo sends only a few reads a second
	kube, err := client.New(restConfig, client.Options{Scheme: scheme})
	if err != nil {
		return nil, err
	}
	return &demo{options: o, kube: kube, out: out, started: time.Now(), load: &load.Load{Writers: writers, Pause: o.pause}}, nil
}

func (d *demo) close() {
	d.readers.close()
	d.load.Close()
}

// printf prints one line after the time since the start.
func (d *demo) printf(format string, args ...any) {
	d.printed = time.Now()
	fmt.Fprintf(d.out, "%7.1fs  %s\n", time.Since(d.started).Seconds(), fmt.Sprintf(format, args...))
}

// kubectl runs a kubectl command, and prints it with its output.
func (d *demo) kubectl(ctx context.Context, args ...string) error {
	_, err := d.kubectlOutput(ctx, args...)
	return err
}

func (d *demo) kubectlOutput(ctx context.Context, args ...string) (string, error) {
	d.printf("   $ kubectl %s", quote(args))
	out, err := d.show(exec.CommandContext(ctx, "kubectl", args...))
	if err != nil {
		return "", fmt.Errorf("kubectl %s: %w", quote(args), err)
	}
	return out, nil
}

// show runs a command, and prints and returns its output.
func (d *demo) show(command *exec.Cmd) (string, error) {
	out := &lines{tell: func(line string) { d.printf("     %s", line) }}
	command.Stdout, command.Stderr = out, out // the same writer for both: exec writes to it from one goroutine
	if err := command.Run(); err != nil {
		return "", fmt.Errorf("%w: %s", err, strings.TrimSpace(out.all.String()))
	}
	return out.all.String(), nil
}

// lines prints what is written to it line by line, as it comes, and keeps it.
type lines struct {
	tell  func(line string)
	all   strings.Builder
	begun []byte // an incomplete line
}

func (l *lines) Write(p []byte) (int, error) {
	l.all.Write(p)
	l.begun = append(l.begun, p...)
	for {
		line, rest, ended := bytes.Cut(l.begun, []byte{'\n'})
		if !ended {
			return len(p), nil
		}
		l.tell(string(line))
		l.begun = rest
	}
}

// quote joins arguments as one would type them.
func quote(args []string) string {
	quoted := slices.Clone(args)
	for i, a := range quoted {
		if strings.ContainsAny(a, `{}" *`) {
			quoted[i] = "'" + a + "'"
		}
	}
	return strings.Join(quoted, " ")
}

// quiet is how long wait stays silent before it prints what it is waiting for.
const quiet = 5 * time.Second

// wait polls done four times a second until it succeeds. done returns what is still missing, which
// becomes the error at the timeout.
func (d *demo) wait(ctx context.Context, patience time.Duration, done func(context.Context) (missing string, err error)) error {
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
		case ctx.Err() == nil:
			missing = err.Error() // the API server may fail temporarily
		}
		if time.Since(d.printed) > quiet {
			d.printf("     waiting for %s", missing)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("gave up after %s, waiting for %s", seconds(patience), missing)
		case <-tick.C:
		}
	}
}

// quorum reads the resource, and prints a line whenever its status has changed.
func (d *demo) quorum(ctx context.Context) (*v1alpha1.MetadataQuorum, error) {
	mq := &v1alpha1.MetadataQuorum{}
	if err := d.kube.Get(ctx, client.ObjectKey{Namespace: d.namespace, Name: d.name}, mq); err != nil {
		return nil, err
	}
	if state := describe(mq); state != d.lastState {
		d.printf("     %s", state)
		d.lastState = state
	}
	return mq, nil
}

// describe summarizes a quorum in one line: its leader, its member counts, and what the operator is
// doing.
func describe(mq *v1alpha1.MetadataQuorum) string {
	var b strings.Builder
	if l := mq.Status.Leader; l != nil {
		fmt.Fprintf(&b, "leader %d epoch %d", l.NodeID, l.Epoch)
	} else {
		b.WriteString("no leader")
	}
	if s := mq.Status.Summary; s != nil {
		fmt.Fprintf(&b, " | voters %s observers %s updated %s", s.Voters, s.Observers, s.Updated)
	}
	for _, kind := range []string{v1alpha1.ConditionStalled, v1alpha1.ConditionReconciling, v1alpha1.ConditionReady} {
		if c := apimeta.FindStatusCondition(mq.Status.Conditions, kind); c != nil {
			fmt.Fprintf(&b, " | %s=%s %s: %s", kind, c.Status, c.Reason, c.Message)
			break
		}
	}
	return b.String()
}

// settled waits until the operator reports Ready for the current spec, with all members updated, and
// returns the resource.
func (d *demo) settled(ctx context.Context, patience time.Duration) (*v1alpha1.MetadataQuorum, error) {
	var mq *v1alpha1.MetadataQuorum
	err := d.wait(ctx, patience, func(ctx context.Context) (string, error) {
		var err error
		if mq, err = d.quorum(ctx); err != nil {
			return "", err
		}
		if mq.Status.ObservedGeneration != mq.Generation {
			return fmt.Sprintf("the operator to see generation %d", mq.Generation), nil
		}
		if !apimeta.IsStatusConditionTrue(mq.Status.Conditions, v1alpha1.ConditionReady) || mq.Status.Leader == nil || mq.Status.Summary == nil {
			return "Ready=True: " + describe(mq), nil
		}
		s := mq.Status.Summary
		for what, count := range map[string]string{"voters": s.Voters, "observers": s.Observers, "updated members": s.Updated} {
			if have, want, ok := strings.Cut(count, "/"); !ok || have != want {
				return fmt.Sprintf("all %s, of which there are %s", what, count), nil
			}
		}
		return "", nil
	})
	return mq, err
}

// whole waits until the quorum has settled, exactly its members have ready Pods, and appends are
// acknowledged. The status alone may predate the last change to a Pod.
func (d *demo) whole(ctx context.Context) (*v1alpha1.MetadataQuorum, error) {
	const patience = 10 * time.Minute
	var mq *v1alpha1.MetadataQuorum
	err := d.wait(ctx, patience, func(ctx context.Context) (string, error) {
		pods, err := d.members(ctx)
		if err != nil {
			return "", err
		}
		if mq, err = d.settled(ctx, patience); err != nil {
			return "", err
		}
		if want := int(mq.Status.Quorum.Size + mq.Status.Observers.Ready); len(pods) != want || len(mq.Status.Members) != want {
			return fmt.Sprintf("%d members: there are %d, and %d pods", want, len(mq.Status.Members), len(pods)), nil
		}
		d.nodes = map[string]string{}
		for name, p := range pods {
			if !podReady(p) {
				return name + " to be ready", nil
			}
			d.nodes[name] = p.Spec.NodeName
		}
		return "", nil
	})
	if err != nil {
		return nil, err
	}
	return mq, d.appending(ctx)
}

// members returns the quorum's Pods by name, without format Pods and terminating Pods.
func (d *demo) members(ctx context.Context) (map[string]*corev1.Pod, error) {
	var list corev1.PodList
	if err := d.kube.List(ctx, &list, client.InNamespace(d.namespace), client.MatchingLabels{v1alpha1.LabelQuorum: d.name},
		client.HasLabels{v1alpha1.LabelPool}); err != nil {
		return nil, err
	}
	pods := make(map[string]*corev1.Pod, len(list.Items))
	for i, p := range list.Items {
		if p.DeletionTimestamp == nil && p.Labels[v1alpha1.LabelFormat] == "" {
			pods[p.Name] = &list.Items[i]
		}
	}
	return pods, nil
}

// dialer resolves names with the cluster's DNS, as Pods do. The machine's own resolver does not know
// them.
func (d *demo) dialer(ctx context.Context) (dialFunc, error) {
	// The manual's DialTimeout, which franz-go does not apply to a custom dialer.
	return d.dialerWith(ctx, net.Dialer{Timeout: 500 * time.Millisecond})
}

func (d *demo) dialerWith(ctx context.Context, plain net.Dialer) (dialFunc, error) {
	if d.simulated != nil {
		return d.simulated.dial, nil
	}
	server := d.dns
	if server == "" {
		var service corev1.Service
		if err := d.kube.Get(ctx, client.ObjectKey{Namespace: "kube-system", Name: "kube-dns"}, &service); err != nil {
			return nil, fmt.Errorf("find the cluster's DNS: %w", err)
		}
		server = service.Spec.ClusterIP
	}
	resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return plain.DialContext(ctx, network, net.JoinHostPort(server, "53"))
	}}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		if strings.HasSuffix(host, ".svc") {
			host += ".cluster.local." // what a pod's search list appends
		}
		addresses, err := resolver.LookupHost(ctx, host)
		if err != nil {
			// Not a net.DNSError: franz-go gives up on a name that is not found, but here it
			// belongs to a Pod that is not there yet.
			return nil, &net.OpError{Op: "dial", Net: network, Err: errors.New(err.Error())}
		}
		return plain.DialContext(ctx, network, net.JoinHostPort(addresses[0], port))
	}, nil
}

// diagnose prints the basic state of the cluster after a failure. It ignores its own errors.
func (d *demo) diagnose(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	fmt.Fprintln(os.Stderr, "\n---- cluster diagnostics")
	commands := [][]string{
		{"get", "mq,pods,pvc,pdb,configmaps,controllerrevisions", "-n", d.namespace, "-o", "wide"},
		{"describe", "mq", "-n", d.namespace},
		{"get", "events", "-n", d.namespace, "--sort-by=.lastTimestamp"},
	}
	ofRealPods := [][]string{
		{"get", "pods,events", "-n", operatorNamespace},
		{"logs", "-n", operatorNamespace, "deployment/" + operatorDeployment, "--tail=80"},
		{"logs", "-n", d.namespace, "-l", v1alpha1.LabelQuorum, "--tail=25", "--prefix", "--ignore-errors"},
		{"logs", "-n", d.namespace, "-l", v1alpha1.LabelQuorum, "--tail=25", "--prefix", "--ignore-errors", "--previous"},
	}
	if d.simulated == nil {
		commands = append(commands, ofRealPods...)
	}
	for _, args := range commands {
		fmt.Fprintf(os.Stderr, "\n$ kubectl %s\n", quote(args))
		c := exec.CommandContext(ctx, "kubectl", args...)
		c.Stdout, c.Stderr = os.Stderr, os.Stderr
		_ = c.Run() // its errors go to stderr
	}
	fmt.Fprintln(os.Stderr, "\n---- end of cluster diagnostics")
}
