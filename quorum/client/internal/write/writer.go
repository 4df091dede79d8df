// Package write appends records to the log, each at most once.
//
// A Writer sends a Batch with an idempotent producer, and repeats it until the leader has committed or
// rejected it. Only an error that matches ErrUnknownOutcome leaves it open whether the batch is in the
// log. The producer then fences the batch, so that it cannot arrive after a later write.
//
// Small writes without conditions share a request, but each gets its own result. A write that meets a
// full volume waits without holding up the tombstones that would free it.
//
// Read batch.go first, and then queue.go. ADR 32 has the reasons.
//
// Do not rely on this package: it may change with any release.
package write

import (
	"context"
	"errors"

	"golang.org/x/sync/semaphore"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/history"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/session"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// maxAsyncBytes limits the records of AppendAsync that wait or are in flight.
const maxAsyncBytes = 4 * maxOrderedBytes

// Writer appends the records of one Log or Table. Its methods are safe for concurrent use.
type Writer struct {
	requester *session.Requester
	producers producerPool
	space     *spaceWait

	shared  *writeQueue         // for Write and Append
	ordered *writeQueue         // for AppendAsync
	room    *semaphore.Weighted // the bytes that ordered may still take
}

// NewWriter returns a Writer that works until the requester is closed.
func NewWriter(q *session.Requester) *Writer {
	w := &Writer{requester: q, space: newSpaceWait(), room: semaphore.NewWeighted(maxAsyncBytes)}
	w.shared = &writeQueue{writer: w, maxBytes: maxSharedBytes}
	w.ordered = &writeQueue{writer: w, maxBytes: maxOrderedBytes, ordered: true}
	return w
}

// Write is Send, but lets a small batch without conditions share a request with concurrent calls. The
// caller must call GiveUp afterwards, and must not modify the records.
func (w *Writer) Write(ctx context.Context, b *Batch) (history.LogOffset, error) {
	return w.shared.write(ctx, b)
}

// Append appends one record after those of AppendAsync, and returns its offset.
func (w *Writer) Append(ctx context.Context, r Record) (int64, error) {
	ctx, done := w.requester.UntilClosed(ctx)
	defer done()
	if !w.Flush(ctx) {
		return -1, w.requester.Interrupted(ctx, nil)
	}

	b := &Batch{Records: []Record{r.clone()}}
	defer w.GiveUp(b)
	at, err := w.Write(ctx, b)
	return resultOf(r.size(), at, err)
}

// AppendBatch appends the records after those of AppendAsync, in a request of their own. It returns
// the offset of the first.
func (w *Writer) AppendBatch(ctx context.Context, records []Record) (int64, error) {
	ctx, done := w.requester.UntilClosed(ctx)
	defer done()
	if !w.Flush(ctx) {
		return -1, w.requester.Interrupted(ctx, nil)
	}
	if err := w.shared.awaitAbandoned(ctx); err != nil {
		return -1, err
	}

	b := &Batch{Records: records}
	defer w.GiveUp(b)
	at, err := w.Send(ctx, b)
	if err != nil {
		return -1, err
	}
	return at.Offset, nil
}

// AppendAsync queues a record. The records are appended, and done is called, in the order of the calls.
func (w *Writer) AppendAsync(ctx context.Context, r Record, done func(offset int64, err error)) {
	size, room := r.size(), int64(min(batchBytes([]Record{r}), maxAsyncBytes))
	if w.shared.awaitAbandoned(ctx) != nil || w.room.Acquire(ctx, room) != nil {
		// The context has ended, so the queue sends nothing. It only reports that in the right order.
		r, room = Record{}, 0
	}

	w.ordered.writeAsync(ctx, []Record{r.clone()}, func(at history.LogOffset, err error) {
		w.room.Release(room)
		done(resultOf(size, at, err))
	})
}

// Flush waits for the earlier calls of AppendAsync, and reports whether they have ended.
func (w *Writer) Flush(ctx context.Context) bool { return w.ordered.flush(ctx) }

// resultOf returns the result of appending one record of that size.
func resultOf(size int, at history.LogOffset, err error) (int64, error) {
	switch {
	case failure.HasCode(err, record.MessageTooLarge):
		return -1, unknownIf(errors.Is(err, ErrUnknownOutcome), tooLarge(size))
	case err != nil:
		return -1, err
	}
	return at.Offset, nil
}
