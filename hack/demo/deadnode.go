package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/plan"
)

// lonelyObserver is the observer whose node fails. It has the lowest ID, which a scale-down would otherwise keep.
func (d *demo) lonelyObserver() string { return plan.PodName(d.name, v1alpha1.FirstObserverID) }

// formBesideSpareNode forms a quorum with default settings, and adds two observers. The first gets a node
// that has no other member, and not the operator either.
func (d *demo) formBesideSpareNode(ctx context.Context) (string, error) {
	var operators corev1.PodList
	if err := d.kube.List(ctx, &operators, client.InNamespace(operatorNamespace)); err != nil {
		return "", err
	}
	nodes := []string{"node-1", "node-2", "node-3"}
	i := slices.IndexFunc(nodes, func(node string) bool {
		return !slices.ContainsFunc(operators.Items, func(p corev1.Pod) bool { return p.Spec.NodeName == node })
	})
	if i < 0 {
		return "", errors.New("the operator has a Pod on every node")
	}
	spare := nodes[i]
	onlySpare, notSpare := "--selector=kubernetes.io/hostname="+spare, "--selector=kubernetes.io/hostname!="+spare
	if err := d.kubectl(ctx, "cordon", onlySpare); err != nil {
		return "", err
	}
	d.name = "orders"
	applied := time.Now()
	manifest := "---\n{apiVersion: kraft-operator.io/v1alpha1, kind: MetadataQuorum, metadata: {name: %s, namespace: %s}, spec: {}}"
	if err := d.apply(ctx, fmt.Sprintf(manifest, d.name, d.namespace)); err != nil {
		return "", err
	}
	if _, err := d.settled(ctx, 3*time.Minute); err != nil {
		return "", err
	}
	formed := time.Since(applied)
	for n, selectors := range []struct{ open, closed string }{{open: onlySpare, closed: notSpare}, {open: notSpare, closed: onlySpare}} {
		err := errors.Join(d.kubectl(ctx, "uncordon", selectors.open), d.kubectl(ctx, "cordon", selectors.closed), d.patch(ctx, hurry),
			d.kubectl(ctx, "scale", "mq/"+d.name, "-n", d.namespace, fmt.Sprintf("--replicas=%d", n+1)))
		if err != nil {
			return "", err
		}
		if _, err := d.settled(ctx, 3*time.Minute); err != nil {
			return "", err
		}
	}
	result := fmt.Sprintf("Ready %s after it was applied, with default settings; %s is alone on %s", seconds(formed), d.lonelyObserver(), spare)
	return result, d.kubectl(ctx, "uncordon", onlySpare)
}

// upgradeWithDeadObserver kills the node of one observer, and requires that all other members get a new image with
// one election.
func (d *demo) upgradeWithDeadObserver(ctx context.Context) (string, error) {
	connection, err := d.login(ctx)
	if err != nil {
		return "", err
	}
	if err := d.startLoad(ctx, connection); err != nil {
		return "", err
	}
	before, err := d.whole(ctx)
	if err != nil {
		return "", err
	}
	dead := d.lonelyObserver()
	node := d.nodes[dead]
	if err := d.killNode(node); err != nil {
		return "", err
	}
	if err := d.awaitMessage(ctx, "node "+node+" is unreachable"); err != nil {
		return "", err
	}
	// Kubernetes would evict the Pod after five minutes. Either way, it stays Terminating.
	if err := d.kubectl(ctx, "delete", "pod", dead, "-n", d.namespace, "--wait=false"); err != nil {
		return "", err
	}
	if err := d.patch(ctx, fmt.Sprintf(`{"spec":{"image":%q}}`, d.newImage)); err != nil {
		return "", err
	}
	var after *v1alpha1.MetadataQuorum
	err = d.wait(ctx, 5*time.Minute, func(ctx context.Context) (string, error) {
		if after, err = d.quorum(ctx); err != nil {
			return "", err
		}
		pods, err := d.members(ctx)
		if err != nil {
			return "", err
		}
		for name := range d.nodes {
			p := pods[name]
			updated := p != nil && p.Spec.Containers[0].Image == d.newImage && podReady(p)
			if name != dead && !updated {
				return name + " to be ready with the new image", nil
			}
		}
		if after.Status.Leader == nil {
			return "a leader", nil
		}
		return "", nil
	})
	if err != nil {
		return "", err
	}
	d.rolls++
	d.rollElections += int(after.Status.Leader.Epoch - before.Status.Leader.Epoch)
	d.longestRollGap = max(d.longestRollGap, d.load.LongestGap())
	return fmt.Sprintf("%s is stuck on %s; the other %d members were updated, epoch %d → %d", dead, node, len(d.nodes)-1,
		before.Status.Leader.Epoch, after.Status.Leader.Epoch), nil
}

// scaleDownDeadObserver requires that a scale-down removes the observer on the dead node, and starts that node again.
func (d *demo) scaleDownDeadObserver(ctx context.Context) (string, error) {
	before, err := d.members(ctx)
	if err != nil {
		return "", err
	}
	if err := d.kubectl(ctx, "scale", "mq/"+d.name, "-n", d.namespace, "--replicas=1"); err != nil {
		return "", err
	}
	if _, err := d.settled(ctx, time.Minute); err != nil {
		return "", err
	}
	after, err := d.members(ctx)
	if err != nil {
		return "", err
	}
	for name, pod := range before {
		if after[name] == nil || after[name].UID != pod.UID {
			return "", fmt.Errorf("the scale-down removed %s, which was healthy", name)
		}
	}
	return d.lonelyObserver() + " was removed, and the quorum is Ready", d.restartNodes(ctx)
}
