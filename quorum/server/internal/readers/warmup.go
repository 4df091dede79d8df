package readers

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Warmup is how long after a member's restart its address may still lead clients to its previous
// Pod, which drops their packets. It covers a DNS cache of 30 s with the JVM's 30 s on top, and a
// kube-proxy that is slow to write its rules. See ADR 63.
const Warmup = time.Minute

// warmupPolicy says whether a member in its Warmup can be the target of a redirect.
type warmupPolicy uint8

const (
	skipWarmingUp warmupPolicy = iota
	allowWarmingUp
)

// warmsUp reports whether m has restarted too recently for this reader. A Table reads on while it
// connects, and every client depends on the leader's address anyway.
func (b *Balancer) warmsUp(now raft.Instant, m Member, f Fetch) bool {
	return now < m.WarmupEnd && !f.OfTable && m.ID != b.pool.leader
}
