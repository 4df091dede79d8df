package transport

import (
	"errors"
	"net"
	"slices"
	"time"
)

// A connection that has not authenticated computes only during its turn, and a listener gives one turn at a time. A turn is
// one step of a TLS handshake, or the start of a request. It ends before the connection waits for the network, so slow
// and silent clients delay no others.

// loginTurns is more turns than a TLS handshake and a SASL login need together. A connection that needs more is not logging
// in, and loses its priority.
const loginTurns = 16

var errHungUp = errors.New("the client hung up while it waited for its turn")

// takeTurn waits until the connection may compute. Unless it returns an error, the caller must call endTurn.
func (p *Pending) takeTurn() error {
	if p == nil {
		return nil
	}
	select {
	case <-p.enqueue():
	case <-p.ended:
	}
	if !p.of.duty.wait(p.ended) || isClosed(p.ended) {
		p.leaveQueue(false)
		return net.ErrClosed
	}
	if hasHungUp(p.conn) {
		p.leaveQueue(false)
		return errHungUp
	}
	p.turnBegan = time.Now()
	return nil
}

// endTurn lets the next connection compute.
func (p *Pending) endTurn() {
	if p == nil {
		return
	}
	now := time.Now()
	p.of.duty.charge(now, now.Sub(p.turnBegan))
	p.leaveQueue(true)
}

// enqueue returns a channel that is closed when the connection's turn has come.
func (p *Pending) enqueue() <-chan struct{} {
	s := p.of
	s.mu.Lock()
	defer s.mu.Unlock()
	p.turn = make(chan struct{})
	s.queue = append(s.queue, p)
	s.grantTurn()
	return p.turn
}

// leaveQueue gives up the connection's turn, or its place in the queue. The argument used says whether it has computed.
func (p *Pending) leaveQueue(used bool) {
	s := p.of
	s.mu.Lock()
	defer s.mu.Unlock()
	p.turn = nil
	if s.current == p {
		s.current = nil
	} else {
		s.queue = without(s.queue, p)
	}
	if used {
		if !p.isLoggingIn() {
			s.started++
		}
		p.turns++
		if p.isLoggingIn() && !isClosed(p.ended) {
			s.open = append(without(s.open, p), p)
		}
	}
	s.grantTurn()
	s.signalChange()
}

// markStandby lets all other connections go first.
func (p *Pending) markStandby() {
	if p == nil {
		return
	}
	if p.onStandby != nil {
		p.onStandby()
	}
	p.of.mu.Lock()
	defer p.of.mu.Unlock()
	p.standby = true
}

func (p *Pending) isStandby() bool { return p.standby }

// isLoggingIn reports whether the listener has begun to work for the connection, and should finish that work first.
func (p *Pending) isLoggingIn() bool { return p.turns > 0 && p.turns < loginTurns }

// isQueued reports whether the connection's login waits for the listener, and not for the client.
func (p *Pending) isQueued() bool { return p.turn != nil && p.turns < loginTurns }

// grantTurn starts the next turn, unless one is running. Call with mu held.
func (s *Unauthenticated) grantTurn() {
	if s.current != nil || len(s.queue) == 0 {
		return
	}
	s.current = s.nextInQueue()
	s.queue = without(s.queue, s.current)
	close(s.current.turn)
}

// nextInQueue prefers a login that has begun, so that no work is lost. Otherwise it picks the newest connection,
// and now and then the oldest.
//
// In a long queue, the oldest clients are about to time out, so serving only those could complete no handshake at all.
// The newest still have their whole timeout. But serving only those could keep a patient client waiting forever. The newest
// is taken from the addresses with the fewest connections, so that one address cannot delay the others.
//
// Standbys get a turn only while no other connection waits for one.
func (s *Unauthenticated) nextInQueue() *Pending {
	queue := slices.DeleteFunc(slices.Clone(s.queue), (*Pending).isStandby)
	if len(queue) == 0 {
		queue = s.queue
	}
	if i := slices.IndexFunc(queue, (*Pending).isLoggingIn); i >= 0 {
		return queue[i]
	}
	next := queue[0]
	const oldestEvery = 4
	if s.started%oldestEvery != 0 {
		for _, p := range queue {
			if p.from.open <= next.from.open {
				next = p
			}
		}
	}
	return next
}

func without(all []*Pending, p *Pending) []*Pending {
	if i := slices.Index(all, p); i >= 0 {
		return slices.Delete(all, i, i+1)
	}
	return all
}
