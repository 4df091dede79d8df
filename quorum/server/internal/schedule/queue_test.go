package schedule

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

func anyWaiter(*waiter) bool { return true }

func (qs *queues) join(now raft.Instant, w *waiter) { qs.of[w.class].enqueue(now, w) }

func TestClassesShareTheBytesEqually(t *testing.T) {
	for name, c := range map[string]struct{ count, size [classes]int }{
		"one observer, many consumers": {count: [classes]int{replicas: 1, consumers: 200}, size: [classes]int{replicas: 1 << 20, consumers: 100 << 10}},
		"many observers, one consumer": {count: [classes]int{replicas: 30, consumers: 1}, size: [classes]int{replicas: 100 << 10, consumers: 1 << 20}},
	} {
		var qs queues
		for class := range classes {
			for range c.count[class] {
				qs.join(0, &waiter{receiver: receiver{class: class, kept: new(transport.QueuePosition)}, size: c.size[class]})
			}
		}
		var got [classes]int
		for range 1000 {
			w := qs.next(anyWaiter)
			qs.serve(w)
			got[w.class] += w.size
			*w.kept = transport.QueuePosition{}
			qs.join(0, w)
		}
		if apart := got[replicas] - got[consumers]; apart > 1<<20 || apart < -1<<20 {
			t.Errorf("%s: the replicas got %d bytes, and the consumers %d", name, got[replicas], got[consumers])
		}
	}
}

func TestClassEarnsNothingWhileItIsAbsent(t *testing.T) {
	var qs queues
	newWaiter := func(c class) *waiter {
		return &waiter{receiver: receiver{class: c, kept: new(transport.QueuePosition)}, size: 1 << 20}
	}
	for range 100 {
		qs.join(0, newWaiter(consumers))
		qs.serve(qs.next(anyWaiter))
	}
	for range 10 {
		qs.join(0, newWaiter(replicas))
	}
	qs.join(0, newWaiter(consumers))
	qs.serve(qs.next(anyWaiter))
	if qs.next(anyWaiter).class != consumers {
		t.Error("the replicas got two turns in a row while a consumer waited")
	}
}

// All receivers ask for one response after the other. Each wait ends after three turns, long before the receiver is due.
func TestReconnectingReceiversGetTheSameShareAsOthers(t *testing.T) {
	const each, responses = 100, 10
	var qs queues
	var all []*waiter
	for i := range 2 * each {
		w := &waiter{receiver: receiver{class: consumers}, size: 1 << 20}
		if i%2 == 0 {
			w.kept = new(transport.QueuePosition)
		}
		all = append(all, w)
		qs.join(0, w)
	}
	for turn := range 2 * each * responses {
		now := raft.Instant(0).Add(time.Duration(turn) * 300 * time.Millisecond)
		w := qs.next(anyWaiter)
		qs.serve(w)
		w.offset++
		if w.kept != nil {
			*w.kept = transport.QueuePosition{}
		}
		qs.join(now, w)
		if turn%3 == 2 {
			for _, w := range all {
				qs.of[consumers].leave(now, w)
			}
			for _, w := range all {
				qs.join(now, w)
			}
		}
	}
	for i, w := range all {
		if w.offset < responses-1 || w.offset > responses+1 {
			t.Fatalf("receiver %d (reconnects: %t) got %d responses, want about %d", i, w.kept == nil, w.offset, responses)
		}
	}
	if left := len(qs.of[consumers].vacated); left != 0 {
		t.Errorf("%d vacancies remain", left)
	}
}

func TestReplicasOweNothingForConsumersThatLackedCPUTime(t *testing.T) {
	var qs queues
	newWaiter := func(c class) *waiter {
		return &waiter{receiver: receiver{class: c, kept: new(transport.QueuePosition)}, size: 1 << 20}
	}
	for range 10 {
		qs.join(0, newWaiter(consumers))
	}
	for range 100 {
		qs.join(0, newWaiter(replicas))
		qs.serve(qs.next(func(w *waiter) bool { return w.class == replicas }))
	}
	qs.join(0, newWaiter(replicas))
	qs.serve(qs.next(anyWaiter))
	if qs.next(anyWaiter).class != replicas {
		t.Error("the consumers got two turns in a row while a replica waited")
	}
}

func TestReceiverKeepsItsPositionOnlyInTheSameLane(t *testing.T) {
	const large = 1 << 20
	for earlierSize, wantFirst := range map[int]bool{large: true, MediumBytes: false} {
		var byLane [lanes]queue
		returning := receiver{kept: new(transport.QueuePosition)}
		earlier := &waiter{receiver: returning, size: earlierSize}
		byLane[laneOf(earlierSize)].enqueue(0, earlier)
		byLane[laneOf(earlierSize)].leave(0, earlier)

		q := &byLane[largeLane]
		q.virtualTime += large
		q.enqueue(0, &waiter{size: large})
		q.enqueue(0, &waiter{receiver: returning, size: large})

		if first := q.waiting[0].receiver == returning; first != wantFirst {
			t.Errorf("after a wait for %d bytes, the receiver goes first: %t, want %t", earlierSize, first, wantFirst)
		}
	}
}
