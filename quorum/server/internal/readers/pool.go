package readers

import (
	"maps"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Member is a member that can serve readers.
type Member struct {
	ID                raft.NodeID
	Rack              string
	Voter             bool
	Readers, Capacity int
}

const (
	// reportDelay is the longest time until a redirected reader shows in its new member's count.
	reportDelay = 3 * time.Second
	// departedFor is how long Departed lists a member that has left the pool. It exceeds the 30 minutes
	// for which franz-go keeps a preferred read replica.
	departedFor = 35 * time.Minute
)

type pool struct {
	epoch    raft.Epoch
	leader   raft.NodeID
	members  []entry
	departed map[raft.NodeID]raft.Instant // when each member that still had readers left the pool
}

// entry is a member of the pool. Its field sent counts the readers that were redirected to the member
// since its reported count last changed, and that the count therefore does not include yet.
type entry struct {
	Member
	since  raft.Instant // when the member joined the pool
	sent   int
	sentAt raft.Instant // when the first of the readers counted in sent was redirected
}

func (e *entry) readers(now raft.Instant) int {
	if now > e.sentAt.Add(reportDelay) {
		return e.Readers
	}
	return e.Readers + e.sent
}

func (p *pool) index(id raft.NodeID) int {
	return slices.IndexFunc(p.members, func(e entry) bool { return e.ID == id })
}

func (p *pool) find(id raft.NodeID) (Member, bool) {
	if i := p.index(id); i >= 0 {
		return p.members[i].Member, true
	}
	return Member{ID: id}, false
}

func (p *pool) addSent(now raft.Instant, id raft.NodeID) {
	e := &p.members[p.index(id)]
	if e.sent == 0 || now > e.sentAt.Add(reportDelay) {
		e.sent, e.sentAt = 0, now
	}
	e.sent++
}

// SetPool replaces the pool. Call it with no members when the epoch changes, so that no reader is
// moved because of an outdated pool.
func (b *Balancer) SetPool(now raft.Instant, epoch raft.Epoch, leader raft.NodeID, members []Member) {
	b.mu.Lock()
	defer b.mu.Unlock()
	old := b.pool
	// Forget the old pool in a new epoch, because all clients then go back to the leader.
	if old.epoch != epoch || old.departed == nil {
		old = pool{departed: map[raft.NodeID]raft.Instant{}}
	}
	b.pool = pool{epoch: epoch, leader: leader, departed: old.departed}
	for _, m := range members {
		e := entry{since: now}
		if i := old.index(m.ID); i >= 0 {
			e = old.members[i]
		}
		if e.Readers != m.Readers {
			e.sent = 0
		}
		e.Member = m
		b.pool.members = append(b.pool.members, e)
		delete(b.pool.departed, m.ID)
	}
	for _, e := range old.members {
		if e.readers(now) > 0 && b.pool.index(e.ID) < 0 {
			b.pool.departed[e.ID] = now
		}
	}
}

// Departed returns the members that left the pool in this epoch while they had readers.
func (b *Balancer) Departed() []raft.NodeID {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Sorted(maps.Keys(b.pool.departed))
}
