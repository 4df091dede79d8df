package scenario

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// kubectlTimeout ends a command that has no timeout of its own, such as a delete that waits for a finalizer.
const kubectlTimeout = 15 * time.Minute

// Kubectl runs a kubectl command, and prints it with its output.
func (r *Run) Kubectl(ctx context.Context, args ...string) error {
	_, err := r.KubectlOutput(ctx, args...)
	return err
}

func (r *Run) KubectlOutput(ctx context.Context, args ...string) (string, error) {
	r.Printf("   $ kubectl %s", Quote(args))
	ctx, cancel := context.WithTimeout(ctx, kubectlTimeout)
	defer cancel()
	out, err := r.Show(exec.CommandContext(ctx, "kubectl", args...))
	if err != nil {
		return "", fmt.Errorf("kubectl %s: %w", Quote(args), errors.Join(err, ctx.Err()))
	}
	return out, nil
}

// Show runs a command, and prints and returns its output.
func (r *Run) Show(command *exec.Cmd) (string, error) {
	out := &lines{tell: func(line string) { r.Printf("     %s", line) }}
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

// Quote joins arguments as one would type them.
func Quote(args []string) string {
	quoted := slices.Clone(args)
	for i, a := range quoted {
		if strings.ContainsAny(a, `{}" *`) {
			quoted[i] = "'" + a + "'"
		}
	}
	return strings.Join(quoted, " ")
}

// Diagnose prints the basic state of the cluster after a failure. It ignores its own errors.
func (r *Run) Diagnose(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	fmt.Fprintln(os.Stderr, "\n---- cluster diagnostics")
	commands := [][]string{
		{"get", "mq,pods,pvc,pdb,configmaps,controllerrevisions", "-n", r.Namespace, "-o", "wide"},
		{"describe", "mq", "-n", r.Namespace},
		{"get", "events", "-n", r.Namespace, "--sort-by=.lastTimestamp"},
	}
	ofRealPods := [][]string{
		{"get", "pods", "--all-namespaces"}, // the cause may be the cluster's own proxy, DNS or volume provisioner
		{"get", "events", "-n", OperatorNamespace},
		{"logs", "-n", OperatorNamespace, "deployment/" + operatorDeployment, "--tail=80"},
		{"logs", "-n", r.Namespace, "-l", v1alpha1.LabelQuorum, "--tail=25", "--prefix", "--ignore-errors"},
		{"logs", "-n", r.Namespace, "-l", v1alpha1.LabelQuorum, "--tail=25", "--prefix", "--ignore-errors", "--previous"},
	}
	if r.Simulated == nil {
		commands = append(commands, ofRealPods...)
	}
	for _, args := range commands {
		fmt.Fprintf(os.Stderr, "\n$ kubectl %s\n", Quote(args))
		c := exec.CommandContext(ctx, "kubectl", args...)
		c.Stdout, c.Stderr = os.Stderr, os.Stderr
		_ = c.Run() // its errors go to stderr
	}
	fmt.Fprintln(os.Stderr, "\n---- end of cluster diagnostics")
}
