package write

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/history"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/session"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// This file sends one batch, with its retries. An attempt is one Produce request. It is uncertain if
// it may have been appended, or still may be: its response was lost, or does not rule that out. From
// then on the batch keeps its records, producer and sequence number, by which a leader recognizes it.

// ErrUnknownOutcome is client.ErrUnknownOutcome, which has the contract.
var ErrUnknownOutcome = errors.New("it is unknown whether the write was committed")

var (
	errBatchRejected = failure.Final("the leader has rejected a shared batch")
	errNotWanted     = failure.Final("the contexts of all writes in the batch have ended")
)

// Batch is one batch on its way into the log.
type Batch struct {
	Records []Record
	// source, if not nil, supplies the records for each attempt. Once an attempt may have reached
	// the log, the writer repeats the same records.
	source recordSource
	// shared means that other calls depend on the batch. A rejection that only some of its records
	// may have caused then ends the retries with errBatchRejected.
	shared bool
	// Basis is the position up to which the writer had read the log when it chose the records' conditions.
	// It is nil if that is not known.
	Basis *history.Cursor

	producer          producer
	hasProducer       bool // the producer is not back in the pool yet
	uncertainAttempts int
	noSpace           error                 // the last rejection for a full volume
	Condition         wire.ConditionFailure // from the last response
}

type recordSource interface {
	take() []Record
	putBack() // the attempt with those records has appended nothing
}

// Uncertain reports whether an attempt may have appended the batch, or still may.
func (b *Batch) Uncertain() bool { return b.uncertainAttempts > 0 }

// Is reports whether a batch in the log has this batch's producer and sequence number.
func (b *Batch) Is(stored record.Batch) bool {
	return b.producer == producer{id: stored.ProducerID, epoch: stored.ProducerEpoch, sequence: stored.BaseSequence}
}

// Send appends the records as one batch, and returns the offset of the first. After
// ErrUnknownOutcome the batch keeps its producer. The caller may then write it again, which the leader
// recognizes as a retry, and must call GiveUp before it reports the error.
func (w *Writer) Send(ctx context.Context, b *Batch) (history.LogOffset, error) {
	w.requester.Monitor.AddPending(1) // the wait for space counts for an idle timeout
	defer w.requester.Monitor.AddPending(-1)

	began := time.Now()
	at, err := w.writeUnlessFull(ctx, b)
	for errors.Is(err, errVolumeFull) {
		probes := w.space.await(ctx, began)
		if ctx.Err() != nil {
			err = w.requester.Interrupted(ctx, b.noSpace)
			break
		}
		at, err = w.writeUnlessFull(ctx, b)
		if probes && !errors.Is(err, errVolumeFull) && ctx.Err() == nil {
			w.space.wakeAll()
		}
	}
	return at, unknownIf(err != nil && b.Uncertain(), err)
}

// GiveUp ends a batch that will not be written again. It does nothing unless the outcome is unknown.
func (w *Writer) GiveUp(b *Batch) {
	if b.hasProducer {
		b.hasProducer = false
		w.producers.gaveUp(b.producer)
	}
}

// writeUnlessFull is Send without the wait for space.
func (w *Writer) writeUnlessFull(ctx context.Context, b *Batch) (history.LogOffset, error) {
	// A write has its producer only within its slot. Otherwise each waiting call would start one, and
	// a single program could reach the quorum's limit of producers.
	release, err := w.requester.TakeSlot(ctx)
	if err != nil {
		return history.LogOffset{}, err
	}
	defer release()
	if !b.hasProducer {
		b.producer, b.hasProducer = w.producers.take(), true
	}

	var at history.LogOffset
	denied := false // the leader's error says which role or prefix the batch needs
	err = w.requester.OnLeader(ctx, func(k *session.Conn, t session.Topology) (err error) {
		k.ExpectCalls()
		if err := verifyBasis(k, t, b.Basis); err != nil {
			return err
		}
		at = history.LogOffset{Cluster: k.Cluster, Epoch: t.Epoch}
		at.Offset, err = b.produce(k)
		denied = failure.HasCode(err, wire.TopicAuthorization)
		if err != nil && b.source != nil && !b.Uncertain() {
			b.source.putBack()
		}
		return err
	})
	deniedMetadata := failure.HasCode(err, wire.TopicAuthorization) && !denied && ctx.Err() == nil
	if deniedMetadata { // name the roles for an append, not those for a read
		err = failure.CheckFor(failure.NeedsAppender, int16(wire.TopicAuthorization), nil)
	}

	switch {
	case err == nil:
		b.hasProducer = false
		w.producers.committed(b.producer, len(b.Records))
	case !b.Uncertain():
		b.hasProducer = false
		w.producers.put(b.producer)
	}
	return at, err
}

