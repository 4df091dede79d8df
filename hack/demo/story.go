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
)

// Where config/default puts the operator.
const (
	operatorNamespace  = "kraft-operator-system"
	operatorDeployment = "kraft-operator-controller-manager"
)

// Patches of the sample that shorten two delays. A rollout normally waits after each member, so that a
// user can intervene. A terminating member normally waits until no Service routes to it; on one
// machine a second is enough.
const (
	hurry = `{"spec":{"rollout":{"minReadySeconds":1}}}`
	haste = `{"spec":{"rollout":{"minReadySeconds":0},` +
		`"podTemplate":{"spec":{"containers":[{"name":"quorum","lifecycle":{"preStop":{"sleep":{"seconds":1}}}}]}}}}`
)

// install removes the quorum of an earlier run, and installs the operator over its own.
func (d *demo) install(ctx context.Context) (string, error) { return d.installFrom(ctx, d.operator) }

func (d *demo) installFrom(ctx context.Context, kustomization string) (string, error) {
	if err := d.kubectl(ctx, "delete", "namespace", d.namespace, "--ignore-not-found", "--wait", "--timeout=120s"); err != nil {
		return "", err
	}
	if err := d.applyOperator(ctx, kustomization); err != nil {
		return "", err
	}
	return "the operator runs; namespace " + d.namespace + " enforces Pod Security restricted", d.createNamespace(ctx)
}

func (d *demo) createNamespace(ctx context.Context) error {
	if err := d.kubectl(ctx, "create", "namespace", d.namespace); err != nil {
		return err
	}
	return d.kubectl(ctx, "label", "namespace", d.namespace, "pod-security.kubernetes.io/enforce=restricted")
}

func (d *demo) applyOperator(ctx context.Context, kustomization string) error {
	if err := d.kubectl(ctx, "apply", "--server-side", "-k", kustomization); err != nil {
		return err
	}
	return d.kubectl(ctx, "-n", operatorNamespace, "rollout", "status", "deployment/"+operatorDeployment, "--timeout=120s")
}

func (d *demo) form(ctx context.Context) (string, error) { return d.formWith(ctx, hurry) }

func (d *demo) formInHaste(ctx context.Context) (string, error) { return d.formWith(ctx, haste) }

// formWith applies the sample and a patch, waits for the quorum, and starts the client.
func (d *demo) formWith(ctx context.Context, patch string) (string, error) {
	if err := d.kubectl(ctx, "apply", "-n", d.namespace, "-k", d.sample); err != nil {
		return "", err
	}
	var list v1alpha1.MetadataQuorumList
	if err := d.kube.List(ctx, &list, client.InNamespace(d.namespace)); err != nil {
		return "", err
	}
	if len(list.Items) != 1 {
		return "", fmt.Errorf("%s holds %d MetadataQuorums, the demo is about one", d.sample, len(list.Items))
	}
	d.name = list.Items[0].Name
	if err := d.patch(ctx, patch); err != nil {
		return "", err
	}
	mq, err := d.settled(ctx, 2*time.Minute)
	if err != nil {
		return "", err
	}
	d.voters, d.observers = mq.Status.Quorum.Size, mq.Status.Observers.Ready

	way, err := d.login(ctx)
	if err != nil {
		return "", err
	}
	if err := d.startLoad(ctx, way); err != nil {
		return "", err
	}
	if err := d.appending(ctx); err != nil {
		return "", err
	}
	how := "in plain"
	if d.encrypted {
		how = "by TLS as the user app"
	}
	return fmt.Sprintf("leader %d, epoch %d, %s voters, %s observers; a client appends from now on, %s",
		mq.Status.Leader.NodeID, mq.Status.Leader.Epoch, mq.Status.Summary.Voters, mq.Status.Summary.Observers, how), nil
}

