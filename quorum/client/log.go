package client

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Record is one record of the log as a reader sees it.
type Record struct {
	Offset    int64
	Epoch     int32
	Timestamp time.Time
	Key       []byte // nil: none
	Value     []byte // nil: no value, which deletes the key if there is one
	Headers   []Header
}

// Header is a name and a value attached to a record. The name must be UTF-8.
type Header struct {
	Key   string
	Value []byte
}

// The headers of a conditional write, which any Kafka client can send. A Table sets them by itself.
const (
	// HeaderIfUnchangedSince is a header whose value is an offset in decimal text. The leader appends the
	// record's batch only if the record's key has not been written at that offset or later. Otherwise it
	// returns POLICY_VIOLATION.
	HeaderIfUnchangedSince = record.IfUnchangedSince
	// HeaderAlsoUnchanged names one more key that the record's condition applies to. It may be repeated.
	HeaderAlsoUnchanged = record.AlsoUnchanged
)

// MaxRecordBytes is the largest size of a record, including key, value, headers and their length
// prefixes. No quorum's message.max.bytes allows more.
const MaxRecordBytes = 8 << 20

// Log appends to and reads the log through CLIENT listeners, like any Kafka client. Its methods are
// safe for concurrent use, except that only one read may run at a time. Call Close when done.
type Log struct {
	kafka     *kgo.Client // for ordinary appends, which it batches and pipelines
	requester *requester  // for reads, and for records that need their own batch
	order     *appendOrder
	topic     *atomic.Pointer[string] // nil until a member has told the name
	from      int64
	monitor   *monitor

	compacted *atomic.Bool
	stale     *atomic.Pointer[memberCopy] // the source of the current or last read, if that was stale
}

// OpenLog returns a Log without connecting yet. from is where Read starts: an offset, FromEarliest or
// FromLatest.
func (c *Client) OpenLog(bootstrap []string, from int64) (*Log, error) {
	if err := c.checkRack(); err != nil {
		return nil, err
	}
	bootstrap, err := c.servers(bootstrap)
	if err != nil {
		return nil, err
	}
	q := newRequester(c.newSession(bootstrap))
	l := &Log{
		requester: q, from: from, monitor: q.monitor, order: &appendOrder{},
		topic: new(atomic.Pointer[string]), compacted: new(atomic.Bool), stale: new(atomic.Pointer[memberCopy]),
	}
	options := []kgo.Opt{
		kgo.SeedBrokers(bootstrap...),
		kgo.ClientID(clientID),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0),
		// kafkajs and kafka-python cannot read franz-go's default compression, Snappy.
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MaxBufferedRecords(10000),
		kgo.MaxBufferedBytes(16 << 20),
		kgo.ProducerBatchMaxBytes(sharedBatch),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		// An append ends with its context, even if its outcome is unknown.
		kgo.AllowIdempotentProduceCancellation(),
		// An election outlasts the default of 20 retries. The caller's context is the limit instead.
		kgo.RequestRetries(math.MaxInt),
		kgo.ProduceRequestTimeout(produceTimeout),
		kgo.RequestTimeoutOverhead(3 * time.Second),
		kgo.MetadataMinAge(100 * time.Millisecond), // look for a new leader at once, not only after 2.5 s
		kgo.Dialer(q.dialForKgo),
	}
	if l.kafka, err = kgo.NewClient(options...); err != nil {
		q.close()
		return nil, err
	}
	return l, nil
}

// Trouble returns the last error from a member, or the last connection failure. It explains a timeout:
// the Kafka client retries until the context ends, and then reports only that.
func (l *Log) Trouble() error { return l.requester.lastError() }

// Special start offsets for Read.
const (
	FromLatest   int64 = -1
	FromEarliest int64 = -2
)

// Close interrupts the calls in progress, and closes all connections. An interrupted append may still be committed.
func (l *Log) Close() {
	l.kafka.Close()
	l.requester.close()
}

