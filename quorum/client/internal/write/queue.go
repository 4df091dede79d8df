package write

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/history"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/session"
)

// A write is the records of one call, and is never divided. A batch is the writes that share one
// request. A sender is a goroutine that takes a batch from the queue, and ends each of its writes
// (shared.go). A write is abandoned if its call has returned with an unknown outcome, while
// its sender still retries the batch for the other writes.

const (
	// maxSharedBytes limits a batch. Larger ones would delay each write in them on a slow network.
	maxSharedBytes = 512 << 10
	// maxOrderedBytes limits a batch of an ordered queue, which has only one in flight.
	maxOrderedBytes = 2 << 20
	// maxQueueDelay is how long a write waits for the requests in flight before another one leaves.
	// It would otherwise take two round trips on a long link, and wait behind a write that is retried.
	maxQueueDelay = 10 * time.Millisecond
)

// writeQueue lets the writes that arrive while a request is in flight share the next one. Each
// request in flight has its own producer, so a failure never leaves a gap in a sequence.
//
// Invariants:
//   - Writes wait only while there is a sender.
//   - No attempt takes up a write whose context has ended, unless an earlier attempt may have appended it.
//   - An ordered queue has one sender. It ends the writes in their order, and sends nothing meanwhile.
type writeQueue struct {
	writer  *Writer
	ordered bool

	mu        sync.Mutex
	maxBytes  int // of a batch; it shrinks if the leader's message.max.bytes is lower
	waiting   []*queuedWrite
	senders   int
	delay     *time.Timer     // adds a sender after maxQueueDelay
	last      <-chan struct{} // the channel ended of the newest write, in an ordered queue
	abandoned []*queuedWrite
}

// queuedWrite is a write from its call until its sender ends it.
type queuedWrite struct {
	ctx     context.Context //nolint:containedctx // another goroutine sends the write
	records []Record        // owned by the write, which may outlive its call
	bytes   int
	alone   bool // it has a condition, whose failure would reject the whole batch

	report func(history.LogOffset, error) // gets the result; nil once it has
	sent   bool                           // the records may be in the log; guarded by the queue's mutex
	ended  chan struct{}                  // closed once the result is reported, and no retry can follow
}

func newQueuedWrite(ctx context.Context, records []Record, report func(history.LogOffset, error)) *queuedWrite {
	return &queuedWrite{
		ctx: ctx, records: records, bytes: batchBytes(records), alone: slices.ContainsFunc(records, Record.conditional),
		report: report, ended: make(chan struct{}),
	}
}

// write appends the records of w, and returns the offset of the first. Conditional and large writes
// get a request of their own, so the caller must call Writer.GiveUp. The others must not be
// modified afterwards.
//
//nolint:contextcheck // each queued write carries its context
func (q *writeQueue) write(ctx context.Context, w *Batch) (history.LogOffset, error) {
	if err := q.awaitAbandoned(ctx); err != nil {
		return history.LogOffset{}, err
	}
	if batchBytes(w.Records) > maxSharedBytes || slices.ContainsFunc(w.Records, Record.conditional) {
		return q.writer.Send(ctx, w)
	}

	var result struct {
		at  history.LogOffset
		err error
	}
	queued := newQueuedWrite(ctx, w.Records, func(at history.LogOffset, err error) { result.at, result.err = at, err })
	if batch := q.add(queued); batch != nil { // a lone write needs no other goroutine
		q.send(batch)
		if batch = q.next(); batch != nil {
			go q.run(batch)
		}
		return result.at, result.err
	}

	select {
	case <-queued.ended:
		return result.at, result.err
	case <-ctx.Done():
		return history.LogOffset{}, q.giveUp(queued)
	}
}

// writeAsync queues a write, and returns at once.
//
//nolint:contextcheck // each queued write carries its context
func (q *writeQueue) writeAsync(ctx context.Context, records []Record, report func(history.LogOffset, error)) {
	if batch := q.add(newQueuedWrite(ctx, records, report)); batch != nil {
		go q.run(batch)
	}
}

