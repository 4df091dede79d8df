package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// faults lists the steps of `make e2e`. They inject the faults of a real cluster, and use the same
// client and checks as the demo.
var faults = []step{
	{"install the operator", (*demo).install},
	{"apply config/samples: the quorum forms", (*demo).form},
	{"roll: spec.rollout.restartedAt", (*demo).rollRestart},
	{"power failure of the leader's node", (*demo).nodeFailure},
	{"from 3 to 5 voters", scaleVoters(5)},
	{"from 5 to 3 voters", scaleVoters(3)},
	{"from 3 voters to 1", scaleVoters(1)},
	{"from 1 to 3 voters", scaleVoters(3)},
	{"the leader's disk is lost", (*demo).loseDisk},
	{"two of three disks are lost", (*demo).loseMajority},
	{"roll to an image that does not exist, and back", (*demo).badImage},
	{"delete all pods at once, by force, three times", (*demo).deleteAll},
	{"delete the resource, apply it again", (*demo).recreate},
	{"read everything back", (*demo).readBack},
	{"delete a namespace under load, restore it, and clone it", (*demo).backUpAndRestore},
}

// badImage rolls out an image that cannot be pulled. One member goes down, the rollout stops and
// reports it, and correcting the spec is enough to recover.
func (d *demo) badImage(ctx context.Context) (string, error) {
	before, err := d.members(ctx)
	if err != nil {
		return "", err
	}
	good, err := d.settled(ctx, time.Minute)
	if err != nil {
		return "", err
	}
	image, _, _ := strings.Cut(d.newImage, ":")
	if err := d.patch(ctx, fmt.Sprintf(`{"spec":{"image":%q}}`, image+":does-not-exist")); err != nil {
		return "", err
	}
	var stalled string
	if err := d.wait(ctx, 2*time.Minute, func(ctx context.Context) (string, error) {
		mq, err := d.quorum(ctx)
		if err != nil {
			return "", err
		}
		if !apimeta.IsStatusConditionTrue(mq.Status.Conditions, v1alpha1.ConditionQuorumAvailable) {
			return "", errors.New("the quorum is not available while one member cannot start")
		}
		c := apimeta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionStalled)
		if c == nil || c.Status != "True" {
			return "Stalled=True", nil
		}
		stalled = c.Reason + ": " + c.Message
		return "", nil
	}); err != nil {
		return "", err
	}
	now, err := d.members(ctx)
	if err != nil {
		return "", err
	}
	touched := 0
	for name, pod := range before {
		if now[name] == nil || now[name].UID != pod.UID {
			touched++
		}
	}
	if touched != 1 {
		return "", fmt.Errorf("%d members were touched by an image that cannot be pulled, want one", touched)
	}
	if err := d.patch(ctx, fmt.Sprintf(`{"spec":{"image":%q}}`, good.Status.Image)); err != nil {
		return "", err
	}
	after, err := d.settled(ctx, 2*time.Minute)
	if err != nil {
		return "", err
	}
	if after.Status.Leader.Epoch != good.Status.Leader.Epoch {
		return "", fmt.Errorf("an image that never ran changed the epoch to %d from %d", after.Status.Leader.Epoch, good.Status.Leader.Epoch)
	}
	return "one member touched, then: " + stalled, nil
}

// deleteAll deletes all Pods at once, three times.
func (d *demo) deleteAll(ctx context.Context) (string, error) {
	var took []string
	for range 3 {
		before, err := d.settled(ctx, time.Minute)
		if err != nil {
			return "", err
		}
		begun := time.Now()
		if err := d.kubectl(ctx, "delete", "pods", "-n", d.namespace, "-l", v1alpha1.LabelQuorum+"="+d.name, "--force", "--grace-period=0"); err != nil {
			return "", err
		}
		after := before
		if err := d.wait(ctx, time.Minute, func(ctx context.Context) (string, error) {
			if after, err = d.settled(ctx, time.Minute); err != nil {
				return "", err
			}
			if after.Status.Leader.Epoch == before.Status.Leader.Epoch {
				return "an epoch above " + strconv.Itoa(int(before.Status.Leader.Epoch)), nil // status is of before the deletion
			}
			return "", nil
		}); err != nil {
			return "", err
		}
		took = append(took, seconds(time.Since(begun)))
		if grown := after.Status.Leader.Epoch - before.Status.Leader.Epoch; grown > 5 {
			return "", fmt.Errorf("the epoch grew by %d, want at most 5", grown)
		}
		if err := d.appending(ctx); err != nil {
			return "", err
		}
	}
	return "back after " + strings.Join(took, ", "), nil
}

