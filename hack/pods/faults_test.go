//go:build e2e

package pods

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

// TestFaults injects the faults of a real cluster while a client appends.
func TestFaults(t *testing.T) {
	onPods(t, func(s *suite) {
		s.step("install the operator", s.Install)
		s.step("apply config/samples: the quorum forms", s.Form)
		s.step("roll: spec.rollout.restartedAt", s.rollRestart)
		s.step("power failure of the leader's node", s.nodeFailure)
		s.step("from 3 to 5 voters", s.scaleVoters(5))
		s.step("from 5 to 3 voters", s.scaleVoters(3))
		s.step("from 3 voters to 1", s.scaleVoters(1))
		s.step("from 1 to 3 voters", s.scaleVoters(3))
		s.step("the leader's disk is lost", s.loseDisk)
		s.step("two of three disks are lost", s.loseMajority)
		s.step("roll to an image that does not exist, and back", s.badImage)
		s.step("delete all pods at once, by force, three times", s.deleteAll)
		s.step("read everything back", s.ReadBack)
	})
}

// badImage rolls out an image that cannot be pulled. One member goes down, the rollout stops and
// reports it, and correcting the spec is enough to recover.
func (s *suite) badImage(ctx context.Context) (string, error) {
	before, err := s.Members(ctx)
	if err != nil {
		return "", err
	}
	good, err := s.Settled(ctx, time.Minute)
	if err != nil {
		return "", err
	}
	image, _, _ := strings.Cut(s.NewImage, ":")
	if err := s.Patch(ctx, fmt.Sprintf(`{"spec":{"image":%q}}`, image+":does-not-exist")); err != nil {
		return "", err
	}
	var stalled string
	if err := s.Wait(ctx, 2*time.Minute, func(ctx context.Context) (string, error) {
		mq, err := s.Quorum(ctx)
		if err != nil {
			return "", err
		}
		if !apimeta.IsStatusConditionTrue(mq.Status.Conditions, v1alpha1.ConditionQuorumAvailable) {
			return "", fmt.Errorf("%w: the quorum is not available while one member cannot start", scenario.ErrViolated)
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
	now, err := s.Members(ctx)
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
	if err := s.Patch(ctx, fmt.Sprintf(`{"spec":{"image":%q}}`, good.Status.Image)); err != nil {
		return "", err
	}
	after, err := s.Settled(ctx, 2*time.Minute)
	if err != nil {
		return "", err
	}
	if after.Status.Leader.Epoch != good.Status.Leader.Epoch {
		return "", fmt.Errorf("an image that never ran changed the epoch to %d from %d", after.Status.Leader.Epoch, good.Status.Leader.Epoch)
	}
	return "one member touched, then: " + stalled, nil
}

// deleteAll deletes all Pods at once, three times.
func (s *suite) deleteAll(ctx context.Context) (string, error) {
	var took []string
	for range 3 {
		before, err := s.Settled(ctx, time.Minute)
		if err != nil {
			return "", err
		}
		begun := time.Now()
		if err := s.Kubectl(ctx, "delete", "pods", "-n", s.Namespace, "-l", v1alpha1.LabelQuorum+"="+s.Name, "--force", "--grace-period=0"); err != nil {
			return "", err
		}
		after := before
		if err := s.Wait(ctx, time.Minute, func(ctx context.Context) (string, error) {
			if after, err = s.Settled(ctx, time.Minute); err != nil {
				return "", err
			}
			if after.Status.Leader.Epoch == before.Status.Leader.Epoch {
				return "an epoch above " + strconv.Itoa(int(before.Status.Leader.Epoch)), nil // status is of before the deletion
			}
			return "", nil
		}); err != nil {
			return "", err
		}
		took = append(took, scenario.Seconds(time.Since(begun)))
		if grown := after.Status.Leader.Epoch - before.Status.Leader.Epoch; grown > 5 {
			return "", fmt.Errorf("the epoch grew by %d, want at most 5", grown)
		}
		if err := s.Appending(ctx); err != nil {
			return "", err
		}
	}
	return "back after " + strings.Join(took, ", "), nil
}

// nodeFailure kills the leader's node, with its kubelet and Pods. The other members continue.
func (s *suite) nodeFailure(ctx context.Context) (string, error) {
	pod, epoch, err := s.Leader(ctx)
	if err != nil {
		return "", err
	}
	reconnect, err := s.dropPackets(ctx, pod.Status.PodIP)
	if err != nil {
		return "", err
	}
	defer reconnect()
	if err := s.killNode(pod.Spec.NodeName); err != nil {
		return "", err
	}
	s.Load.Mark()
	if err := s.Appending(ctx); err != nil {
		return "", err
	}
	gap := s.Load.LongestGap()
	s.Printf("     appends resumed after %d ms, without the node", gap.Milliseconds())
	reconnect()
	if err := s.restartNodes(ctx); err != nil {
		return "", err
	}
	var after *v1alpha1.MetadataQuorum
	if err := s.Wait(ctx, 2*time.Minute, func(ctx context.Context) (string, error) {
		if after, err = s.Settled(ctx, 2*time.Minute); err != nil {
			return "", err
		}
		if after.Status.Leader.Epoch == epoch {
			return "another epoch than " + strconv.Itoa(int(epoch)), nil
		}
		pods, err := s.Members(ctx)
		if err != nil {
			return "", err
		}
		if now := pods[pod.Name]; now == nil || !scenario.PodReady(now) {
			return pod.Name + " to be ready again", nil
		}
		return "", nil
	}); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s failed with the leader; epoch %d → %d, gap %d ms; all are back", pod.Spec.NodeName, epoch, after.Status.Leader.Epoch,
		gap.Milliseconds()), nil
}

// rollRestart also shows that a rolling update with default settings refuses no new connection.
func (s *suite) rollRestart(ctx context.Context) (string, error) {
	at := time.Now().UTC().Format(time.RFC3339)
	var result string
	connections, err := s.probing(ctx, func() (err error) {
		result, err = s.Roll(ctx, fmt.Sprintf(`{"spec":{"rollout":{"restartedAt":%q}}}`, at), func(p *corev1.Pod) error {
			if made := p.CreationTimestamp.UTC().Format(time.RFC3339); made < at {
				return fmt.Errorf("%s is of %s", p.Name, made)
			}
			return nil
		})
		return err
	})
	return fmt.Sprintf("%s; none of %d new connections refused", result, connections), err
}

// probing opens new connections to the bootstrap Service while work runs, and returns their number. It
// fails if one was not accepted. The appending client would not notice that, because it keeps its
// connections and retries.
func (s *suite) probing(ctx context.Context, work func() error) (int, error) {
	var service corev1.Service
	if err := s.Kube.Get(ctx, client.ObjectKey{Namespace: s.Namespace, Name: s.Name + "-bootstrap"}, &service); err != nil {
		return 0, err
	}
	return probe(ctx, net.JoinHostPort(service.Spec.ClusterIP, "9092"), work)
}
