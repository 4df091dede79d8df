package transport

import (
	"context"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// A change of leader needs connections that nobody needed before. Each costs a name's lookup and two handshakes, one after the other,
// while no append can commit. So they are made ahead.

// StandbyEvery is how often StandBy is to be called. A connection that has not answered for twice as long is not used.
const StandbyEvery = 500 * time.Millisecond

// standby is a connection that has carried only handshakes.
type standby struct {
	*link
	answered time.Time
}

// StandBy keeps one more connection ready to each of these members, and to no others. A member's addresses are tried in their order.
// It does not block, and reports nothing.
func (p *Peers) StandBy(ctx context.Context, members map[raft.NodeID][]raft.Destination) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.start()
	for id, s := range p.standbys {
		if members[id] == nil {
			s.abandon()
			delete(p.standbys, id)
		}
	}
	for id, addresses := range members {
		if p.preparing[id] || isClosed(p.closed) {
			continue
		}
		old := p.standbys[id].link
		delete(p.standbys, id)
		p.preparing[id] = true
		p.wg.Go(func() {
			l := p.prepare(ctx, old, addresses)
			p.mu.Lock()
			defer p.mu.Unlock()
			delete(p.preparing, id)
			if l != nil {
				p.standbys[id] = standby{l, time.Now()}
			}
		})
	}
}

// prepare returns the old connection if it still answers, else a new one, else nil.
func (p *Peers) prepare(ctx context.Context, old *link, addresses []raft.Destination) *link {
	if old != nil {
		brief, cancel := context.WithTimeout(ctx, p.RequestTimeout)
		defer cancel()
		if old.generation == p.renewed.Load() && old.handshake(brief, p.Codec) == nil {
			return old
		}
		old.abandon()
	}
	for _, to := range addresses {
		if l, err := p.dial(ctx, to); err == nil {
			return l
		}
	}
	return nil
}

// takeStandby returns the connection that stands by for a destination, or nil.
func (p *Peers) takeStandby(to raft.Destination) *link {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, ok := p.standbys[to.ID]
	if !ok || s.to != to && s.net.RemoteAddr().String() != hostPort(to) {
		return nil
	}
	delete(p.standbys, to.ID)
	if time.Since(s.answered) > 2*StandbyEvery || s.generation != p.renewed.Load() || s.socket.ended() {
		s.abandon()
		return nil
	}
	return s.link
}
