package fetch

import (
	"math"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// stillReadingFor is how long after its last Fetch a connection counts as a reader. A response of MaxBytes takes about that long
// at the lowest rate that a Table accepts.
const stillReadingFor = time.Minute

// Positions remembers where the connected consumers are, so that an early snapshot can wait for them. It is safe for concurrent
// use, and its zero value is ready.
type Positions struct {
	mu     sync.Mutex
	byConn map[*transport.Conn]position
}

type position struct {
	offset int64
	at     raft.Instant
}

// Set records the offset of a Fetch that this member serves.
func (ps *Positions) Set(conn *transport.Conn, offset int64, now raft.Instant) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.byConn == nil {
		ps.byConn = map[*transport.Conn]position{}
	}
	ps.byConn[conn] = position{offset: offset, at: now}
}

// Forget removes a connection that has ended, or whose consumer was sent to another member.
func (ps *Positions) Forget(conn *transport.Conn) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	delete(ps.byConn, conn)
}

// Slowest returns the lowest offset of any reader, or math.MaxInt64 if there is none.
func (ps *Positions) Slowest(now raft.Instant) int64 {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	slowest := int64(math.MaxInt64)
	for _, p := range ps.byConn {
		if now <= p.at.Add(stillReadingFor) {
			slowest = min(slowest, p.offset)
		}
	}
	return slowest
}
