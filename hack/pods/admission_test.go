//go:build e2e

package pods

import (
	"context"
	"fmt"
	"testing"
	"time"
)

// TestRejectedRestart restarts the only voter after a LimitRange has made its Pod inadmissible. The voter must keep running
// until the LimitRange is gone.
func TestRejectedRestart(t *testing.T) {
	onPods(t, func(s *suite) {
		s.step("install the operator", s.Install)
		s.step("a quorum with one voter forms", func(ctx context.Context) (string, error) {
			return s.FormWith(ctx, `{"spec":{"voters":{"replicas":1},"observers":{"replicas":0}}}`)
		})
		s.step("a restart waits for the end of a LimitRange", s.restartUnderLimitRange)
		s.step("read everything back", s.ReadBack)
	})
}

const limitRange = `{"apiVersion":"v1","kind":"LimitRange","metadata":{"name":"small","namespace":%q},
	"spec":{"limits":[{"type":"Container","max":{"memory":"384Mi"}}]}}`

func (s *suite) restartUnderLimitRange(ctx context.Context) (string, error) {
	old, _, err := s.Leader(ctx)
	if err != nil {
		return "", err
	}
	if err := s.apply(ctx, fmt.Sprintf(limitRange, s.Namespace)); err != nil {
		return "", err
	}
	restart := fmt.Sprintf(`{"spec":{"rollout":{"restartedAt":%q}}}`, time.Now().UTC().Format(time.RFC3339))
	if err := s.Patch(ctx, restart); err != nil {
		return "", err
	}
	if err := s.awaitMessage(ctx, "384Mi"); err != nil {
		return "", err
	}
	if err := s.Appending(ctx); err != nil {
		return "", err
	}
	pods, err := s.Members(ctx)
	if err != nil {
		return "", err
	}
	if pod := pods[old.Name]; pod == nil || pod.UID != old.UID {
		return "", fmt.Errorf("the operator has removed %s, although the cluster rejects its replacement", old.Name)
	}
	_, _, err = s.recordTimeline(ctx, func(ctx context.Context) (string, error) {
		if err := s.Kubectl(ctx, "delete", "limitrange", "small", "-n", s.Namespace); err != nil {
			return "", err
		}
		_, err := s.Whole(ctx)
		return "", err
	})
	return "the voter kept running while the status named the limit, and restarted afterwards", err
}
