//go:build e2e

package pods

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	apimeta "k8s.io/apimachinery/pkg/api/meta"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
	"github.com/kraft-operator/kraft-operator/internal/testing/load"
)

// endOfStream is the key that checkRecovered writes.
const endOfStream = "end"

func (s *suite) apply(ctx context.Context, manifest string) error {
	s.Printf("   $ kubectl apply -f -")
	command := exec.CommandContext(ctx, "kubectl", "apply", "-f", "-")
	command.Stdin = strings.NewReader(manifest)
	_, err := s.Show(command)
	return err
}

func (s *suite) deleteNamespace(ctx context.Context) error {
	return s.Kubectl(ctx, "delete", "namespace", s.Namespace, "--ignore-not-found", "--wait", "--timeout=180s")
}

// withClient runs a function with a new client and a deadline.
func (s *suite) withClient(ctx context.Context, use func(context.Context, *kgo.Client) error, options ...kgo.Opt) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	connection, err := s.Login(ctx)
	if err != nil {
		return err
	}
	c, err := scenario.KafkaClient(connection, options...)
	if err != nil {
		return err
	}
	defer c.Close()
	return use(ctx, c)
}

func (s *suite) put(ctx context.Context, key, value string) error {
	return s.withClient(ctx, func(ctx context.Context, c *kgo.Client) error {
		return c.ProduceSync(ctx, &kgo.Record{Topic: scenario.Topic, Key: []byte(key), Value: []byte(value)}).FirstErr()
	})
}

// valuesUpTo reads from the beginning until it has seen a key.
func (s *suite) valuesUpTo(ctx context.Context, last string) (map[string]string, error) {
	values := map[string]string{}
	return values, s.withClient(ctx, func(ctx context.Context, c *kgo.Client) error {
		for values[last] == "" {
			fetches := c.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				return err
			}
			fetches.EachRecord(func(r *kgo.Record) { values[string(r.Key)] = string(r.Value) })
		}
		return nil
	}, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{scenario.Topic: {0: kgo.NewOffset().AtStart()}}))
}

// checkRecovered requires that the quorum accepts a write after a restore or an adoption, and has every acknowledged record.
func (s *suite) checkRecovered(ctx context.Context, after string) (load.Verdict, error) {
	if err := s.put(ctx, endOfStream, "good"); err != nil {
		return load.Verdict{}, err
	}
	connection, err := s.Login(ctx)
	if err != nil {
		return load.Verdict{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	v, err := s.CheckLoad(ctx, connection)
	if err == nil && !v.Good() {
		err = fmt.Errorf("after the %s: %s", after, v)
	}
	return v, err
}

// awaitMessage waits until the condition Ready says the text about the current spec.
func (s *suite) awaitMessage(ctx context.Context, text string) error {
	return s.Wait(ctx, 3*time.Minute, func(ctx context.Context) (string, error) {
		mq, err := s.Quorum(ctx)
		if err != nil {
			return "", err
		}
		c := apimeta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionReady)
		if c == nil || c.ObservedGeneration != mq.Generation || !strings.Contains(c.Message, text) {
			return fmt.Sprintf("a message with %q", text), nil
		}
		return "", nil
	})
}

// withoutStall returns a step that fails as soon as the quorum is Stalled, as a release of Flux or Helm does.
func (s *suite) withoutStall(step func(context.Context) (string, error)) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		stop := every(250*time.Millisecond, func() {
			var mq v1alpha1.MetadataQuorum
			if err := s.Kube.Get(ctx, client.ObjectKey{Namespace: s.Namespace, Name: s.Name}, &mq); err != nil {
				return // the step may be restarting the API server
			}
			if c := apimeta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionStalled); c != nil {
				cancel(fmt.Errorf("%w: the quorum has stalled with %s: %s", scenario.ErrViolated, c.Reason, c.Message))
			}
		})

		result, err := step(ctx)
		stop()
		return result, cmp.Or(context.Cause(ctx), err)
	}
}
