//go:build e2e

package pods

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// TestManualDeletion runs the manual's deletion steps against the real garbage collector, under load, and restores at once.
func TestManualDeletion(t *testing.T) {
	steps := deletionSteps(t, "docs/backup.md")
	for _, page := range []string{"docs/operations.md", "docs/tutorial.md"} {
		if other := deletionSteps(t, page); other != steps {
			t.Fatalf("%s has the steps %q, want %q", page, other, steps)
		}
	}
	onPods(t, func(s *suite) {
		s.Name = "orders"
		var location string
		s.step("install the operator", s.Install)
		s.step("a quorum with a backup forms", func(ctx context.Context) (_ string, err error) {
			if location, err = s.emptyLocation(ctx); err != nil {
				return "", err
			}
			if _, err := s.applyBackedUp(ctx, location); err != nil {
				return "", err
			}
			return s.startClient(ctx)
		})
		s.step("delete it as the manual says", func(ctx context.Context) (string, error) { return s.deleteWith(ctx, steps) })
		s.step("restore it at once", func(ctx context.Context) (string, error) { return s.restoreFrom(ctx, location) })
	}, "weed")
}

// deletion has kubectl's arguments for the two steps.
type deletion struct{ remove, wait string }

func deletionSteps(t *testing.T, page string) deletion {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	match := regexp.MustCompile(`kubectl (delete mq orders.*)\n *kubectl ([^>\n]*)`).FindStringSubmatch(string(text))
	if match == nil {
		t.Fatalf("%s has no steps that delete a quorum", page)
	}
	return deletion{remove: match[1], wait: strings.TrimSpace(match[2])}
}

// deleteWith requires that no Pod is left when the steps have returned. It then deletes the data.
func (s *suite) deleteWith(ctx context.Context, steps deletion) (string, error) {
	defer s.Load.Close()
	run := func(commands ...string) error {
		for _, command := range commands {
			if err := s.Kubectl(ctx, append(strings.Fields(command), "-n", s.Namespace)...); err != nil {
				return err
			}
		}
		return nil
	}
	if err := run(steps.remove, steps.wait); err != nil {
		return "", err
	}
	var pods corev1.PodList
	if err := s.Kube.List(ctx, &pods, client.InNamespace(s.Namespace)); err != nil {
		return "", err
	}
	for _, p := range pods.Items {
		if strings.HasPrefix(p.Name, s.Name+"-") {
			return "", fmt.Errorf("the steps have returned while Pod %s exists", p.Name)
		}
	}
	// A script may come too late to see any Pod, and must not fail then.
	return "the members and the backup have stopped", run(steps.wait, "delete pvc,secret --selector kraft-operator.io/quorum=orders")
}
