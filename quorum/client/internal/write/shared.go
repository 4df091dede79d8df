package write

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/history"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// This file gives each write of a batch its own result. queue.go defines the words.

// errUndecided is for the writes of a batch that resolve could not settle. It leaves out the
// leader's reason, which may concern another write.
var errUndecided = fmt.Errorf("%w: it shared a request whose response was lost, and whose retry was rejected", ErrUnknownOutcome)

// send ends each write of a batch.
func (q *writeQueue) send(batch []*queuedWrite) {
	request := &Batch{source: &queuedBatch{queue: q, writes: batch}, shared: len(batch) > 1}
	at, err := q.writeFor(batch, request)

	rejected := errors.Is(err, errBatchRejected)
	switch {
	case rejected && request.Uncertain():
		q.resolve(batch, request)
	case rejected:
		if failure.HasCode(err, record.MessageTooLarge) {
			q.limitBatches(batchBytes(request.Records) / 2)
		}
		q.split(batch)
	default:
		q.writer.GiveUp(request)
		q.endAll(batch, at, err)
	}
}

// writeFor sends a request, and retries it until the contexts of all the writes have ended.
func (q *writeQueue) writeFor(batch []*queuedWrite, request *Batch) (history.LogOffset, error) {
	if !slices.ContainsFunc(batch, func(w *queuedWrite) bool { return w.ctx.Err() == nil }) {
		return history.LogOffset{}, errNotWanted
	}
	if len(batch) == 1 {
		ctx, cancel := q.writer.requester.UntilClosed(batch[0].ctx)
		defer cancel()
		return q.writer.Send(ctx, request)
	}

	ctx, cancel := q.writer.requester.UntilClosed(context.Background())
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() {
		defer cancel()
		for _, w := range batch {
			if !awaitClosed(ctx, w.ctx.Done()) {
				return
			}
			if q.ordered { // no caller waits for the write and watches its context
				w.reportOnce(history.LogOffset{}, q.interrupted(w))
			}
		}
	})
	return q.writer.Send(ctx, request)
}

// split sends the halves of a batch that is not in the log, until a rejected write is alone.
func (q *writeQueue) split(batch []*queuedWrite) {
	first, second := batch[:len(batch)/2], batch[len(batch)/2:]
	if q.ordered {
		q.send(first)
		q.send(second)
		return
	}

	var other sync.WaitGroup
	other.Go(func() { q.send(first) })
	q.send(second)
	other.Wait()
}

// resolve ends the writes of a batch that the leader has rejected after an uncertain attempt. The
// leader's settings may have changed in between, so that attempt may be in the log, and a split
// could append its writes twice.
//
// resolve therefore sends one write alone, with the batch's producer and sequence number. A log takes
// only one batch with those. So if that write is committed, the batch never is, and the other writes
// can be sent again.
func (q *writeQueue) resolve(batch []*queuedWrite, request *Batch) {
	// The producer must be back before the last write ends, because its caller may write again at once.
	end := func(i int, err error) {
		if i == len(batch)-1 {
			q.writer.GiveUp(request)
		}
		q.end(batch[i], history.LogOffset{}, err)
	}
	endFrom := func(i int, err error) {
		q.writer.GiveUp(request)
		q.endAll(batch[i:], history.LogOffset{}, err)
	}

	for i, w := range batch {
		if w.ctx.Err() != nil {
			end(i, q.interrupted(w))
			continue
		}

		request.source, request.Records, request.uncertainAttempts = nil, w.records, 1
		at, err := q.writeFor(batch[i:], request)
		switch {
		case err == nil:
			rest := batch[i+1:]
			q.markUnsent(rest)
			q.end(w, at, nil)
			if len(rest) > 0 {
				q.send(rest)
			}
			return
		case failure.HasCode(err, raft.OutOfOrderSequence): // the log has the batch, at an unknown offset
			endFrom(i, errUndecided)
			return
		case !errors.Is(err, errBatchRejected):
			endFrom(i, err)
			return
		}

		rejection, _ := errors.AsType[*failure.Error](err)
		end(i, unknownIf(true, rejection))
		if request.uncertainAttempts > 1 { // the leader could take the next write for a retry of this one
			endFrom(i+1, errUndecided)
			return
		}
	}
}

// limitBatches makes later batches smaller. Otherwise a low message.max.bytes would reject most of them.
func (q *writeQueue) limitBatches(bytes int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.maxBytes = min(q.maxBytes, bytes)
}

// endAll ends the writes of a batch with the result of its request.
func (q *writeQueue) endAll(batch []*queuedWrite, at history.LogOffset, err error) {
	for _, w := range batch {
		switch {
		case err == nil && q.wasSent(w):
			q.end(w, at, nil)
			at.Offset += int64(len(w.records))
		// The request has left the write out, or has ended with another context than the write's.
		case w.ctx.Err() != nil && (len(batch) > 1 || errors.Is(err, errNotWanted)):
			q.end(w, at, q.interrupted(w))
		default:
			q.end(w, at, err)
		}
	}
}

func (q *writeQueue) end(w *queuedWrite, at history.LogOffset, err error) {
	w.reportOnce(at, err)
	q.writer.requester.Monitor.AddPending(-1)
	close(w.ended)
}

func (w *queuedWrite) reportOnce(at history.LogOffset, err error) {
	if report := w.report; report != nil {
		w.report = nil
		report(at, err)
	}
}

// interrupted is the error of a write whose context has ended.
func (q *writeQueue) interrupted(w *queuedWrite) error {
	return unknownIf(q.wasSent(w), q.writer.requester.Interrupted(w.ctx, nil))
}

func (q *writeQueue) wasSent(w *queuedWrite) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return w.sent
}

func (q *writeQueue) markUnsent(batch []*queuedWrite) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, w := range batch {
		w.sent = false
	}
}

// queuedBatch supplies the records for the attempts of a batch.
type queuedBatch struct {
	queue  *writeQueue
	writes []*queuedWrite
}

// take returns the records of the writes whose context has not ended. It checks and marks a write in
// one step. So if a write is not marked after its context has ended, it never gets into the log.
func (b *queuedBatch) take() []Record {
	records := make([]Record, 0, len(b.writes))

	b.queue.mu.Lock()
	defer b.queue.mu.Unlock()
	for _, w := range b.writes {
		w.sent = w.ctx.Err() == nil
		if w.sent {
			records = append(records, w.records...)
		}
	}
	return records
}

// putBack records that the attempt has appended nothing.
func (b *queuedBatch) putBack() { b.queue.markUnsent(b.writes) }
