//go:build e2e

package pods

import (
	"context"
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

// TestObserverWaves updates 20 observers a quarter at a time, and then one at a time, under 500 Tables and with a DNS cache.
func TestObserverWaves(t *testing.T) {
	onPods(t, func(s *suite) {
		c := newClients(s)
		s.cacheDNS()
		s.step("install the operator", s.Install)
		s.step("a quorum with 20 observers forms", func(ctx context.Context) (string, error) {
			s.Load.Pause = scenario.Writers * time.Second / 10
			return s.FormWith(ctx, manyObservers)
		})
		c.startTables(fleetSize)
		c.measure("maxUnavailable: 25%", func(ctx context.Context) (string, error) { return s.updateInWaves(ctx, `"25%"`, 5) })
		c.measure("maxUnavailable: 1", func(ctx context.Context) (string, error) { return s.updateInWaves(ctx, "1", 1) })
		s.step("read everything back", s.ReadBack)
		c.report()
	})
}

const manyObservers = `{"spec":{"observers":{"replicas":20}}}`

// updateInWaves requires that the canary and the voters restart alone, and the other observers in waves of a size.
func (s *suite) updateInWaves(ctx context.Context, maxUnavailable string, size int) (string, error) {
	patch := fmt.Sprintf(`{"spec":{"observers":{"maxUnavailable":%s},"podTemplate":{"metadata":{"annotations":{"wave":"%d"}}}}}`, maxUnavailable, size)
	line, result, err := s.recordTimeline(ctx, func(ctx context.Context) (string, error) {
		return s.Roll(ctx, patch, func(p *corev1.Pod) error {
			if got := p.Annotations["wave"]; got != fmt.Sprint(size) {
				return fmt.Errorf("%s has the annotation %q", p.Name, got)
			}
			return nil
		})
	})
	if err != nil {
		return "", err
	}
	observers := line.inPool(v1alpha1.PoolObservers)
	if n := mostAtOnce(line.replacements[:1+s.Voters+1]); n != 1 {
		return "", fmt.Errorf("%d members were down at once before the first wave, want 1", n)
	}
	if n := mostAtOnce(observers); n != size {
		return "", fmt.Errorf("up to %d observers were down at once, want %d", n, size)
	}
	last := observers[len(observers)-1]
	return fmt.Sprintf("%s; %s in all, and %s for the observers after the canary", result,
		scenario.Seconds(last.ready.Sub(observers[0].removed)), scenario.Seconds(last.ready.Sub(observers[1].removed))), nil
}
