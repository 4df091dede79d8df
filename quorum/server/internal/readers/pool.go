package readers

import (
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
	WarmupEnd         raft.Instant // see Warmup; 0 for none
}

// reportDelay is the longest time until a redirected reader shows in its new member's count.
const reportDelay = 3 * time.Second

type pool struct {
	leader  raft.NodeID
	members []entry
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

// HasPool reports whether the balancer knows the members of the current epoch.
func (b *Balancer) HasPool() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.pool.members) > 0
}

// SetPool replaces the pool. Call it with no members when the epoch changes, so that no reader is
// moved because of an outdated pool.
func (b *Balancer) SetPool(now raft.Instant, leader raft.NodeID, members []Member) {
	b.mu.Lock()
	defer b.mu.Unlock()
	old := b.pool
	b.pool = pool{leader: leader}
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
	}
}
