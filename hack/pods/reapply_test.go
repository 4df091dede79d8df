//go:build e2e

package pods

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// TestAppliedAgain deletes an upgraded quorum whose user has chosen Retain during a pause, and applies its first manifest again.
// One voter keeps it short.
func TestAppliedAgain(t *testing.T) {
	const spec = "{voters: {replicas: 1}, storage: {whenDeleted: Delete}, rollout: {minReadySeconds: 0}}"
	onPods(t, func(s *suite) {
		s.Name = "orders"
		s.step("install the operator", s.Install)
		s.step("a quorum forms without spec.image, and is upgraded with a patch", func(ctx context.Context) (string, error) {
			return s.formAndUpgrade(ctx, spec)
		})
		s.step("it is paused, set to Retain, and deleted", s.retainWhilePaused)
		s.step("its first manifest is applied again", func(ctx context.Context) (string, error) { return s.applyAgain(ctx, spec) })
		s.step("a client appends with the retained password", s.startClient)
		s.step("read everything back", s.ReadBack)
	})
}

func (s *suite) formAndUpgrade(ctx context.Context, spec string) (string, error) {
	if err := s.create(ctx, spec); err != nil {
		return "", err
	}
	first, err := s.Settled(ctx, 3*time.Minute)
	if err != nil {
		return "", err
	}
	if first.Status.Image == s.NewImage {
		return "", fmt.Errorf("the quorum has started with %s, so there is nothing to upgrade", s.NewImage)
	}
	if err := s.Patch(ctx, fmt.Sprintf(`{"spec":{"image":%q}}`, s.NewImage)); err != nil {
		return "", err
	}
	if _, err := s.Settled(ctx, 3*time.Minute); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s → %s", first.Status.Image, s.NewImage), s.put(ctx, "key", "kept")
}

func (s *suite) retainWhilePaused(ctx context.Context) (string, error) {
	before, err := s.boundVolumes(ctx)
	if err != nil {
		return "", err
	}
	if err := s.Patch(ctx, `{"spec":{"paused":true,"storage":{"whenDeleted":"Retain"}}}`); err != nil {
		return "", err
	}
	for _, args := range [][]string{
		{"wait", "mq/" + s.Name, "--for=jsonpath={.status.effective.storage.whenDeleted}=Retain", "--timeout=1m"},
		{"delete", "mq/" + s.Name, "--timeout=2m"},
		{"wait", "pod", "--selector=kraft-operator.io/quorum=" + s.Name, "--for=delete", "--timeout=2m"},
		{"get", "secret", s.Name + "-authority", s.Name + "-user-app"},
	} {
		if err := s.Kubectl(ctx, append(args, "-n", s.Namespace)...); err != nil {
			return "", err
		}
	}
	after, err := s.boundVolumes(ctx)
	if err == nil && (len(after) == 0 || !maps.Equal(before, after)) {
		err = fmt.Errorf("the volumes and their PVCs are %v, want %v", after, before)
	}
	return "the PVC, the CA and the user's Secret are kept", err
}

func (s *suite) applyAgain(ctx context.Context, spec string) (string, error) {
	if err := s.create(ctx, spec); err != nil {
		return "", err
	}
	if _, err := s.Settled(ctx, 3*time.Minute); err != nil {
		return "", err
	}
	pods, err := s.Members(ctx)
	if err != nil {
		return "", err
	}
	for name, p := range pods {
		if image := p.Spec.Containers[0].Image; image != s.NewImage {
			return "", fmt.Errorf("%s runs %s, want %s", name, image, s.NewImage)
		}
	}
	err = s.Wait(ctx, time.Minute, func(ctx context.Context) (string, error) {
		var events corev1.EventList
		err := s.Kube.List(ctx, &events, client.InNamespace(s.Namespace), client.MatchingFields{"reason": "ImageFromClaims"})
		if err == nil && (len(events.Items) == 0 || !strings.Contains(events.Items[0].Message, s.NewImage)) {
			return "an event that names the image", nil
		}
		return "", err
	})
	if err != nil {
		return "", err
	}
	_, err = s.valuesUpTo(ctx, "key")
	return "it runs " + s.NewImage + ", and has its record", err
}
