package transport

import (
	"context"
	"maps"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// A leader change needs connections between voters that were not talking to each other before. Each
// takes a DNS lookup and two handshakes, during which no append can commit, so these connections are
// opened in advance.

// KeepSparesEvery is how often KeepSpares must be called. Each call checks that the spare connections still
// respond. One that has not responded for two such intervals is not used.
const KeepSparesEvery = 500 * time.Millisecond

// spare is an idle connection to a voter. It has carried only handshakes.
type spare struct {
	*checkedConn
	answered time.Time
}

// KeepSpares keeps one spare connection to each of the given members and closes all other spares. It
// tries a member's addresses in order. It does not block or report errors.
func (p *Peers) KeepSpares(ctx context.Context, members map[raft.NodeID][]raft.Destination) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.start()
	for id, s := range p.spares {
		if members[id] == nil {
			s.abandon()
			delete(p.spares, id)
		}
	}
	maps.DeleteFunc(p.roundTrips, func(id raft.NodeID, _ time.Duration) bool { return members[id] == nil })
	for id, addresses := range members {
		if p.preparing[id] || isClosed(p.closed) {
			continue
		}
		old := p.spares[id].checkedConn
		delete(p.spares, id)
		p.preparing[id] = true
		p.wg.Go(func() {
			checked := p.prepare(ctx, old, addresses)
			p.mu.Lock()
			defer p.mu.Unlock()
			delete(p.preparing, id)
			if checked != nil {
				p.spares[id] = spare{checkedConn: checked, answered: time.Now()}
				p.roundTrips[id] = checked.roundTrip
			}
		})
	}
}

// prepare returns the old connection if it still responds, otherwise a new one, or nil if dialing
// fails.
func (p *Peers) prepare(ctx context.Context, old *checkedConn, addresses []raft.Destination) *checkedConn {
	if old != nil {
		brief, cancel := context.WithTimeout(ctx, p.RequestTimeout)
		defer cancel()
		if old.generation == p.renewed.Load() && old.handshake(brief, p.Codec) == nil {
			return old
		}
		old.abandon()
	}
	for _, to := range addresses {
		if checked, err := p.dial(ctx, to); err == nil {
			return checked
		}
	}
	return nil
}

// roundTripTo returns the latest round trip to a member, including the time in queues. It is known only between two voters.
func (p *Peers) roundTripTo(id raft.NodeID) (roundTrip time.Duration, known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	roundTrip, known = p.roundTrips[id]
	return roundTrip, known
}

// takeSpare removes and returns the spare connection to a destination, or nil.
func (p *Peers) takeSpare(to raft.Destination) *checkedConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, ok := p.spares[to.ID]
	if !ok || s.to != to && s.net.RemoteAddr().String() != hostPort(to) {
		return nil
	}
	delete(p.spares, to.ID)
	if time.Since(s.answered) > 2*KeepSparesEvery || s.generation != p.renewed.Load() || s.socket.ended() {
		s.abandon()
		return nil
	}
	return s.checkedConn
}
