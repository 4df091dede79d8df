package transport

import (
	"context"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// A leader change needs connections between voters that were not talking to each other before. Each
// takes a DNS lookup and two handshakes, during which no append can commit, so these connections are
// opened in advance.

// StandbyEvery is how often StandBy must be called. Each call checks that the spare connections still
// respond. One that has not responded for two such intervals is not used.
const StandbyEvery = 500 * time.Millisecond

// standby is a spare connection to a voter. It has carried only handshakes.
type standby struct {
	*link
	answered time.Time
}

// StandBy keeps one spare connection to each of the given members and closes all other spares. It
// tries a member's addresses in order. It does not block or report errors.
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

// prepare returns the old connection if it still responds, otherwise a new one, or nil if dialing
// fails.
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

// takeStandby removes and returns the spare connection to a destination, or nil.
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