// add queues a write. If there is no sender, the caller becomes one, and gets a batch of only that write.
func (q *writeQueue) add(w *queuedWrite) []*queuedWrite {
	q.writer.requester.Monitor.AddPending(1)

	q.mu.Lock()
	defer q.mu.Unlock()
	if q.ordered {
		q.last = w.ended
	}
	if q.senders == 0 {
		q.senders++
		return []*queuedWrite{w}
	}

	q.waiting = append(q.waiting, w)
	if len(q.waiting) == 1 {
		q.addSenderAfter(maxQueueDelay)
	}
	return nil
}

// addSenderAfter sets the timer. The caller holds mu.
func (q *writeQueue) addSenderAfter(d time.Duration) {
	switch {
	case q.ordered:
	case q.delay == nil:
		q.delay = time.AfterFunc(d, q.addSender)
	default:
		q.delay.Reset(d)
	}
}

func (q *writeQueue) addSender() {
	var batch []*queuedWrite
	q.mu.Lock()
	if q.senders < session.MaxInFlight+int(q.writer.space.waiting.Load()) {
		batch = q.take()
	} else if len(q.waiting) > 0 {
		q.addSenderAfter(maxQueueDelay) // the senders may find the volume full, and then take no further batch
	}
	q.mu.Unlock()

	q.run(batch)
}

// run is a sender. It ends when no write waits.
func (q *writeQueue) run(batch []*queuedWrite) {
	for ; batch != nil; batch = q.next() {
		q.send(batch)
	}
}

// next returns a sender's next batch. With nil, the caller has ceased to be a sender.
func (q *writeQueue) next() []*queuedWrite {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.senders--
	return q.take()
}

// take removes the next batch from the queue and counts its sender, or returns nil. The caller holds mu.
func (q *writeQueue) take() []*queuedWrite {
	if len(q.waiting) == 0 {
		return nil
	}

	n, bytes := 1, q.waiting[0].bytes
	for _, w := range q.waiting[1:] {
		bytes += w.bytes
		if bytes > q.maxBytes || w.alone || q.waiting[0].alone {
			break
		}
		n++
	}
	batch := slices.Clone(q.waiting[:n])
	clear(q.waiting[:n])
	q.waiting = q.waiting[n:]
	q.senders++

	if len(q.waiting) > 0 {
		q.addSenderAfter(0) // a full batch gains nothing by waiting
	} else if q.delay != nil {
		q.delay.Stop()
	}
	return batch
}

// giveUp returns the error of a call whose context has ended before its write.
func (q *writeQueue) giveUp(w *queuedWrite) error {
	q.mu.Lock()
	sent, position := w.sent, slices.Index(q.waiting, w)
	if position >= 0 {
		q.waiting = slices.Delete(q.waiting, position, position+1)
	}
	if sent {
		q.abandoned = append(q.abandoned, w)
	}
	q.mu.Unlock()

	if position >= 0 {
		q.writer.requester.Monitor.AddPending(-1)
	}
	return unknownIf(sent, q.writer.requester.Interrupted(w.ctx, nil))
}

func unknownIf(sent bool, err error) error {
	if sent {
		return fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	return err
}

// awaitAbandoned waits until no retry of an abandoned write can follow. Such a retry could otherwise
// replace the value that the same caller writes next.
func (q *writeQueue) awaitAbandoned(ctx context.Context) error {
	q.mu.Lock()
	q.abandoned = slices.DeleteFunc(q.abandoned, func(w *queuedWrite) bool { return isClosed(w.ended) })
	abandoned := slices.Clone(q.abandoned)
	q.mu.Unlock()

	for _, w := range abandoned {
		if !awaitClosed(ctx, w.ended) {
			return q.writer.requester.Interrupted(ctx, nil)
		}
	}
	return nil
}

// flush waits for the writes that an ordered queue has got so far, and reports whether they have ended.
func (q *writeQueue) flush(ctx context.Context) bool {
	q.mu.Lock()
	last := q.last
	q.mu.Unlock()
	return last == nil || awaitClosed(ctx, last)
}

func awaitClosed(ctx context.Context, c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return isClosed(c)
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
