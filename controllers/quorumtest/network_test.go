package quorumtest_test

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/client"
)

func TestDialResolvesShortNames(t *testing.T) {
	t.Parallel()
	cluster := sharedCluster(t)
	mq := oneVoter("short")
	must(t, cluster.Client.Create(t.Context(), mq))
	t.Cleanup(func() { cluster.DeleteWithData(t, mq) })
	cluster.AwaitReady(t, mq)

	for host, want := range map[string]bool{
		"short-bootstrap":                            true,
		"short-bootstrap.default":                    true,
		"short-bootstrap.default.svc.cluster.local.": true,
		"short-0.short-peers":                        true,
		"short-0.short-peers.default":                true,
		"short-1.short-peers":                        false,
		"short-bootstrap.other":                      false,
		"kubernetes":                                 false,
	} {
		conn, err := cluster.Dial(t.Context(), "tcp", host+":9092")
		if err == nil {
			conn.Close()
		}
		if (err == nil) != want {
			t.Errorf("%s: %v; want a connection: %t", host, err, want)
		}
	}
}

func TestAClientConnectsWithTLSAndThroughALoadBalancer(t *testing.T) {
	t.Parallel()
	cluster := sharedCluster(t)
	mq := create(t, parse(t, `spec: {security: {mode: TLS}, external: {type: LoadBalancer, port: 443}}`))

	c := cluster.Connect(t, mq)
	put(t, c)
	put(t, &client.Client{Dial: cluster.Dial, Security: c.Security, Bootstrap: []string{mq.Status.External.Bootstrap}})
}

func TestConnectReachesAQuorumWithoutTLS(t *testing.T) {
	t.Parallel()
	put(t, sharedCluster(t).Connect(t, create(t, parse(t, `spec: {security: {mode: Plain}}`))))
}

// A listener on :8080 would disturb other tests on this machine, so this one takes the ports only on
// the addresses of the next Pods. It must not run in parallel.
func TestAQuorumRunsWhileAnotherProgramHasItsPorts(t *testing.T) {
	need.Long(t)
	cluster := sharedCluster(t)
	addressOfFirstPod := func(namespace string) netip.Addr {
		var pod corev1.Pod
		must(t, cluster.Client.Get(t.Context(), types.NamespacedName{Namespace: namespace, Name: "orders-0"}, &pod))
		return netip.MustParseAddr(pod.Status.PodIP)
	}
	earlier := create(t, oneVoter("orders"))
	cluster.AwaitReady(t, earlier)
	last := addressOfFirstPod(earlier.Namespace)
	for range 20 {
		last = last.Next()
		for _, port := range []uint16{8080, 9091, 9092, 9093} {
			other, err := net.Listen("tcp", netip.AddrPortFrom(last, port).String())
			must(t, err)
			t.Cleanup(func() { other.Close() })
		}
	}

	mq := create(t, parse(t, `spec: {voters: {replicas: 3}}`))
	cluster.KillLeader(t, mq)
	put(t, cluster.Connect(t, mq))
	if address := addressOfFirstPod(mq.Namespace); last.Less(address) {
		t.Errorf("the Pod has the address %s, whose ports were free", address)
	}
	if _, err := cluster.Dial(t.Context(), "tcp", last.String()+":9092"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a connection to an address without a Pod: %v; it must not reach the other program", err)
	}
}

func put(t *testing.T, c *client.Client) {
	t.Helper()
	table, err := c.OpenTable(t.Context(), nil, client.TableOptions{})
	must(t, err)
	defer table.Close()
	_, err = table.Put(t.Context(), "key", []byte("value"))
	must(t, err)
}
