//go:build e2e

package pods

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	apimeta "k8s.io/apimachinery/pkg/api/meta"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

// TestLeaderless repairs two quorums whose voters run but cannot reach each other, with default settings and only a change
// of the spec. They share the minute for which the operator waits.
func TestLeaderless(t *testing.T) {
	onPods(t, func(s *suite) {
		withoutDNS := &suite{Run: s.InNamespace(s.Namespace), t: t}
		defer withoutDNS.Close()
		s.Name, withoutDNS.Name = "orders", "without-dns"
		s.step("install the operator", s.Install)
		s.step("a new quorum cannot resolve its members", withoutDNS.createWithoutDNS)
		s.step("another quorum forms", func(ctx context.Context) (string, error) { return s.formWith(ctx, "{}") })
		s.step("a policy separates its members, and both specs are corrected", func(ctx context.Context) (string, error) {
			return s.repairSeparated(ctx, withoutDNS)
		})
		s.step("the first quorum becomes ready", func(ctx context.Context) (string, error) {
			if _, err := withoutDNS.Settled(ctx, 2*time.Minute); err != nil {
				return "", err
			}
			return "it is Ready, and accepts a write", withoutDNS.put(ctx, "key", "value")
		})
		s.step("read everything back", s.ReadBack)
	})
}

// TestPolicyWithItsLabel applies a policy together with the label that it requires, with default settings. The canary has the label
// before the voters lose their leader, and the quorum must come back without another change.
func TestPolicyWithItsLabel(t *testing.T) {
	onPods(t, func(s *suite) {
		s.Name = "orders"
		s.step("install the operator", s.Install)
		s.step("a quorum forms", func(ctx context.Context) (string, error) { return s.formWith(ctx, "{observers: {replicas: 1}}") })
		s.step("the canary gets the label, and the policy separates the voters", s.separateAfterCanary)
		s.step("read everything back", s.ReadBack)
	})
}

// create applies a quorum with a spec in YAML's flow style.
func (s *suite) create(ctx context.Context, spec string) error {
	const manifest = "---\n{apiVersion: kraft-operator.io/v1alpha1, kind: MetadataQuorum, metadata: {name: %s, namespace: %s}, spec: %s}"
	return s.apply(ctx, fmt.Sprintf(manifest, s.Name, s.Namespace, spec))
}

// formWith creates a quorum, waits for it, and starts the client.
func (s *suite) formWith(ctx context.Context, spec string) (string, error) {
	if err := s.create(ctx, spec); err != nil {
		return "", err
	}
	if _, err := s.Settled(ctx, 3*time.Minute); err != nil {
		return "", err
	}
	return s.startClient(ctx)
}

func (s *suite) startClient(ctx context.Context) (string, error) {
	connection, err := s.Login(ctx)
	if err != nil {
		return "", err
	}
	if err := s.StartLoad(ctx, connection); err != nil {
		return "", err
	}
	return "a client appends from now on", s.Appending(ctx)
}

// createWithoutDNS gives the Pods the cluster's name server, but not its search domains.
func (s *suite) createWithoutDNS(ctx context.Context) (string, error) {
	if err := s.create(ctx, fmt.Sprintf("{podTemplate: {spec: {dnsPolicy: None, dnsConfig: {nameservers: [%s]}}}}", s.DNS)); err != nil {
		return "", err
	}
	return "its voters run, and know no leader", s.awaitMessage(ctx, "no voter knows a leader")
}

// admittedLabel is the label of the Pods that the policy lets through.
const admittedLabel = "network"

// repairSeparated separates the members until their Pods have a label, and adds that label to the spec. Meanwhile it removes
// the DNS settings of the other quorum.
func (s *suite) repairSeparated(ctx context.Context, withoutDNS *suite) (string, error) {
	defer s.endSeparation(ctx)
	s.Printf("   drop the packets on port 9093 of Pods without the label %s", admittedLabel)
	if err := s.separateUnlabelled(ctx); err != nil {
		return "", err
	}
	if err := s.awaitMessage(ctx, "no voter knows a leader"); err != nil {
		return "", err
	}
	if mq, err := withoutDNS.Quorum(ctx); err != nil {
		return "", err
	} else if mq.Status.Leader != nil {
		return "", fmt.Errorf("%s has a leader, although its members should not resolve each other", mq.Name)
	}
	if err := withoutDNS.Patch(ctx, `{"spec":{"podTemplate":null}}`); err != nil {
		return "", err
	}
	if err := s.addLabel(ctx); err != nil {
		return "", err
	}
	return s.awaitRepair(ctx)
}