// Ping checks that a bootstrap server responds, so that a wrong address is reported at once instead of
// after all retries. A server that times out is retried after the others, until the context ends.
func (l *Log) Ping(ctx context.Context) error {
	ctx, done := l.requester.untilClosed(ctx)
	defer done()

	s := l.requester.session
	s.forget(s.topology())
	_, err := l.requester.leader(ctx)
	switch {
	// An append explains a missing role or another topic better.
	case err == nil, errors.Is(err, errKnowsNoLeader), hasCode(err, wire.TopicAuthorization), hasCode(err, raft.UnknownTopicOrPartition):
		return nil
	case errors.Is(context.Cause(ctx), ErrClosed):
		return ErrClosed
	case expired(ctx):
		err = errors.New("the time is up: use the CLIENT address of a member")
	case errors.Is(err, errClosed):
		err = errors.New("the connection was closed: use the CLIENT address of a member; or " + busyAdvice)
	case wasClosed(err):
		err = fmt.Errorf("%w; %s", err, busyAdvice)
	}
	return s.withBootstrapError(err)
}

// SilenceError is the cause of a context that WithSilence has canceled.
type SilenceError struct{ Limit time.Duration }

func (e *SilenceError) Error() string { return fmt.Sprintf("no response for %s", e.Limit) }

// WithSilence returns a context with an idle timeout, for appends and reads that may run as long as
// they make progress. It is canceled, with a *SilenceError as its cause, when requests have been
// pending for the limit and no byte of them or of their responses was transferred. Time without
// pending requests does not count.
func (l *Log) WithSilence(parent context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return l.monitor.withSilence(parent, limit)
}

// Append appends one record and waits until it is committed. It returns its offset. It can fail
// with a concurrent append whose context ends, as AppendAsync does.
func (l *Log) Append(ctx context.Context, key, value []byte) (int64, error) {
	type outcome struct {
		offset int64
		err    error
	}
	done := make(chan outcome, 1)
	l.AppendAsync(ctx, key, value, func(offset int64, err error) { done <- outcome{offset, err} })
	o := <-done
	return o.offset, o.err
}

// AppendAsync appends a record, and calls done when it is committed or has failed. The calls are in
// the order of the appends. AppendAsync blocks until the Log has first reached a leader, and while too
// many appends are in flight.
//
// To keep that order, an append whose context ends also fails the appends that wait behind it.
func (l *Log) AppendAsync(ctx context.Context, key, value []byte, done func(offset int64, err error)) {
	l.AppendRecord(ctx, Record{Key: key, Value: value}, done)
}

// AppendRecord is AppendAsync for a record with headers or its own timestamp. A zero timestamp means
// now. Offset and Epoch are ignored.
func (l *Log) AppendRecord(ctx context.Context, r Record, done func(offset int64, err error)) {
	l.monitor.addPending(1)
	finished := func(offset int64, err error) {
		l.monitor.addPending(-1)
		switch {
		case errors.Is(err, kerr.MessageTooLarge), hasCode(err, record.MessageTooLarge):
			done(-1, tooLarge(r.size()))
		case errors.Is(err, kgo.ErrClientClosed):
			done(-1, fmt.Errorf("%w: %w", ErrClosed, err))
		case err != nil:
			done(-1, simplifyFor(appendingRoles, err))
		default:
			done(offset, nil)
		}
	}
	if r.needsOwnBatch() {
		finished(l.AppendBatch(ctx, r))
		return
	}
	topic, err := l.topicName(ctx)
	if err != nil {
		finished(-1, err)
		return
	}
	batched := &kgo.Record{Topic: topic, Key: r.Key, Value: r.Value, Timestamp: r.Timestamp}
	for _, h := range r.Headers {
		batched.Headers = append(batched.Headers, kgo.RecordHeader(h))
	}
	generation := l.order.begin()
	l.kafka.Produce(ctx, batched, func(appended *kgo.Record, err error) {
		defer l.order.end(generation)
		finished(appended.Offset, l.explainTimeout(ctx, err))
	})
}

// explainTimeout adds a wrong certificate or listener to the error of an append that has timed out.
// franz-go has only seen dials that it should retry.
func (l *Log) explainTimeout(ctx context.Context, err error) error {
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) && isWrongServer(l.Trouble()) {
		return l.requester.interrupted(ctx, err)
	}
	return err
}

