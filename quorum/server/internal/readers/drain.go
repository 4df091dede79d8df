package readers

import (
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// SetDraining says whether this member is stopping and still current. It then serves a Table that
// connects to its next member, although it has left the pool.
func (b *Balancer) SetDraining(draining bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.draining = draining
}

// TablesWithoutNext counts the Tables that would have to wait for a connection if this member
// exited now. A Table that has moved closes its connection or makes it a standby: see Forget.
func (b *Balancer) TablesWithoutNext(now raft.Instant) (n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	poolUnknown := len(b.pool.members) == 0
	for _, r := range b.conns {
		// A Table that was just redirected comes back to read on.
		isHere := r.served || (r.redirected && now < r.lastFetch.Add(checkEvery))
		sentToStandby := r.redirected && r.to == r.standby
		hasNext := r.standby != raft.None && (poolUnknown || sentToStandby || b.standbyHasRoom(now, r))
		if r.readsOn && isHere && !hasNext {
			n++
		}
	}
	return n
}

// OthersHaveRoom reports whether a member that is not stopping can take Tables. It assumes so in
// the seconds after an election, while there is no pool.
func (b *Balancer) OthersHaveRoom() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.pool.members) == 0 || slices.ContainsFunc(b.pool.members, func(m entry) bool {
		return m.ID != b.self && m.Readers < m.Capacity && b.rank(m.Member, Fetch{OfTable: true}) != never
	})
}