// separateAfterCanary adds the label, and enforces the policy as soon as the operator has seen the canary's new Pod under a leader.
func (s *suite) separateAfterCanary(ctx context.Context) (string, error) {
	if err := s.addLabel(ctx); err != nil {
		return "", err
	}
	err := s.Wait(ctx, 2*time.Minute, func(ctx context.Context) (string, error) {
		mq, err := s.Quorum(ctx)
		if err == nil && len(mq.Status.Rollout.Leaderless.TriedRevisions) < 2 {
			return "a canary with the label", nil
		}
		return "", err
	})
	if err != nil {
		return "", err
	}
	defer s.endSeparation(ctx)
	if err := s.separateUnlabelled(ctx); err != nil {
		return "", err
	}
	if err := s.awaitMessage(ctx, "restarts outdated voters without a leader"); err != nil {
		return "", err
	}
	return s.awaitRepair(ctx)
}

func (s *suite) addLabel(ctx context.Context) error {
	return s.Patch(ctx, fmt.Sprintf(`{"spec":{"podTemplate":{"metadata":{"labels":{%q:"quorum"}}}}}`, admittedLabel))
}

func (s *suite) endSeparation(ctx context.Context) {
	if _, err := s.Show(exec.CommandContext(context.WithoutCancel(ctx), "nft", "delete table ip separation")); err != nil {
		s.Printf("     nft: %v", err)
	}
}

// awaitRepair keeps enforcing the policy until the quorum is Ready. It must not stall meanwhile.
func (s *suite) awaitRepair(ctx context.Context) (string, error) {
	began := time.Now()
	err := s.Wait(ctx, 4*time.Minute, func(ctx context.Context) (string, error) {
		if err := s.separateUnlabelled(ctx); err != nil {
			return "", err
		}
		mq, err := s.Quorum(ctx)
		if err != nil {
			return "", err
		}
		if c := apimeta.FindStatusCondition(mq.Status.Conditions, v1alpha1.ConditionStalled); c != nil {
			return "", fmt.Errorf("%w: the repair has stalled: %s", scenario.ErrViolated, c.Message)
		}
		if mq.Status.ObservedGeneration != mq.Generation || !apimeta.IsStatusConditionTrue(mq.Status.Conditions, v1alpha1.ConditionReady) {
			return "Ready=True: " + scenario.Describe(mq), nil
		}
		return "", nil
	})
	if err != nil {
		return "", err
	}
	return "Ready after " + scenario.Seconds(time.Since(began)), s.Appending(ctx)
}

// separateUnlabelled does what a network plugin does for a NetworkPolicy, for the Pods that exist now. It also cuts their
// open connections.
func (s *suite) separateUnlabelled(ctx context.Context) error {
	pods, err := s.Members(ctx)
	if err != nil {
		return err
	}
	var rules strings.Builder
	for _, p := range pods {
		if _, admitted := p.Labels[admittedLabel]; admitted || p.Status.PodIP == "" {
			continue
		}
		for _, address := range []string{"saddr", "daddr"} {
			fmt.Fprintf(&rules, "ip %[1]s %[2]s tcp sport 9093 drop; ip %[1]s %[2]s tcp dport 9093 drop; ", address, p.Status.PodIP)
		}
	}
	// One command is one transaction, so no packet passes between the old rules and the new ones.
	command := fmt.Sprintf(`add table ip separation; flush table ip separation; table ip separation {
		chain bridged { type filter hook prerouting priority raw; %s}
	}`, rules.String())
	if out, err := exec.CommandContext(ctx, "nft", command).CombinedOutput(); err != nil {
		return fmt.Errorf("nft: %w: %s", err, out)
	}
	return nil
}
