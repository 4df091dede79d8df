//go:build e2e

package pods

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

// TestLateRevert reverts a revision that rejects writes after it has reached all voters.
func TestLateRevert(t *testing.T) {
	onPods(t, func(s *suite) {
		s.step("install the operator", s.Install)
		s.step("a quorum forms", s.Form)
		s.step("a bad revision reaches all voters, and is reverted", s.revertLate)
		s.step("a second attempt has a trial, which survives a drain of its leader", s.evictLeaderOnTrial)
		s.step("the leader is drained during a late revert", s.evictLeaderInLateRevert)
		s.step("read everything back", s.ReadBack)
	})
}

// TestRevertAdvice runs the command that the status names while a late revert waits for DNS caches.
func TestRevertAdvice(t *testing.T) {
	onPods(t, func(s *suite) {
		s.cacheDNS()
		s.step("install the operator", s.Install)
		s.step("a quorum forms", func(ctx context.Context) (string, error) { return s.FormWith(ctx, votersOnly) })
		s.step("the user moves leadership away from a revision that rejects writes", s.followRevertAdvice)
		s.step("read everything back", s.ReadBack)
	}, "plugin")
}

func (s *suite) followRevertAdvice(ctx context.Context) (string, error) {
	writer, bad, err := s.rejectWrites(ctx)
	if err != nil {
		return "", err
	}
	defer writer.stop()
	if err := s.Patch(ctx, goodWithTrial); err != nil {
		return "", err
	}

	var command string
	_, err = s.awaitStatus(ctx, "a command for the handoff", func(st *v1alpha1.MetadataQuorumStatus) bool {
		_, command, _ = strings.Cut(apimeta.FindStatusCondition(st.Conditions, v1alpha1.ConditionReady).Message, "run: ")
		return command != ""
	})
	if err != nil {
		return "", err
	}
	s.Printf("   $ %s", command)
	if _, err := s.Show(exec.CommandContext(ctx, "sh", "-c", command)); err != nil {
		return "", err
	}

	if _, err := s.awaitWrite(ctx, writer, nil); err != nil {
		return "", err
	}
	after, err := s.Settled(ctx, 5*time.Minute)
	if err != nil {
		return "", err
	}
	if elections := after.Status.Leader.Epoch - bad.Status.Leader.Epoch; elections != 1 {
		return "", fmt.Errorf("the revert took %d elections, want only that of the command", elections)
	}
	return "writes succeed again, after one election", nil
}

// The trial is longer than the patience of any step, so a revert that had one would fail the test.
const (
	badWithoutTrial = `{"spec":{"config":{"message.max.bytes":1024},"rollout":{"leaderTrial":"0s"}}}`
	badWithTrial    = `{"spec":{"config":{"message.max.bytes":1024},"rollout":{"leaderTrial":"20m"}}}`
	goodWithTrial   = `{"spec":{"config":null,"rollout":{"leaderTrial":"20m"}}}`
)

// rejectWrites lets the bad revision reach all members, and returns a writer whose writes fail.
func (s *suite) rejectWrites(ctx context.Context) (*largeWriter, *v1alpha1.MetadataQuorum, error) {
	if err := s.Patch(ctx, badWithoutTrial); err != nil {
		return nil, nil, err
	}
	bad, err := s.Settled(ctx, 5*time.Minute)
	if err != nil {
		return nil, nil, err
	}
	writer, err := s.startLargeWriter(ctx)
	if err != nil {
		return nil, nil, err
	}
	if _, err := s.awaitWrite(ctx, writer, kerr.MessageTooLarge); err != nil {
		writer.stop()
		return nil, nil, err
	}
	return writer, bad, nil
}

func (s *suite) revertLate(ctx context.Context) (string, error) {
	writer, bad, err := s.rejectWrites(ctx)
	if err != nil {
		return "", err
	}
	defer writer.stop()
	reverted := time.Now()
	if err := s.Patch(ctx, goodWithTrial); err != nil {
		return "", err
	}
	handedOff, err := s.awaitStatus(ctx, "a handoff", func(st *v1alpha1.MetadataQuorumStatus) bool { return st.Leader.Epoch > bad.Status.Leader.Epoch })
	if err != nil {
		return "", err
	}
	if n := updatedVoters(handedOff); n != 1 {
		return "", fmt.Errorf("%d voters had restarted at the handoff, want one", n)
	}
	written, err := s.awaitWrite(ctx, writer, nil)
	if err != nil {
		return "", err
	}
	after, err := s.Settled(ctx, 5*time.Minute)
	if err != nil {
		return "", err
	}
	if elections := after.Status.Leader.Epoch - bad.Status.Leader.Epoch; elections != 1 {
		return "", fmt.Errorf("the revert took %d elections, want one", elections)
	}
	return fmt.Sprintf("the first write succeeded %s after the revert, when one voter had restarted", scenario.Seconds(written.Sub(reverted))), nil
}

