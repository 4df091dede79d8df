package session

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/dial"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
)

const (
	ConnectTimeout   = connectTimeout
	ClusterGoneAfter = clusterGoneAfter
)

// ForTest returns a Requester with a session of its own, on the test's network and without TLS.
func ForTest(t *testing.T, bootstrap ...string) *Requester {
	settings := dial.Settings{Dial: memnet.For(t).Dial, Timeout: 3 * time.Second, Security: func() *dial.Security { return nil }}
	q := NewRequester(settings, bootstrap, nil)
	t.Cleanup(q.Close)
	return q
}

// FollowCluster makes the session accept a cluster, as if that had responded at an address.
func (q *Requester) FollowCluster(id, address string) {
	q.session.mu.Lock()
	defer q.session.mu.Unlock()
	q.session.adopt(Topology{Cluster: id, Epoch: 1, Leader: address})
}