// appending waits until appends are acknowledged again, a hundred more than now.
func (d *demo) appending(ctx context.Context) error {
	before := d.load.Count()
	return d.wait(ctx, time.Minute, func(context.Context) (string, error) {
		now, err := d.load.Count(), d.load.Err()
		if err == nil && now < before+100 {
			return fmt.Sprintf("appends to be acknowledged: %d were, 100 more are wanted", now-before), nil
		}
		return "", err
	})
}

func (d *demo) patch(ctx context.Context, patch string) error {
	return d.kubectl(ctx, "patch", "mq", d.name, "-n", d.namespace, "--type=merge", "-p", patch)
}

// look checks the columns of `kubectl get mq`.
func (d *demo) look(ctx context.Context) (string, error) {
	mq, err := d.settled(ctx, time.Minute)
	if err != nil {
		return "", err
	}
	out, err := d.kubectlOutput(ctx, "get", "mq", d.name, "-n", d.namespace)
	if err != nil {
		return "", err
	}
	titles, values := columns(out)
	want := map[string]string{
		"LEADER":    fmt.Sprint(mq.Status.Leader.NodeID),
		"EPOCH":     fmt.Sprint(mq.Status.Leader.Epoch),
		"VOTERS":    fmt.Sprintf("%d/%d", d.voters, d.voters),
		"OBSERVERS": fmt.Sprintf("%d/%d", d.observers, d.observers),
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
	before, err := d.members(ctx)
	if err != nil {
		return "", err
	}
	epoch, err := d.epoch(ctx)
	if err != nil {
		return "", err
	}
	for _, replicas := range []int32{d.observers + 1, d.observers} {
		if err := d.kubectl(ctx, "scale", "mq/"+d.name, "-n", d.namespace, fmt.Sprintf("--replicas=%d", replicas)); err != nil {
			return "", err
		}
		var now map[string]*corev1.Pod
		err := d.wait(ctx, time.Minute, func(ctx context.Context) (string, error) {
			mq, err := d.quorum(ctx)
			if err != nil {
				return "", err
			}
			if mq.Status.Observers == nil || mq.Status.Observers.Ready != replicas || mq.Status.Observers.Replicas != replicas {
				return fmt.Sprintf("%d observers: %s", replicas, describe(mq)), nil
			}
			now, err = d.members(ctx)
			if err == nil && len(now) != int(d.voters+replicas) {
				return fmt.Sprintf("%d pods, of which there are %d", d.voters+replicas, len(now)), nil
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
	mq, err := d.settled(ctx, time.Minute)
	if err != nil {
		return "", err
	}
	if mq.Status.Leader.Epoch != epoch {
		return "", fmt.Errorf("scaling observers changed the epoch to %d from %d", mq.Status.Leader.Epoch, epoch)
	}
	return fmt.Sprintf("observers %d → %d → %d; every other pod and the epoch stayed", d.observers, d.observers+1, d.observers), nil
}

func (d *demo) epoch(ctx context.Context) (int32, error) {
	mq, err := d.settled(ctx, time.Minute)
	if err != nil {
		return 0, err
	}
	return mq.Status.Leader.Epoch, nil
}

func (d *demo) rollImage(ctx context.Context) (string, error) { return d.rollTo(ctx, d.newImage) }

func (d *demo) rollTo(ctx context.Context, image string) (string, error) {
	return d.roll(ctx, fmt.Sprintf(`{"spec":{"image":%q}}`, image), func(p *corev1.Pod) error {
		if got := p.Spec.Containers[0].Image; got != image {
			return fmt.Errorf("%s runs %s", p.Name, got)
		}
		return nil
	})
}

// rollRestart also shows that a rolling update with default settings refuses no new connection.
func (d *demo) rollRestart(ctx context.Context) (string, error) {
	at := time.Now().UTC().Format(time.RFC3339)
	var result string
	connections, err := d.probing(ctx, func() (err error) {
		result, err = d.roll(ctx, fmt.Sprintf(`{"spec":{"rollout":{"restartedAt":%q}}}`, at), func(p *corev1.Pod) error {
			if made := p.CreationTimestamp.UTC().Format(time.RFC3339); made < at {
				return fmt.Errorf("%s is of %s", p.Name, made)
			}
			return nil
		})
		return err
	})
	return fmt.Sprintf("%s; none of %d new connections refused", result, connections), err
}

// roll changes the spec, and expects every member to be replaced once, with one handoff and one election.
func (d *demo) roll(ctx context.Context, patch string, updated func(*corev1.Pod) error) (string, error) {
	old, err := d.members(ctx)
	if err != nil {
		return "", err
	}
	before, err := d.settled(ctx, time.Minute)
	if err != nil {
		return "", err
	}
	d.load.Mark()
	if err := d.patch(ctx, patch); err != nil {
		return "", err
	}
	var after *v1alpha1.MetadataQuorum
	err = d.wait(ctx, 5*time.Minute, func(ctx context.Context) (string, error) {
		if after, err = d.settled(ctx, 5*time.Minute); err != nil {
			return "", err
		}
		now, err := d.members(ctx)
		if err != nil {
			return "", err
		}
		for name, pod := range old {
			if now[name] == nil || now[name].UID == pod.UID {
				return name + " to be replaced", nil
			}
			if err := updated(now[name]); err != nil {
				return "", err
			}
		}
		return "", nil
	})
	gap := d.load.LongestGap()
	if err != nil {
		return "", err
	}
	d.rolls++
	elections := int(after.Status.Leader.Epoch - before.Status.Leader.Epoch)
	d.rollElections += elections
	d.longestRollGap = max(d.longestRollGap, gap)
	if elections != 1 {
		return "", fmt.Errorf("the rollout caused %d elections, epoch %d to %d; a handoff causes one", elections, before.Status.Leader.Epoch,
			after.Status.Leader.Epoch)
	}
	result := fmt.Sprintf("%d members replaced, one election: epoch %d → %d; longest gap of the client %d ms",
		len(old), before.Status.Leader.Epoch, after.Status.Leader.Epoch, gap.Milliseconds())
	handoff, err := handoffTo(after.Status.Leader, after.Status.Rollout)
	if err != nil {
		return "", err
	}
	return result + handoff, d.appending(ctx)
}

// handoffTo checks that the last handoff led to this leader, and returns the end of the step's
// summary. The old leader only names a successor: another voter may win the election.
func handoffTo(leader *v1alpha1.LeaderStatus, r *v1alpha1.RolloutStatus) (string, error) {
	if r == nil || r.LastHandoff == nil {
		return "", errors.New("status.rollout.lastHandoff is absent after a roll")
	}
	h, words := r.LastHandoff, ""
	named := h.To == leader.NodeID
	if h.ToEpoch != leader.Epoch || named != (h.Outcome == v1alpha1.HandoffSucceeded) {
		return "", fmt.Errorf("status.rollout.lastHandoff describes another handoff: %+v", *h)
	}
	if h.WriteGap != nil {
		words = fmt.Sprintf(", of the %s %d ms", h.MeasuredBy, h.WriteGap.Milliseconds())
	}
	if !named {
		words += fmt.Sprintf("; voter %d was named and voter %d won", h.To, leader.NodeID)
	}
	return words, nil
}

// evict evicts two voters, one directly after the other, as two node drains would. Exactly one eviction must be granted.
func (d *demo) evict(ctx context.Context) (string, error) {
	if err := d.disruptionAllowed(ctx); err != nil {
		return "", err
	}
	pods, err := d.members(ctx)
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
		d.printf("   evict %s", p.Name)
		answers[i] = d.kube.SubResource("eviction").Create(ctx, p, &policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Name: p.Name, Namespace: p.Namespace}})
	}
	var granted, refused string
	for i, p := range voters[:2] {
		d.printf("     %s: %s", p.Name, answer(answers[i]))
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
	return d.wait(ctx, time.Minute, func(ctx context.Context) (string, error) {
		var list policyv1.PodDisruptionBudgetList
		if err := d.kube.List(ctx, &list, client.InNamespace(d.namespace), client.MatchingLabels{v1alpha1.LabelQuorum: d.name}); err != nil {
			return "", err
		}
		for _, b := range list.Items {
			if b.Spec.Selector != nil && b.Spec.Selector.MatchLabels[v1alpha1.LabelPool] == v1alpha1.PoolVoters {
				if b.Status.DisruptionsAllowed == 1 && b.Status.CurrentHealthy == d.voters {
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
	if err := d.wait(ctx, 2*time.Minute, func(ctx context.Context) (string, error) {
		now, err := d.members(ctx)
		if err == nil && (now[old.Name] == nil || now[old.Name].UID == old.UID) {
			return "a new pod to replace " + old.Name, nil
		}
		return "", err
	}); err != nil {
		return err
	}
	_, err := d.whole(ctx)
	return err
}

// leader returns the leader's Pod and the epoch.
func (d *demo) leader(ctx context.Context) (*corev1.Pod, int32, error) {
	mq, err := d.settled(ctx, time.Minute)
	if err != nil {
		return nil, 0, err
	}
	pods, err := d.members(ctx)
	if err != nil {
		return nil, 0, err
	}
	pod := pods[mq.Status.Leader.Pod]
	if pod == nil {
		return nil, 0, fmt.Errorf("the leader's pod %q is not there", mq.Status.Leader.Pod)
	}
	return pod, mq.Status.Leader.Epoch, nil
}

func (d *demo) deleteLeader(ctx context.Context) (string, error) {
	pod, epoch, err := d.leader(ctx)
	if err != nil {
		return "", err
	}
	if err := d.kubectl(ctx, "delete", "pod", pod.Name, "-n", d.namespace, "--wait=false"); err != nil {
		return "", err
	}
	if err := d.replaced(ctx, pod); err != nil {
		return "", err
	}
	now, epochNow, err := d.leader(ctx)
	if err != nil {
		return "", err
	}
	if epochNow != epoch+1 {
		return "", fmt.Errorf("deleting the leader caused %d elections, epoch %d to %d; a handoff causes one", epochNow-epoch, epoch, epochNow)
	}
	return fmt.Sprintf("%s handed over to %s, epoch %d → %d; gap %d ms", pod.Name, now.Name, epoch, epochNow, d.load.LongestGap().Milliseconds()), nil
}

// kill sends SIGKILL to the leader's process. The kubelet restarts it in the same Pod.
func (d *demo) kill(ctx context.Context) (string, error) {
	pod, epoch, err := d.leader(ctx)
	if err != nil {
		return "", err
	}
	if err := d.killMember(pod); err != nil {
		return "", err
	}
	if err := d.wait(ctx, time.Minute, func(ctx context.Context) (string, error) {
		pods, err := d.members(ctx)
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
	if err := d.wait(ctx, time.Minute, func(ctx context.Context) (string, error) { // the status may predate the kill
		if now, epochNow, err = d.leader(ctx); err == nil && epochNow <= epoch {
			return fmt.Sprintf("an epoch above %d", epoch), nil
		}
		return "", err
	}); err != nil {
		return "", err
	}
	if err := d.appending(ctx); err != nil {
		return "", err
	}
	result := now.Name + " took over from " + pod.Name
	if now.Name == pod.Name {
		result = pod.Name + " restarted and was elected again"
	}
	return fmt.Sprintf("%s, epoch %d → %d; gap %d ms", result, epoch, epochNow, d.load.LongestGap().Milliseconds()), nil
}

func (d *demo) killMember(pod *corev1.Pod) error {
	if d.simulated != nil {
		d.printf("   stop the member of %s without a shutdown, as SIGKILL would", pod.Name)
		if !d.simulated.Node.KillProcess(client.ObjectKeyFromObject(pod)) {
			return fmt.Errorf("no member runs in %s", pod.Name)
		}
		return nil
	}
	process, err := processOf(pod.UID, "run")
	if err != nil {
		return err
	}
	d.printf("   $ kill -KILL %d   # /quorum of %s", process, pod.Name)
	if err := syscall.Kill(process, syscall.SIGKILL); err != nil {
		return fmt.Errorf("kill process %d of %s: %w", process, pod.Name, err)
	}
	return nil
}

// recreate deletes the resource, which deletes the Pods but keeps the PVCs. It then applies the
// resource again and expects the same cluster.
func (d *demo) recreate(ctx context.Context) (string, error) {
	before, err := d.settled(ctx, time.Minute)
	if err != nil {
		return "", err
	}
	claims, err := d.claims(ctx)
	if err != nil {
		return "", err
	}
	if err := d.kubectl(ctx, "delete", "mq", d.name, "-n", d.namespace, "--wait"); err != nil {
		return "", err
	}
	if err := d.wait(ctx, 2*time.Minute, func(ctx context.Context) (string, error) {
		var pods corev1.PodList
		if err := d.kube.List(ctx, &pods, client.InNamespace(d.namespace)); err != nil {
			return "", err
		}
		if len(pods.Items) > 0 {
			return fmt.Sprintf("%d pods to go", len(pods.Items)), nil
		}
		return "", nil
	}); err != nil {
		return "", err
	}
	if err := d.sameClaims(ctx, claims); err != nil {
		return "", err
	}
	if err := d.kubectl(ctx, "get", "pvc", "-n", d.namespace); err != nil {
		return "", err
	}
	if err := d.kubectl(ctx, "apply", "-n", d.namespace, "-k", d.sample); err != nil {
		return "", err
	}
	if err := d.patch(ctx, hurry); err != nil {
		return "", err
	}
	after, err := d.settled(ctx, 2*time.Minute)
	if err != nil {
		return "", err
	}
	if after.Status.ClusterID != before.Status.ClusterID {
		return "", fmt.Errorf("the resource became cluster %s, its PVCs belong to cluster %s", after.Status.ClusterID, before.Status.ClusterID)
	}
	if after.Status.Quorum.HighWatermark < before.Status.Quorum.HighWatermark {
		return "", fmt.Errorf("the high watermark was %d and is %d", before.Status.Quorum.HighWatermark, after.Status.Quorum.HighWatermark)
	}
	if err := d.sameClaims(ctx, claims); err != nil {
		return "", err
	}
	if err := d.appending(ctx); err != nil {
		return "", err
	}
	return fmt.Sprintf("%d PVCs stayed, cluster %s is back at epoch %d", len(claims), after.Status.ClusterID, after.Status.Leader.Epoch), nil
}

// claims returns the UIDs of the quorum's PVCs by name.
func (d *demo) claims(ctx context.Context) (map[string]string, error) {
	var list corev1.PersistentVolumeClaimList
	if err := d.kube.List(ctx, &list, client.InNamespace(d.namespace), client.MatchingLabels{v1alpha1.LabelQuorum: d.name}); err != nil {
		return nil, err
	}
	claims := make(map[string]string, len(list.Items))
	for _, c := range list.Items {
		if c.DeletionTimestamp == nil {
			claims[c.Name] = string(c.UID)
		}
	}
	return claims, nil
}

func (d *demo) sameClaims(ctx context.Context, want map[string]string) error {
	now, err := d.claims(ctx)
	if err != nil {
		return err
	}
	for name, uid := range want {
		if now[name] != uid {
			return fmt.Errorf("PVC %s did not outlive the resource", name)
		}
	}
	return nil
}

// readBack stops the client and compares the acknowledged records with the stored ones.
func (d *demo) readBack(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	if err := d.load.Finish(ctx); err != nil {
		return "", err
	}
	way, err := d.login(ctx)
	if err != nil {
		return "", err
	}
	if d.verdict, err = d.checkLoad(ctx, way); err != nil {
		return "", err
	}
	mq, err := d.settled(ctx, time.Minute)
	if err != nil {
		return "", err
	}
	d.voters, d.observers = mq.Status.Quorum.Size, mq.Status.Observers.Ready
	return d.verdict.String(), nil
}