func (s *suite) evictLeaderOnTrial(ctx context.Context) (string, error) {
	if err := s.Patch(ctx, badWithTrial); err != nil {
		return "", err
	}
	onTrial := func(st *v1alpha1.MetadataQuorumStatus) bool {
		return apimeta.FindStatusCondition(st.Conditions, v1alpha1.ConditionReady).Reason == v1alpha1.ReasonLeaderTrial
	}
	first, err := s.awaitStatus(ctx, "the trial", onTrial)
	if err != nil {
		return "", err
	}
	if err := s.evict(ctx, first.Leader.Pod); err != nil {
		return "", err
	}
	second, err := s.awaitStatus(ctx, "another trial", func(st *v1alpha1.MetadataQuorumStatus) bool {
		return onTrial(st) && st.Leader.Epoch > first.Leader.Epoch
	})
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s leads on trial again, epoch %d → %d", second.Leader.Pod, first.Leader.Epoch, second.Leader.Epoch), nil
}

func (s *suite) evictLeaderInLateRevert(ctx context.Context) (string, error) {
	writer, _, err := s.rejectWrites(ctx)
	if err != nil {
		return "", err
	}
	defer writer.stop()
	// The longer wait after each restart leaves time to evict the leader while one bad voter is left.
	if err := errors.Join(s.Patch(ctx, `{"spec":{"rollout":{"minReadySeconds":10}}}`), s.Patch(ctx, goodWithTrial)); err != nil {
		return "", err
	}
	before, err := s.awaitStatus(ctx, "two good voters", func(st *v1alpha1.MetadataQuorumStatus) bool { return updatedVoters(st) == 2 })
	if err != nil {
		return "", err
	}
	evicted := time.Now()
	if err := s.evict(ctx, before.Leader.Pod); err != nil {
		return "", err
	}
	if err := s.Patch(ctx, scenario.Hurry); err != nil {
		return "", err
	}
	after, err := s.Settled(ctx, 5*time.Minute)
	if err != nil {
		return "", err
	}
	written, err := s.awaitWrite(ctx, writer, nil)
	if err != nil {
		return "", err
	}
	if elections := after.Status.Leader.Epoch - before.Leader.Epoch; elections > 2 {
		return "", fmt.Errorf("the drain took %d elections, want its own and at most one more", elections)
	}
	epochs := fmt.Sprintf("epoch %d → %d", before.Leader.Epoch, after.Status.Leader.Epoch)
	if written.Before(evicted) {
		return "a good voter took over, and no write failed; " + epochs, nil
	}
	return fmt.Sprintf("the bad voter took over, and writes succeeded again %s after the eviction; %s", scenario.Seconds(written.Sub(evicted)), epochs), nil
}

// updatedVoters counts the voters that are ready with the wanted revision.
func updatedVoters(st *v1alpha1.MetadataQuorumStatus) (n int) {
	for _, m := range st.Members {
		if m.Role == v1alpha1.RoleVoter && m.Revision == st.Revision && m.Ready {
			n++
		}
	}
	return n
}

// awaitStatus waits until the status of the current spec has a leader, is not stalled, and matches.
func (s *suite) awaitStatus(ctx context.Context, what string, matches func(*v1alpha1.MetadataQuorumStatus) bool) (*v1alpha1.MetadataQuorumStatus, error) {
	var found *v1alpha1.MetadataQuorumStatus
	err := s.Wait(ctx, 5*time.Minute, func(ctx context.Context) (string, error) {
		mq, err := s.Quorum(ctx)
		if err != nil {
			return "", err
		}
		if stalled := apimeta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionStalled); stalled != nil {
			return "", fmt.Errorf("%w: the quorum has stalled: %s: %s", scenario.ErrViolated, stalled.Reason, stalled.Message)
		}
		if mq.Status.ObservedGeneration != mq.Generation || mq.Status.Leader == nil || !matches(&mq.Status) {
			return what + ": " + scenario.Describe(mq), nil
		}
		found = &mq.Status
		return "", nil
	})
	return found, err
}

// evict does what kubectl drain does to one Pod.
func (s *suite) evict(ctx context.Context, name string) error {
	s.Printf("   evict %s", name)
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: name}}
	return s.Wait(ctx, 2*time.Minute, func(ctx context.Context) (string, error) { // with -dns-cache, each restart closes the PDB again
		err := s.Kube.SubResource("eviction").Create(ctx, pod, &policyv1.Eviction{})
		if apierrors.IsTooManyRequests(err) {
			return "the PDB to allow the eviction", nil
		}
		return "", err
	})
}