// verifyBasis checks that the leader still has the log to which a batch's conditions refer. After a
// recovery or restore, they could hold by chance.
func verifyBasis(k *session.Conn, t session.Topology, basis *history.Cursor) error {
	if basis == nil {
		return nil
	}
	connectionHasBasis := basis.Cluster == k.Cluster && basis.Epoch == k.Epoch
	noElectionSince := basis.Epoch == t.Epoch
	if connectionHasBasis && noElectionSince {
		return nil
	}

	if history.MayDiffer(basis.Epoch, max(k.Epoch, t.Epoch)) {
		return failure.ErrLogChanged
	}
	if err := history.Verify(k, *basis, -1); err != nil {
		return err
	}
	k.Epoch = basis.Epoch // the connection remembers an epoch that is in its member's log
	return nil
}

// produceTimeout is how long the leader may wait for a commit before the append is retried.
const produceTimeout = 3 * time.Second

// produce sends the batch in one Produce request, and returns its first offset. If the producer has no
// id yet, it takes the one from the connection's login, or else requests one.
func (b *Batch) produce(k *session.Conn) (int64, error) {
	if b.producer.id < 0 {
		b.producer = producer{id: k.TakeProducerID()}
	}
	if b.producer.id < 0 {
		req, resp := kmsg.NewPtrInitProducerIDRequest(), kmsg.NewPtrInitProducerIDResponse()
		if err := k.Request(req, 0, resp); err != nil {
			return -1, err
		}
		if err := failure.CheckFor(failure.NeedsAppender, resp.ErrorCode, nil); err != nil {
			return -1, err
		}
		b.producer = producer{id: resp.ProducerID}
	}

	if b.source != nil && !b.Uncertain() {
		b.Records = b.source.take()
		if len(b.Records) == 0 {
			return -1, errNotWanted
		}
	}
	raw, err := b.encode()
	if err != nil {
		return -1, err
	}

	req, resp := kmsg.NewPtrProduceRequest(), kmsg.NewPtrProduceResponse()
	req.Acks, req.TimeoutMillis = -1, int32(produceTimeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: k.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}}}}
	const lastWithTopicName = 12
	err = k.RequestBetween(req, 3, lastWithTopicName, produceTimeout, resp)
	if err == nil && (len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1) {
		err = failure.ErrNoPartition
	}
	if err != nil {
		b.uncertainAttempts++
		return -1, err
	}

	p := resp.Topics[0].Partitions[0]
	b.Condition = wire.ConditionFailureOf(resp)
	switch raft.ErrorCode(p.ErrorCode) {
	case raft.NotLeaderOrFollower: // a deposed leader may have appended it, unless it says otherwise
		if p.ErrorMessage == nil || *p.ErrorMessage != wire.NotAppended {
			b.uncertainAttempts++
		}
	case raft.RequestTimedOut:
		b.uncertainAttempts++
	case raft.OutOfOrderSequence: // the producer's earlier batches were lost in a recovery
		if !b.Uncertain() {
			b.producer.id = -1
			return -1, errors.New("the leader has lost the producer's sequence")
		}
	default:
	}

	err = failure.CheckFor(failure.NeedsAppender, p.ErrorCode, p.ErrorMessage)
	volumeIsFull := failure.HasCode(err, raft.KafkaStorageError) // it still takes tombstones
	if b.shared && (failure.IsRejection(err) || volumeIsFull) {
		return -1, fmt.Errorf("%w: %w", errBatchRejected, err)
	}
	if volumeIsFull {
		b.noSpace = err
		return -1, errVolumeFull
	}
	return p.BaseOffset, err
}

// encode builds the batch. This package never compresses batches, because several Kafka clients cannot
// decompress them without extra libraries.
func (b *Batch) encode() ([]byte, error) {
	var builder *record.Builder
	size, now := 0, time.Now()
	for _, r := range b.Records {
		if r.Timestamp.IsZero() {
			r.Timestamp = now
		}
		if builder == nil {
			builder = record.NewBuilder(r.Timestamp.UnixMilli(), record.None).Producer(b.producer.id, b.producer.epoch, b.producer.sequence)
			builder.Grow(min(batchBytes(b.Records), MaxRecordBytes))
		}
		builder.Append(r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers...)
		size += r.size()
	}
	raw, err := builder.Build(0, -1)
	if err != nil {
		return nil, tooLarge(size)
	}
	return raw, nil
}