// nodeFailure kills the leader's node, with its kubelet and Pods. The other members continue.
func (d *demo) nodeFailure(ctx context.Context) (string, error) {
	pod, epoch, err := d.leader(ctx)
	if err != nil {
		return "", err
	}
	reconnect, err := d.dropPackets(ctx, pod.Status.PodIP)
	if err != nil {
		return "", err
	}
	defer reconnect()
	if err := d.killNode(pod.Spec.NodeName); err != nil {
		return "", err
	}
	d.load.Mark()
	if err := d.appending(ctx); err != nil {
		return "", err
	}
	gap := d.load.LongestGap()
	d.printf("     appends resumed after %d ms, without the node", gap.Milliseconds())
	reconnect()
	if err := d.restartNodes(ctx); err != nil {
		return "", err
	}
	var after *v1alpha1.MetadataQuorum
	if err := d.wait(ctx, 2*time.Minute, func(ctx context.Context) (string, error) {
		if after, err = d.settled(ctx, 2*time.Minute); err != nil {
			return "", err
		}
		if after.Status.Leader.Epoch == epoch {
			return "another epoch than " + strconv.Itoa(int(epoch)), nil
		}
		pods, err := d.members(ctx)
		if err != nil {
			return "", err
		}
		if now := pods[pod.Name]; now == nil || !podReady(now) {
			return pod.Name + " to be ready again", nil
		}
		return "", nil
	}); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s failed with the leader; epoch %d → %d, gap %d ms; all are back", pod.Spec.NodeName, epoch, after.Status.Leader.Epoch,
		gap.Milliseconds()), nil
}

// killNode kills a node of hack/localkube, with its kubelet and Pods.
func (d *demo) killNode(node string) error {
	file := filepath.Join("/var/lib/localkube", node+".pid")
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	box, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	d.printf("   $ kill -KILL %d   # %s, with all its pods", box, node)
	return syscall.Kill(box, syscall.SIGKILL)
}

// restartNodes starts the nodes that killNode has killed.
func (d *demo) restartNodes(ctx context.Context) error {
	d.printf("   $ hack/localkube/up")
	if out, err := exec.CommandContext(ctx, "hack/localkube/up").CombinedOutput(); err != nil {
		return fmt.Errorf("hack/localkube/up: %w: %s", err, out)
	}
	return nil
}

// dropPackets makes an address of the cluster's network silent, as a machine without power is. A kill alone would
// close the connections of its processes, and their peers would notice at once.
func (d *demo) dropPackets(ctx context.Context, ip string) (undo func(), err error) {
	rules := fmt.Sprintf(`table ip power_failure {
		chain bridged { type filter hook prerouting priority raw; ip saddr %[1]s drop; ip daddr %[1]s drop; }
	}`, ip)
	d.printf("   drop all packets of %s", ip)
	if _, err := d.show(exec.CommandContext(ctx, "nft", rules)); err != nil {
		return nil, fmt.Errorf("nft: %w", err)
	}
	return sync.OnceFunc(func() {
		if _, err := d.show(exec.CommandContext(context.WithoutCancel(ctx), "nft", "delete table ip power_failure")); err != nil {
			d.printf("     nft: %v", err)
		}
	}), nil
}

func podReady(p *corev1.Pod) bool {
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodReady {
			return c.Status == corev1.ConditionTrue
		}
	}
	return false
}
