package quorumtest

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/controllers/resources"
	quorumclient "github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// KillLeader stops the quorum's leader without a shutdown, as SIGKILL would, and keeps it down until another voter leads. If the
// other voters are no majority, it restarts the leader at once. It returns when the quorum is ready again, and reads it into mq.
//
// Like AwaitReady, it must be called from the goroutine that runs the test.
func (c *Cluster) KillLeader(t testing.TB, mq *v1alpha1.MetadataQuorum) {
	t.Helper()
	c.await(t, mq, "is not ready", 2*time.Minute, func() bool { return c.settled(t, mq) })
	old := *mq.Status.Leader
	pod := types.NamespacedName{Namespace: mq.Namespace, Name: old.Pod}
	othersCanElect := mq.Status.Quorum.Size >= 3
	c.Node.HoldDown(pod, othersCanElect)
	if !c.Node.KillProcess(pod) {
		t.Fatalf("the leader %s is not running", old.Pod)
	}
	c.await(t, mq, "has no new leader", 2*time.Minute, func() bool { return mq.Status.Leader != nil && mq.Status.Leader.Epoch > old.Epoch })
	c.Node.HoldDown(pod, false)
	c.await(t, mq, "is not ready again", 2*time.Minute, func() bool { return c.settled(t, mq) })
}

// RollingUpdate has the operator replace every member's Pod as in an upgrade: one at a time, and the leader last, after a handoff.
// It sets spec.rollout.restartedAt for that. It returns when the quorum is ready again, and reads it into mq.
//
// The operator waits for spec.rollout.minReadySeconds after each member, so set that to 0 for a fast test. Like AwaitReady,
// RollingUpdate must be called from the goroutine that runs the test.
func (c *Cluster) RollingUpdate(t testing.TB, mq *v1alpha1.MetadataQuorum) {
	t.Helper()
	c.AwaitReady(t, mq)
	// Timestamps have whole seconds, so only the next second is after the creation of every Pod.
	at := time.Now().Truncate(time.Second).Add(time.Second)
	patch := fmt.Appendf(nil, `{"spec":{"rollout":{"restartedAt":%q}}}`, at.UTC().Format(time.RFC3339))
	must(t, c.Client.Patch(t.Context(), mq, client.RawPatch(types.MergePatchType, patch)))
	outdated := func(p corev1.Pod) bool { return p.CreationTimestamp.Time.Before(at) }
	c.await(t, mq, "has not finished its rolling update", 5*time.Minute, func() bool {
		return !slices.ContainsFunc(c.pods(t, mq), outdated) && c.settled(t, mq)
	})
}

// settled reports whether the quorum is ready, and every member confirms that it is ready under the leader that the status names.
// The status alone may predate a disruption.
func (c *Cluster) settled(t testing.TB, mq *v1alpha1.MetadataQuorum) bool {
	t.Helper()
	pods := c.pods(t, mq)
	if !ready(mq) || mq.Status.Leader == nil || len(pods) != len(mq.Status.Members) {
		return false
	}
	var addresses []string
	for _, p := range pods {
		if p.Status.PodIP == "" {
			return false
		}
		addresses = append(addresses, net.JoinHostPort(p.Status.PodIP, strconv.Itoa(resources.HealthPort)))
	}
	members := (&quorumclient.Client{Dial: c.Dial}).Look(t.Context(), addresses)
	return !slices.ContainsFunc(members, func(m *status.Member) bool { return m == nil || !m.Ready || m.Epoch != mq.Status.Leader.Epoch })
}

// pods returns the Pods of the quorum's members.
func (c *Cluster) pods(t testing.TB, mq *v1alpha1.MetadataQuorum) []corev1.Pod {
	t.Helper()
	var list corev1.PodList
	must(t, c.Client.List(t.Context(), &list, client.InNamespace(mq.Namespace),
		client.MatchingLabels{v1alpha1.LabelQuorum: mq.Name}, client.HasLabels{v1alpha1.LabelPool}))
	return slices.DeleteFunc(list.Items, func(p corev1.Pod) bool { return p.Labels[v1alpha1.LabelFormat] != "" })
}
