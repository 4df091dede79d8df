package server

import (
	"errors"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Host is the world around a member: its clock, its network, and whoever works beside the loop. The process has the
// machine's (process.go). Who brings another one, with Open, runs a member without a socket, a goroutine or a real clock.
//
// No method blocks, but Post while the loop is busy. None calls back before it has returned, but Post: it may run the loop.
type Host interface {
	// Now is the time on the replica's clock.
	Now() raft.Instant
	// Post lets the loop run f, after all that was posted before. It fails once the loop has ended.
	Post(f func(*Loop)) error
	// Queued is how many events wait for the loop.
	Queued() int
	// Go runs f on a goroutine of its own, or at any later time.
	Go(f func())
	// Flush runs f beside the loop, and reports the outcome with Loop.Flushed. At most one flush is outstanding.
	Flush(f *replica.Flush)
	// Send sends a request of the core to another member. What becomes of it is reported with Loop.Replied, and the end of
	// a connection with Loop.Lost. Tag is for Fetch requests, else nil.
	Send(s raft.Send, tag *wire.FetchTag)
	// Call sends a request frame to the CLIENT listener of another member, as a client would, and calls done, on any
	// goroutine, with the response frame (without its length prefix) or an error. Whoever else answers there is an error.
	Call(to raft.Peer, frame []byte, done func(response []byte, err error))
}

// Inbound is the way back to who sent a request. Exactly one of its methods is called, once, on any goroutine.
type Inbound interface {
	Reply(frame [][]byte)
	ReplyWith(frame [][]byte, section transport.Section)
	Drop() // the request has no answer
	Close(why error)
}

// errEnded is what the loop's end means to a request that came too late: its connection is closed.
var errEnded = errors.New("the member has ended")

// Open opens the directory of a member that the caller drives through the Loop, which says how. Options that only a process
// needs (Listen, Dial, Kill, OnListen) are not used.
func Open(o Options, host Host) (*Loop, error) {
	s := newServer(o, host)
	s.advertised = s.cfg.Advertised
	if e, ok := raft.Find(s.cfg.Listeners, s.cfg.ControllerListener); ok {
		s.port = e.Port
	}
	return s.open(func(time.Duration) {})
}
