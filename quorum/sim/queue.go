package sim

import "time"

// event is scheduled for a simulation time. Events of the same instant run in the order in which they
// were scheduled.
type event struct {
	at  time.Duration
	seq uint64
	do  func()
	// to and life identify the process that the event is for. The event is dropped if that process has
	// exited, and waits while it is paused.
	to   *member
	life int
	// tick marks the expiry of a replica's timer. When a paused process resumes, it gets the messages that
	// arrived during the pause before any tick (rule 8 in raft/doc.go).
	tick bool
}

// queue is a heap of events.
type queue []event

func (q queue) less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].seq < q[j].seq
}

func (q *queue) push(e event) {
	*q = append(*q, e)
	h := *q
	for i := len(h) - 1; i > 0; {
		up := (i - 1) / 2
		if !h.less(i, up) {
			return
		}
		h[i], h[up] = h[up], h[i]
		i = up
	}
}

func (q *queue) pop() event {
	h := *q
	first := h[0]
	n := len(h) - 1
	h[0] = h[n]
	h[n] = event{}
	h = h[:n]
	*q = h
	for i := 0; ; {
		small := i
		for _, c := range [...]int{2*i + 1, 2*i + 2} {
			if c < n && h.less(c, small) {
				small = c
			}
		}
		if small == i {
			return first
		}
		h[i], h[small] = h[small], h[i]
		i = small
	}
}
