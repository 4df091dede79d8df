package scenario

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

func (r *Run) RollImage(ctx context.Context) (string, error) { return r.RollTo(ctx, r.NewImage) }

func (r *Run) RollTo(ctx context.Context, image string) (string, error) {
	return r.Roll(ctx, fmt.Sprintf(`{"spec":{"image":%q}}`, image), func(p *corev1.Pod) error {
		if got := p.Spec.Containers[0].Image; got != image {
			return fmt.Errorf("%s runs %s", p.Name, got)
		}
		return nil
	})
}

// Roll changes the spec, and expects every member to be replaced once, with one handoff and one election.
func (r *Run) Roll(ctx context.Context, patch string, updated func(*corev1.Pod) error) (string, error) {
	old, err := r.Members(ctx)
	if err != nil {
		return "", err
	}
	before, err := r.Settled(ctx, time.Minute)
	if err != nil {
		return "", err
	}
	r.Load.Mark()
	if err := r.Patch(ctx, patch); err != nil {
		return "", err
	}
	var after *v1alpha1.MetadataQuorum
	patience := time.Duration(max(len(old), 5)) * time.Minute
	err = r.Wait(ctx, patience, func(ctx context.Context) (string, error) {
		if after, err = r.Settled(ctx, patience); err != nil {
			return "", err
		}
		now, err := r.Members(ctx)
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
	gap := r.Load.LongestGap()
	if err != nil {
		return "", err
	}
	r.Rolls++
	elections := int(after.Status.Leader.Epoch - before.Status.Leader.Epoch)
	r.RollElections += elections
	r.LongestRollGap = max(r.LongestRollGap, gap)
	if elections != 1 {
		return "", fmt.Errorf("the rollout caused %d elections, epoch %d to %d; a handoff causes one", elections, before.Status.Leader.Epoch,
			after.Status.Leader.Epoch)
	}
	handoff, err := describeHandoff(r.Name, after.Status.Leader, after.Status.Rollout)
	if err != nil {
		return "", err
	}

	r.Printf("   %s", handoff)
	result := fmt.Sprintf("%d members replaced, one election: epoch %d → %d; longest gap of the client %d ms",
		len(old), before.Status.Leader.Epoch, after.Status.Leader.Epoch, gap.Milliseconds())
	r.Handoffs = append(r.Handoffs, handoff)
	return result, r.Appending(ctx)
}

// describeHandoff checks that the last handoff of the named quorum led to this leader, and describes
// it. The old leader only names a successor: another voter may win the election.
func describeHandoff(quorum string, leader *v1alpha1.LeaderStatus, r *v1alpha1.RolloutStatus) (string, error) {
	if r == nil || r.LastHandoff == nil {
		return "", errors.New("status.rollout.lastHandoff is absent after a roll")
	}
	h := r.LastHandoff
	named := h.To == leader.NodeID
	if h.ToEpoch != leader.Epoch || named != (h.Outcome == v1alpha1.HandoffSucceeded) {
		return "", fmt.Errorf("status.rollout.lastHandoff describes another handoff: %+v", *h)
	}

	text := fmt.Sprintf("%s-%d handed off to %s-%d with EndQuorumEpoch", quorum, h.From, quorum, h.To)
	if !named {
		text += fmt.Sprintf(", but %s-%d won the election", quorum, leader.NodeID)
	}
	if h.WriteGap != nil {
		text += fmt.Sprintf(", and the quorum paused writes for %d ms", h.WriteGap.Milliseconds())
	}
	return text, nil
}
