package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

// look checks the columns of `kubectl get mq`.
func (d *demo) look(ctx context.Context) (string, error) {
	mq, err := d.Settled(ctx, time.Minute)
	if err != nil {
		return "", err
	}
	out, err := d.KubectlOutput(ctx, "get", "mq", d.Name, "-n", d.Namespace)
	if err != nil {
		return "", err
	}
	titles, values := columns(out)
	want := map[string]string{
		"LEADER":    fmt.Sprint(mq.Status.Leader.NodeID),
		"EPOCH":     fmt.Sprint(mq.Status.Leader.Epoch),
		"VOTERS":    fmt.Sprintf("%d/%d", d.Voters, d.Voters),
		"OBSERVERS": fmt.Sprintf("%d/%d", d.Observers, d.Observers),
		"READY":     "True",
	}
	for title, value := range want {
		i := slices.Index(titles, title)
		if i < 0 || i >= len(values) || values[i] != value {
			return "", fmt.Errorf("kubectl get mq does not show %s %s but\n%s", title, value, out)
		}
	}
	return fmt.Sprintf("LEADER %s  EPOCH %s  VOTERS %s  OBSERVERS %s", want["LEADER"], want["EPOCH"], want["VOTERS"], want["OBSERVERS"]), nil
}

// columns splits the title line and the first line below it.
func columns(table string) (titles, values []string) {
	lines := strings.Split(table, "\n")
	if len(lines) < 2 {
		return strings.Fields(lines[0]), nil
	}
	return strings.Fields(lines[0]), strings.Fields(lines[1])
}

// scale adds an observer and removes it again, and checks that no other member is affected.
func (d *demo) scale(ctx context.Context) (string, error) {
	before, err := d.Members(ctx)
	if err != nil {
		return "", err
	}
	epoch, err := d.Epoch(ctx)
	if err != nil {
		return "", err
	}
	for _, replicas := range []int32{d.Observers + 1, d.Observers} {
		if err := d.Kubectl(ctx, "scale", "mq/"+d.Name, "-n", d.Namespace, fmt.Sprintf("--replicas=%d", replicas)); err != nil {
			return "", err
		}
		var now map[string]*corev1.Pod
		// kind starts a Pod to create the new observer's volume, which can take a minute on a busy node.
		err := d.Wait(ctx, 3*time.Minute, func(ctx context.Context) (string, error) {
			mq, err := d.Quorum(ctx)
			if err != nil {
				return "", err
			}
			if mq.Status.Observers == nil || mq.Status.Observers.Ready != replicas || mq.Status.Observers.Replicas != replicas {
				return fmt.Sprintf("%d observers: %s", replicas, scenario.Describe(mq)), nil
			}
			now, err = d.Members(ctx)
			if err == nil && len(now) != int(d.Voters+replicas) {
				return fmt.Sprintf("%d pods, of which there are %d", d.Voters+replicas, len(now)), nil
			}
			return "", err
		})
		if err != nil {
			return "", err
		}
		for name, pod := range before {
			if now[name] == nil || now[name].UID != pod.UID {
				return "", fmt.Errorf("scaling to %d observers replaced or removed %s", replicas, name)
			}
		}
	}
	mq, err := d.Settled(ctx, time.Minute)
	if err != nil {
		return "", err
	}
	if mq.Status.Leader.Epoch != epoch {
		return "", fmt.Errorf("scaling observers changed the epoch to %d from %d", mq.Status.Leader.Epoch, epoch)
	}
	return fmt.Sprintf("observers %d → %d → %d; every other pod and the epoch stayed", d.Observers, d.Observers+1, d.Observers), nil
}

