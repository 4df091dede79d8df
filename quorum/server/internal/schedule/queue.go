package schedule

import (
	"slices"
	"sort"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// class is a kind of receiver. The classes get equal shares of the bytes, so that neither can starve the other.
type class int

const (
	replicas  class = iota // observers, a joining voter and the backup
	consumers              // Tables and Kafka clients
	classes
)

// queues holds the responses of one lane that wait for a turn.
type queues struct {
	of [classes]queue
	// lead is how many more bytes the replicas have got than the consumers.
	lead int64
}

func (qs *queues) isEmpty() bool {
	return len(qs.of[replicas].waiting) == 0 && len(qs.of[consumers].waiting) == 0
}

// next returns the eligible waiter that is due, or nil.
func (qs *queues) next(eligible func(*waiter) bool) *waiter {
	order := [classes]class{replicas, consumers}
	if qs.lead > 0 {
		order = [classes]class{consumers, replicas}
	}
	for _, c := range order {
		if i := slices.IndexFunc(qs.of[c].waiting, eligible); i >= 0 {
			return qs.of[c].waiting[i]
		}
	}
	return nil
}

// serve removes a waiter that gets its turn. A class owes nothing for bytes that the other one did not wait for. It never owes more
// than this response, because the other one may be waiting only for CPU time.
func (qs *queues) serve(w *waiter) {
	q, size := &qs.of[w.class], int64(w.size)
	q.virtualTime += size/int64(len(q.waiting)) + 1
	q.remove(w)
	if w.class == replicas {
		qs.lead = min(qs.lead+size, qs.of[consumers].mostOwed(size))
	} else {
		qs.lead = max(qs.lead-size, -qs.of[replicas].mostOwed(size))
	}
}

// mostOwed returns the most that the other class can owe to this one after a response of that size.
func (q *queue) mostOwed(size int64) int64 {
	if len(q.waiting) == 0 {
		return 0
	}
	return size
}

// queue holds the waiters of one class. It is a fair queue: they go in the order in which they would finish if they shared the
// link equally. So a short response passes long ones, and none waits forever.
type queue struct {
	waiting     []*waiter // by virtualFinish
	virtualTime int64     // the bytes that each receiver would have got so far, had it been waiting all the time
	vacated     []vacancy // oldest first
}

type waiter struct {
	receiver
	size          int
	virtualFinish int64          // the queue's virtualTime at which the response would be complete
	granted       chan *transfer // capacity 1, so that grant does not block
}

// receiver is what the queue knows of a request's sender. A request that gets no turn in time is repeated, and must keep its place.
type receiver struct {
	class class
	// kept is the connection's memory of its place. It is nil if the sender repeats the request on a new connection.
	kept   *transport.QueuePosition
	offset int64 // what such a sender asks for
}

// vacancy is the place of a receiver that is expected back on a new connection. The next one that asks for the same offset gets it.
// That may be another receiver, but each one that is served moves on to another offset, so all advance.
type vacancy struct {
	offset, virtualFinish int64
	since                 raft.Instant
}

const (
	// vacancyFor is ten times the longest back-off of kafka-go by default.
	vacancyFor = 10 * time.Second
	// maxVacancies bounds the memory and the search. A receiver leaves a vacancy only while it reconnects.
	maxVacancies = 1024
)

// enqueue adds a waiter, at its earlier place if it has one.
func (q *queue) enqueue(now raft.Instant, w *waiter) {
	w.virtualFinish = q.virtualTime + int64(w.size)
	if w.kept != nil {
		// Each lane has its own virtual time, so a position in another lane does not count.
		in := int(laneOf(w.size))
		if w.kept.Lane == in {
			w.virtualFinish = min(w.virtualFinish, w.kept.VirtualFinish)
		}
		*w.kept = transport.QueuePosition{Lane: in, VirtualFinish: w.virtualFinish}
	} else {
		q.vacated = slices.DeleteFunc(q.vacated, func(v vacancy) bool { return now >= v.since.Add(vacancyFor) })
		if i := slices.IndexFunc(q.vacated, func(v vacancy) bool { return v.offset == w.offset }); i >= 0 {
			w.virtualFinish = min(w.virtualFinish, q.vacated[i].virtualFinish)
			q.vacated = slices.Delete(q.vacated, i, i+1)
		}
	}
	i := sort.Search(len(q.waiting), func(i int) bool { return q.waiting[i].virtualFinish > w.virtualFinish })
	q.waiting = slices.Insert(q.waiting, i, w)
}

// leave removes a waiter whose time is up. It reports whether the waiter was still in the queue.
func (q *queue) leave(now raft.Instant, w *waiter) bool {
	if !q.remove(w) {
		return false
	}
	if w.kept == nil && len(q.vacated) < maxVacancies {
		q.vacated = append(q.vacated, vacancy{offset: w.offset, virtualFinish: w.virtualFinish, since: now})
	}
	return true
}

func (q *queue) remove(w *waiter) bool {
	i := slices.Index(q.waiting, w)
	if i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	}
	return i >= 0
}
