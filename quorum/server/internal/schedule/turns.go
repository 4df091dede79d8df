package schedule

import (
	"slices"
	"sort"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// queue holds the responses of one lane that wait for a turn. It is a fair queue: they go in the order in which they would
// finish if they shared the link equally. So a short response passes long ones, and none waits forever.
type queue struct {
	waiting []*waiter // by place
	served  int64     // the bytes that each receiver would have got so far, had it been waiting all the time
}

type waiter struct {
	place    int64
	size     int
	consumer bool           // its bytes count for the CPU budget
	granted  chan *transfer // capacity 1, so that grant does not block
}

// enqueue adds a waiter. A receiver whose previous request has timed out keeps its place.
func (q *queue) enqueue(w *waiter, conn *transport.Conn) {
	w.place = q.served + int64(w.size)
	// The connection stores the place together with its lane.
	in := int64(laneOf(w.size))
	if earlier := conn.Place.Load(); earlier%int64(lanes) == in {
		w.place = min(w.place, earlier/int64(lanes))
	}
	conn.Place.Store(w.place*int64(lanes) + in)
	i := sort.Search(len(q.waiting), func(i int) bool { return q.waiting[i].place > w.place })
	q.waiting = slices.Insert(q.waiting, i, w)
}

// remove reports whether the waiter was still in the queue.
func (q *queue) remove(w *waiter) bool {
	i := slices.Index(q.waiting, w)
	if i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	}
	return i >= 0
}

func laneOf(size int) lane {
	if size <= MediumBytes {
		return mediumLane
	}
	return largeLane
}

// tryTurn returns a transfer if the link has room and no response is waiting, or else nil.
func (s *Scheduler) tryTurn(size int, consumer bool) *transfer {
	s.mu.Lock()
	defer s.mu.Unlock()
	in, w := laneOf(size), waiter{size: size, consumer: consumer}
	if len(s.queues[in].waiting) > 0 || !s.link.hasRoom(in) || !s.affords(&w) {
		return nil
	}
	return s.admit(in, &w)
}

// awaitTurn waits for a transfer.
func (s *Scheduler) awaitTurn(conn *transport.Conn, size int, consumer bool, deadline raft.Instant) (t *transfer, err error) {
	q, w := &s.queues[laneOf(size)], &waiter{size: size, consumer: consumer, granted: make(chan *transfer, 1)}
	s.mu.Lock()
	q.enqueue(w, conn)
	s.grant()
	s.mu.Unlock()
	select {
	case t = <-w.granted:
		return t, nil
	case <-s.at(deadline):
		err = ErrBusy
	case <-s.done:
		err = ErrStopped
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if q.remove(w) {
		return nil, err
	}
	return <-w.granted, nil
}

// grant gives turns to as many waiters as possible, and lets paused transfers go on. The caller holds mu.
func (s *Scheduler) grant() {
	for _, in := range []lane{mediumLane, largeLane} {
		q := &s.queues[in]
		for len(q.waiting) > 0 && s.link.hasRoom(in) {
			i := slices.IndexFunc(q.waiting, s.affords)
			if i < 0 {
				s.grantAt(s.cpu.resumesAt())
				break
			}
			w := q.waiting[i]
			q.served += int64(w.size/len(q.waiting)) + 1
			q.waiting = slices.Delete(q.waiting, i, i+1)
			w.granted <- s.admit(in, w)
		}
	}
	if s.relieved != nil && !s.link.votersFillIt() {
		close(s.relieved)
		s.relieved = nil
	}
}

// grantAt calls grant at an instant. The caller holds mu.
func (s *Scheduler) grantAt(at raft.Instant) {
	if s.resuming {
		return
	}
	s.resuming = true
	time.AfterFunc(max(time.Duration(at-s.now()), time.Millisecond), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.resuming = false
		s.grant()
	})
}

// affords reports whether the CPU budget allows a response now. The caller holds mu.
func (s *Scheduler) affords(w *waiter) bool {
	if !w.consumer {
		return true
	}
	now := s.now()
	return now >= s.cpu.resumesAt() || s.sendingCost(now, w.size) == 0
}

// admit reserves the link and the CPU time for a response. The caller holds mu.
func (s *Scheduler) admit(in lane, w *waiter) *transfer {
	now := s.now()
	if w.consumer {
		s.cpu.charge(now, now, s.sendingCost(now, w.size))
	}
	if !s.measuring {
		s.measuring, s.link.measuredAt = true, now
		time.AfterFunc(measureEvery, s.measure)
	}
	return s.link.add(in, w.size)
}

// measure runs periodically while there are transfers.
func (s *Scheduler) measure() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.link.measure(s.now())
	s.grant()
	s.measuring = !s.link.isIdle()
	if s.measuring {
		time.AfterFunc(measureEvery, s.measure)
	}
}

// ToVoter registers a response to a voter, which is sent at once. The caller passes the result to the connection.
func (s *Scheduler) ToVoter(conn *transport.Conn, size int) transport.Pacing {
	if size <= MediumBytes {
		return transport.Pacing{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.admit(voterLane, &waiter{size: size})
	s.link.begin(s.now(), t, size, conn.Delivered)
	return transport.Pacing{Done: func() { s.end(t) }}
}

// begin starts a transfer whose response has been read.
func (s *Scheduler) begin(t *transfer, conn *transport.Conn, size int) transport.Pacing {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.link.begin(s.now(), t, size, conn.Delivered)
	p := transport.Pacing{Done: func() { s.end(t) }}
	if t.lane == largeLane {
		p.Yield = func() float64 { return s.yield(t) }
	}
	return p
}

// yieldFor is how long after its beginning a transfer may pause for the voters. With the longest wait for the turn, that leaves a
// second of the shortest timeout of a released receiver.
const yieldFor = 500 * time.Millisecond

// yield pauses a transfer while the voters fill the link. It returns the rate that transport.Pacing asks for.
func (s *Scheduler) yield(t *transfer) (linkRate float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	until := t.began.Add(yieldFor)
	if !s.link.votersFillIt() || s.now() >= until {
		return s.link.pacingRate()
	}
	if s.relieved == nil {
		s.relieved = make(chan struct{})
	}
	relieved := s.relieved
	t.yielding, t.yielded = true, true
	s.mu.Unlock()
	select {
	case <-relieved:
	case <-s.at(until):
	case <-s.done:
	}
	s.mu.Lock()
	t.yielding = false
	return s.link.pacingRate()
}

func (s *Scheduler) end(t *transfer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.link.remove(t)
	s.grant()
}