// evict evicts two voters, one directly after the other, as two node drains would. Exactly one eviction must be granted.
func (d *demo) evict(ctx context.Context) (string, error) {
	if err := d.disruptionAllowed(ctx); err != nil {
		return "", err
	}
	pods, err := d.Members(ctx)
	if err != nil {
		return "", err
	}
	var voters []*corev1.Pod
	for _, p := range pods {
		if p.Labels[v1alpha1.LabelPool] == v1alpha1.PoolVoters {
			voters = append(voters, p)
		}
	}
	slices.SortFunc(voters, func(a, b *corev1.Pod) int { return strings.Compare(a.Name, b.Name) })
	if len(voters) < 2 {
		return "", fmt.Errorf("only %d voters run", len(voters))
	}

	// The second request follows the first directly. If they overlapped, the API server would retry one of them after 500 ms, when
	// a simulated Pod may already be back.
	var answers [2]error
	for i, p := range voters[:2] {
		d.Printf("   evict %s", p.Name)
		answers[i] = d.Kube.SubResource("eviction").Create(ctx, p, &policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Name: p.Name, Namespace: p.Namespace}})
	}
	var granted, refused string
	for i, p := range voters[:2] {
		d.Printf("     %s: %s", p.Name, answer(answers[i]))
		switch {
		case answers[i] == nil:
			granted = p.Name
		case apierrors.IsTooManyRequests(answers[i]):
			refused = p.Name
		default:
			return "", fmt.Errorf("evict %s: %w", p.Name, answers[i])
		}
	}
	if granted == "" || refused == "" {
		return "", fmt.Errorf("of two evictions one has to be granted and one refused; %s: %s, %s: %s",
			voters[0].Name, answer(answers[0]), voters[1].Name, answer(answers[1]))
	}
	if err := d.replaced(ctx, pods[granted]); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s was evicted and is back, %s was refused (429)", granted, refused), nil
}

func answer(err error) string {
	if err == nil {
		return "granted"
	}
	return err.Error()
}

// disruptionAllowed waits until the voters' PDB allows exactly one disruption. The disruption
// controller takes a moment to count Pods that have just become ready.
func (d *demo) disruptionAllowed(ctx context.Context) error {
	return d.Wait(ctx, time.Minute, func(ctx context.Context) (string, error) {
		var list policyv1.PodDisruptionBudgetList
		if err := d.Kube.List(ctx, &list, client.InNamespace(d.Namespace), client.MatchingLabels{v1alpha1.LabelQuorum: d.Name}); err != nil {
			return "", err
		}
		for _, b := range list.Items {
			if b.Spec.Selector != nil && b.Spec.Selector.MatchLabels[v1alpha1.LabelPool] == v1alpha1.PoolVoters {
				if b.Status.DisruptionsAllowed == 1 && b.Status.CurrentHealthy == d.Voters {
					return "", nil
				}
				return fmt.Sprintf("PDB %s to allow one disruption: it allows %d, with %d healthy", b.Name, b.Status.DisruptionsAllowed,
					b.Status.CurrentHealthy), nil
			}
		}
		return "a PodDisruptionBudget for the voters", nil
	})
}

// replaced waits until the operator has replaced the Pod old, and the quorum is healthy.
func (d *demo) replaced(ctx context.Context, old *corev1.Pod) error {
	if err := d.Wait(ctx, 2*time.Minute, func(ctx context.Context) (string, error) {
		now, err := d.Members(ctx)
		if err == nil && (now[old.Name] == nil || now[old.Name].UID == old.UID) {
			return "a new pod to replace " + old.Name, nil
		}
		return "", err
	}); err != nil {
		return err
	}
	_, err := d.Whole(ctx)
	return err
}

func (d *demo) deleteLeader(ctx context.Context) (string, error) {
	pod, epoch, err := d.Leader(ctx)
	if err != nil {
		return "", err
	}
	if err := d.Kubectl(ctx, "delete", "pod", pod.Name, "-n", d.Namespace, "--wait=false"); err != nil {
		return "", err
	}
	if err := d.replaced(ctx, pod); err != nil {
		return "", err
	}
	now, epochNow, err := d.Leader(ctx)
	if err != nil {
		return "", err
	}
	if epochNow != epoch+1 {
		return "", fmt.Errorf("deleting the leader caused %d elections, epoch %d to %d; a handoff causes one", epochNow-epoch, epoch, epochNow)
	}
	return fmt.Sprintf("%s handed off to %s, epoch %d → %d; gap %d ms", pod.Name, now.Name, epoch, epochNow, d.Load.LongestGap().Milliseconds()), nil
}