// topicName returns the name of the topic, which franz-go needs. The first call asks the leader.
func (l *Log) topicName(ctx context.Context) (string, error) {
	if l.topic.Load() == nil {
		ctx, done := l.requester.untilClosed(ctx)
		defer done()

		err := l.requester.onLeader(ctx, func(k *conn, _ topology) error {
			l.topic.Store(new(k.topic))
			return nil
		})
		if hasCode(err, wire.TopicAuthorization) { // name the roles for an append, not those for Metadata
			err = checkFor(appendingRoles, int16(wire.TopicAuthorization), nil)
		}
		if err != nil {
			return "", err
		}
	}
	return *l.topic.Load(), nil
}

// AppendBatch appends the records atomically, after all appends that started before it, and returns the offset of the first. If
// the error matches ErrUnknownOutcome they may be committed; after any other error they are not.
func (l *Log) AppendBatch(ctx context.Context, records ...Record) (int64, error) {
	if len(records) == 0 {
		return -1, errors.New("a batch needs at least one record")
	}
	if err := l.order.wait(ctx); err != nil {
		return -1, err
	}

	ctx, done := l.requester.untilClosed(ctx)
	defer done()

	at, err := l.requester.write(ctx, &batchWrite{records: records})
	if err != nil {
		return -1, err
	}
	return at.offset, nil
}

// needsOwnBatch reports whether the record must bypass franz-go, for one of these reasons:
//   - It is too large to share a batch.
//   - It has a condition. An older leader would ignore the condition, and a failed condition would
//     reject the other records in the batch too.
//   - Its timestamp would overflow in franz-go, which counts nanoseconds in an int64.
//   - A header's name is not UTF-8. The leader rejects its whole batch, and franz-go would drop the reason.
func (r Record) needsOwnBatch() bool {
	overflows := !r.Timestamp.IsZero() && !time.Unix(0, r.Timestamp.UnixNano()).Equal(r.Timestamp)
	large := r.size()+perRecord+perHeader*len(r.Headers) > sharedBatch
	binaryName := slices.ContainsFunc(r.Headers, func(h Header) bool { return !utf8.ValidString(h.Key) })
	return large || r.conditional() || overflows || binaryName
}

func (r Record) conditional() bool {
	return slices.ContainsFunc(r.Headers, func(h Header) bool { return h.Key == HeaderIfUnchangedSince || h.Key == HeaderAlsoUnchanged })
}

func (r Record) size() int {
	size := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += len(h.Key) + len(h.Value)
	}
	return size
}

// produceTimeout is how long the leader may wait for a commit before the append is retried.
const produceTimeout = 3 * time.Second

// Records share batches of up to sharedBatch bytes, and larger records are sent alone. Larger batches
// gain nothing: on a slow network they delay each acknowledgement, and the followers' fetches.
const (
	sharedBatch = 512 << 10
	perRecord   = 128 // upper bound on the overhead of a batch and a record
	perHeader   = 10
)

// Flush waits until all appends have ended.
func (l *Log) Flush(ctx context.Context) error { return l.kafka.Flush(ctx) }

const (
	wantRole       = "this requires a user with the role "
	readingRoles   = "read, append or admin"
	appendingRoles = "append or admin, and keys that start with its write prefix, if it has one"
)

// simplifyFor is like simplify, for a request that needs one of the given user roles. It adds those
// roles to the message of an authorization error.
func simplifyFor(roles string, err error) error {
	for _, denied := range []*kerr.Error{kerr.TopicAuthorizationFailed, kerr.ClusterAuthorizationFailed} {
		if errors.Is(err, denied) {
			return &Error{Code: raft.ErrorCode(denied.Code), Message: wantRole + roles}
		}
	}
	return simplify(err)
}

// simplify strips the wrapping that the Kafka client adds to an error.
func simplify(err error) error {
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		return &Error{Code: raft.ErrorCode(e.Code), Message: e.Description}
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Addr != nil {
		return fmt.Errorf("%s: %w", op.Addr, op.Err)
	}
	return err
}
