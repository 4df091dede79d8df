package client

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// ErrUnknownOutcome means that a write was sent, and that it is not known whether it was committed. It may still be committed
// later, but never twice.
var ErrUnknownOutcome = errors.New("it is unknown whether the write was committed")

// ErrNoConditions means that the leader runs a release before 0.3.0, which would ignore a write's conditions. The write was
// not sent to it.
var ErrNoConditions = errors.New("the leader does not support conditional writes: upgrade all voters to 0.3.0 or later")

// producer is an idempotent producer with at most one batch in flight.
type producer struct {
	id       int64 // the producer id that the leader assigned; -1: none yet
	sequence int32 // the sequence number of the producer's next batch
}

// batchWrite is one batch on its way into the log.
type batchWrite struct {
	records []Record
	// basis is the position up to which the writer had read the log when it chose the records' conditions.
	// It is nil if that is not known.
	basis *cursor

	producer  producer
	uncertain bool // an earlier attempt to send the batch may have been appended, or still may be
}

// write appends the records as one batch, and returns the offset of the first. It may be called again with the same
// batchWrite after an error: the leader recognizes the retry.
func (q *requester) write(ctx context.Context, w *batchWrite) (logOffset, error) {
	if !w.uncertain {
		w.producer = q.takeProducer()
	}
	var at logOffset
	err := q.onLeader(ctx, func(k *conn, t topology) (err error) {
		if !k.versions.Conditions && slices.ContainsFunc(w.records, Record.conditional) {
			return ErrNoConditions
		}
		// The conditions refer to offsets of the log that the writer has read. Verify that the leader still
		// has that log: after a recovery or restore, the conditions could hold by chance.
		if b := w.basis; b != nil && (b.cluster != k.cluster || b.epoch != k.epoch || b.epoch != t.epoch) {
			if mayBeAnotherHistory(b.epoch, max(k.epoch, t.epoch)) {
				return ErrLogChanged
			}
			if err := verify(k, *b, -1); err != nil {
				return err
			}
			k.epoch = b.epoch
		}
		at = logOffset{cluster: k.cluster, epoch: t.epoch}
		at.offset, err = q.produce(k, w)
		return err
	})
	switch {
	case err == nil:
		w.producer.sequence = int32((int64(w.producer.sequence) + int64(len(w.records))) & math.MaxInt32)
	// Do not reuse the producer: the leader could take its next batch for a retry of this one.
	case w.uncertain:
		return at, fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if w.producer.id >= 0 {
		q.producers = append(q.producers, w.producer)
	}
	return at, err
}

func (q *requester) takeProducer() producer {
	q.mu.Lock()
	defer q.mu.Unlock()
	p := producer{id: -1}
	if n := len(q.producers); n > 0 {
		p, q.producers = q.producers[n-1], q.producers[:n-1]
	}
	return p
}

// produce sends the batch in one Produce request, and returns its first offset. If the producer has no
// id yet, it requests one first.
func (q *requester) produce(k *conn, w *batchWrite) (int64, error) {
	if w.producer.id < 0 {
		req, resp := kmsg.NewPtrInitProducerIDRequest(), kmsg.NewPtrInitProducerIDResponse()
		if err := k.request(req, 0, resp); err != nil {
			return -1, err
		}
		if err := checkFor(appendingRoles, resp.ErrorCode, nil); err != nil {
			return -1, err
		}
		w.producer = producer{id: resp.ProducerID}
	}
	raw, err := w.encode()
	if err != nil {
		return -1, err
	}
	req, resp := kmsg.NewPtrProduceRequest(), kmsg.NewPtrProduceResponse()
	req.Acks, req.TimeoutMillis = -1, int32(produceTimeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: k.topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}}}}
	const lastWithTopicName = 12
	err = k.requestBetween(req, 3, lastWithTopicName, produceTimeout, resp)
	if err == nil && (len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1) {
		err = errNoPartition
	}
	if err != nil {
		w.uncertain = true
		return -1, err
	}
	p := resp.Topics[0].Partitions[0]
	switch raft.ErrorCode(p.ErrorCode) {
	case raft.NotLeaderOrFollower: // a deposed leader may have appended it, unless it says otherwise
		w.uncertain = w.uncertain || p.ErrorMessage == nil || *p.ErrorMessage != wire.NotAppended
	case raft.RequestTimedOut:
		w.uncertain = true
	case raft.OutOfOrderSequence: // the producer's earlier batches were lost in a recovery
		if !w.uncertain {
			w.producer.id = -1
			return -1, errors.New("the leader has lost the producer's sequence")
		}
	default:
	}
	return p.BaseOffset, checkFor(appendingRoles, p.ErrorCode, p.ErrorMessage)
}

// encode builds the batch. This package never compresses batches, because several Kafka clients cannot
// decompress them without extra libraries.
func (w *batchWrite) encode() ([]byte, error) {
	var b *record.Builder
	size, now := 0, time.Now()
	for _, r := range w.records {
		if r.Timestamp.IsZero() {
			r.Timestamp = now
		}
		if b == nil {
			b = record.NewBuilder(r.Timestamp.UnixMilli(), record.None).Producer(w.producer.id, 0, w.producer.sequence)
		}
		headers := make([]record.RecordHeader, len(r.Headers))
		for i, h := range r.Headers {
			headers[i] = record.RecordHeader(h)
		}
		b.Append(r.Timestamp.UnixMilli(), r.Key, r.Value, headers...)
		size += r.size()
	}
	raw, err := b.Build(0, -1)
	if err != nil {
		return nil, tooLarge(size)
	}
	return raw, nil
}

func tooLarge(size int) error {
	return &Error{Code: record.MessageTooLarge, Message: fmt.Sprintf("key, value and headers have %d bytes: "+
		"including length prefixes, a record may take %d, or less where message.max.bytes is lower", size, MaxRecordBytes)}
}

func hasCode(err error, code raft.ErrorCode) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == code
}