// kill sends SIGKILL to the leader's process. The kubelet restarts it in the same Pod.
func (d *demo) kill(ctx context.Context) (string, error) {
	pod, epoch, err := d.Leader(ctx)
	if err != nil {
		return "", err
	}
	if err := d.killMember(pod); err != nil {
		return "", err
	}
	if err := d.Wait(ctx, time.Minute, func(ctx context.Context) (string, error) {
		pods, err := d.Members(ctx)
		if err != nil {
			return "", err
		}
		now := pods[pod.Name]
		if now == nil || now.UID != pod.UID {
			return "", fmt.Errorf("%s was replaced, although kubelet can start its container again", pod.Name)
		}
		if s := now.Status.ContainerStatuses; len(s) == 0 || s[0].RestartCount <= pod.Status.ContainerStatuses[0].RestartCount || !s[0].Ready {
			return pod.Name + " to run again", nil
		}
		return "", nil
	}); err != nil {
		return "", err
	}
	now, epochNow := pod, epoch
	if err := d.Wait(ctx, time.Minute, func(ctx context.Context) (string, error) { // the status may predate the kill
		if now, epochNow, err = d.Leader(ctx); err == nil && epochNow <= epoch {
			return fmt.Sprintf("an epoch above %d", epoch), nil
		}
		return "", err
	}); err != nil {
		return "", err
	}
	if err := d.Appending(ctx); err != nil {
		return "", err
	}
	result := now.Name + " took over from " + pod.Name
	if now.Name == pod.Name {
		result = pod.Name + " restarted and was elected again"
	}
	return fmt.Sprintf("%s, epoch %d → %d; gap %d ms", result, epoch, epochNow, d.Load.LongestGap().Milliseconds()), nil
}

func (d *demo) killMember(pod *corev1.Pod) error {
	if d.simulated != nil {
		d.Printf("   stop the member of %s without a shutdown, as SIGKILL would", pod.Name)
		if !d.simulated.Node.KillProcess(client.ObjectKeyFromObject(pod)) {
			return fmt.Errorf("no member runs in %s", pod.Name)
		}
		return nil
	}
	process, err := scenario.ProcessOf(pod.UID, "/quorum", "run")
	if err != nil {
		return err
	}
	d.Printf("   $ kill -KILL %d   # /quorum of %s", process, pod.Name)
	if err := syscall.Kill(process, syscall.SIGKILL); err != nil {
		return fmt.Errorf("kill process %d of %s: %w", process, pod.Name, err)
	}
	return nil
}

// rollWithFiles applies a new route every second during the rolling update, and waits for each in the sidecar's Pod.
func (d *demo) rollWithFiles(ctx context.Context) (string, error) {
	apply, err := d.Applier(ctx)
	if err != nil {
		return "", err
	}
	rolled, ended := make(chan struct{}), make(chan error, 1)
	changes := 0
	go func() {
		for {
			host := fmt.Sprintf("shop-%d.example.com", changes)
			err := apply(map[string]string{"routes.yaml": host})
			if err == nil {
				err = d.AwaitFile(ctx, routesFile, host)
			}
			if err != nil {
				ended <- err
				return
			}
			changes++
			select {
			case <-rolled:
				ended <- nil
				return
			case <-time.After(time.Second):
			}
		}
	}()
	result, err := d.RollImage(ctx)
	close(rolled)
	err = errors.Join(err, <-ended)
	return fmt.Sprintf("%s; the sidecar's file followed %d runs of quorum apply", result, changes), err
}
