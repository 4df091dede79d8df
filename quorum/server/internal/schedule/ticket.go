package schedule

import (
	"fmt"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

const (
	// SmallBytes is the size up to which a response needs no turn. The kernel sends about as much without an acknowledgement.
	SmallBytes = 16 << 10
	// MediumBytes is the size up to which a response never waits for a larger one to another reader.
	MediumBytes = 64 << 10
)

// Ticket is one request's claim on the network. It belongs to one goroutine at a time, which must end it with Send or Release.
type Ticket struct {
	of       *Scheduler
	conn     *transport.Conn
	receiver receiver
	turn     *transfer // nil without a turn
}

// ForConsumer returns a Ticket for a Table or a Kafka consumer.
func (s *Scheduler) ForConsumer(conn *transport.Conn) Ticket {
	return Ticket{of: s, conn: conn, receiver: receiver{class: consumers, kept: &conn.Position}}
}

// ForReconnectingConsumer is ForConsumer for a client that opens a new connection whenever its Fetch from that offset gets no turn.
func (s *Scheduler) ForReconnectingConsumer(conn *transport.Conn, offset int64) Ticket {
	return Ticket{of: s, conn: conn, receiver: receiver{class: consumers, offset: offset}}
}

// ForObserver returns a Ticket for an observer or the backup. These must keep up with any rate of appends, so the CPU budget does
// not apply to them.
func (s *Scheduler) ForObserver(conn *transport.Conn) Ticket {
	return Ticket{of: s, conn: conn, receiver: receiver{class: replicas, kept: &conn.Position}}
}

// TryTurn reports whether a response of that size may be sent now. It takes a turn if it needs one and one is free.
func (t *Ticket) TryTurn(size int) bool {
	if t.covers(size) {
		return true
	}
	t.Release()
	t.turn = t.of.tryTurn(t.receiver, size)
	return t.turn != nil
}

// AwaitTurn blocks until a response of that size may be sent. Call it after TryTurn has failed. At the deadline it returns
// ErrBusy, and the receiver keeps its place for its next request.
func (t *Ticket) AwaitTurn(size int, deadline raft.Instant) (err error) {
	t.turn, err = t.of.awaitTurn(t.receiver, size, deadline)
	return err
}

func (t *Ticket) covers(size int) bool {
	return size <= SmallBytes || (t.turn != nil && t.turn.lane >= laneOf(size))
}

// Read runs the read of a response whose estimated size TryTurn or AwaitTurn has accepted.
func (t *Ticket) Read(size int, read func(replica.Reader) error) error {
	t.mustCover(size)
	return t.of.read(size, read)
}

// Send ends the ticket with a response whose size TryTurn or AwaitTurn has accepted. The caller passes the result to the connection.
func (t *Ticket) Send(size int) transport.Pacing {
	t.mustCover(size)
	if size <= SmallBytes {
		t.Release()
		return transport.Pacing{}
	}
	turn := t.turn
	t.turn = nil
	return t.of.begin(turn, t.conn, size)
}

// Release gives up the ticket's turn, if it has one.
func (t *Ticket) Release() {
	if t.turn != nil {
		t.of.end(t.turn)
		t.turn = nil
	}
}

func (t *Ticket) mustCover(size int) {
	if !t.covers(size) {
		panic(fmt.Sprintf("schedule: a response of %d bytes has no turn", size))
	}
}
