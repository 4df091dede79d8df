package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Record is one record of the log as a reader sees it.
type Record struct {
	Offset    int64
	Epoch     int32
	Timestamp time.Time
	Key       []byte // nil: none
	Value     []byte // nil: none (with a key: it is deleted)
	Headers   []Header
}

// Header is a name and a value attached to a record.
type Header struct {
	Key   string
	Value []byte
}

// MaxRecordBytes is the largest size of a record, including key, value, headers and their length
// prefixes. No quorum's message.max.bytes allows more.
const MaxRecordBytes = 8 << 20

// Log appends to and reads the log through CLIENT listeners, like any Kafka client. Its methods are
// safe for concurrent use, except that only one read may run at a time. Call Close when done.
type Log struct {
	kafka   *kgo.Client
	large   *largeRecords
	barrier *barrier
	topic   string
	from    int64
	monitor *monitor

	servers *servers
}

// servers are the bootstrap servers of a Log.
type servers struct {
	client    *Client
	addresses []string
}

// wantTLS reports whether one of the servers requires TLS.
func (s *servers) wantTLS(ctx context.Context) bool {
	return slices.ContainsFunc(s.addresses, func(address string) bool { return s.client.wantsTLS(ctx, address) })
}

// largeRecords is a second Kafka client, for records that exceed the batch size of the first. It is
// created on first use.
type largeRecords struct {
	options []kgo.Opt
	mu      sync.Mutex
	kafka   *kgo.Client
}

// OpenLog returns a Log without connecting yet. from is where Read starts: an offset, FromEarliest or
// FromLatest.
func (c *Client) OpenLog(bootstrap []string, from int64) (*Log, error) {
	l := &Log{topic: c.topic(), from: from, monitor: &monitor{}, barrier: &barrier{}, servers: &servers{c, bootstrap}}
	options := []kgo.Opt{
		kgo.SeedBrokers(bootstrap...),
		kgo.ClientID(clientID),
		kgo.DefaultProduceTopic(c.topic()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0),
		kgo.MaxBufferedRecords(10000),
		kgo.MaxBufferedBytes(16 << 20),
		kgo.ProducerBatchMaxBytes(sharedBatch),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		kgo.AllowIdempotentProduceCancellation(), // an append ends with its context, even if its outcome is unknown
		kgo.RequestRetries(math.MaxInt),          // an election outlasts the default of 20; the caller's context is the limit
		// A frozen or dead member does not respond. After this timeout the other members have elected a new
		// leader.
		kgo.ProduceRequestTimeout(3 * time.Second),
		kgo.RequestTimeoutOverhead(3 * time.Second),
		kgo.MetadataMinAge(100 * time.Millisecond),  // look for a new leader at once, not only after 2.5 s
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), // an offset that does not exist is an error, not another offset
		// Control records are not returned, but the reader needs them to see that it has reached the end.
		kgo.KeepControlRecords(),
		kgo.Dialer(l.monitor.watch(func(ctx context.Context, _, host string) (net.Conn, error) { return c.connect(ctx, host) })),
	}
	options = append(options, c.saslOptions()...)
	var err error
	if l.kafka, err = kgo.NewClient(options...); err != nil {
		return nil, err
	}
	l.large = &largeRecords{options: append(options, kgo.ProducerBatchMaxBytes(MaxRecordBytes))}
	return l, nil
}

// Trouble returns the last error from a member, or the last connection failure. It explains a timeout:
// the Kafka client retries until the context ends, and then reports only that.
func (l *Log) Trouble() error { return l.monitor.lastError() }

// Where Read begins.
const (
	FromLatest   int64 = -1
	FromEarliest int64 = -2
)

func offset(from int64) kgo.Offset {
	switch from {
	case FromLatest:
		return kgo.NewOffset().AtEnd()
	case FromEarliest:
		return kgo.NewOffset().AtStart()
	default:
		return kgo.NewOffset().At(from)
	}
}

// Close closes all connections.
func (l *Log) Close() {
	l.kafka.Close()
	l.large.close()
}

// Ping checks that a bootstrap server responds, so that a wrong address is reported at once instead of
// after all retries. A server that times out is retried after the others, until the context ends.
func (l *Log) Ping(ctx context.Context) error {
	for {
		err := l.kafka.Ping(ctx)
		if err == nil {
			return nil
		}
		if _, closed := errors.AsType[*kgo.ErrFirstReadEOF](err); closed {
			if l.servers.wantTLS(ctx) {
				return errWantsTLS
			}
			return errors.New("the connection was closed: use the CLIENT address of a member")
		}
		if !expired(ctx) && !l.monitor.anySilent() {
			return simplify(err)
		}
		if !pause(ctx, retryAfter) {
			return errors.New("the time is up: use the CLIENT address of a member")
		}
	}
}

// SilenceError is the cause of a context that WithSilence has canceled.
type SilenceError struct{ Limit time.Duration }

func (e *SilenceError) Error() string { return fmt.Sprintf("nothing came for %s", e.Limit) }

// WithSilence returns a context with an idle timeout, for appends and reads that may run as long as
// they make progress. It is canceled, with a *SilenceError as its cause, when requests have been
// pending for the limit and no byte of them or of their responses was transferred. Time without
// pending requests does not count.
func (l *Log) WithSilence(parent context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	go func() {
		for pause(ctx, max(limit-l.monitor.idleTime(), time.Millisecond)) {
			if l.monitor.idleTime() >= limit {
				cancel(&SilenceError{limit})
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// Append appends one record and waits until it is committed. It returns its offset.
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
// the order of the appends. AppendAsync blocks while too many appends are in flight.
func (l *Log) AppendAsync(ctx context.Context, key, value []byte, done func(offset int64, err error)) {
	l.AppendRecord(ctx, Record{Key: key, Value: value}, done)
}

// AppendRecord is AppendAsync for a record with headers or its own timestamp. A zero timestamp means
// now. Offset and Epoch are ignored.
func (l *Log) AppendRecord(ctx context.Context, record Record, done func(offset int64, err error)) {
	r := &kgo.Record{Key: record.Key, Value: record.Value, Timestamp: record.Timestamp}
	size := len(r.Key) + len(r.Value)
	for _, h := range record.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader(h))
		size += len(h.Key) + len(h.Value)
	}
	l.monitor.addPending(1)
	finished := func(r *kgo.Record, err error) {
		l.monitor.addPending(-1)
		switch {
		case errors.Is(err, kerr.MessageTooLarge):
			done(-1, &Error{Code: raft.ErrorCode(kerr.MessageTooLarge.Code), Message: fmt.Sprintf("key, value and headers have %d bytes: "+
				"including length prefixes, a record may take %d, or less where message.max.bytes is lower", size, MaxRecordBytes)})
		case err != nil:
			done(-1, simplifyFor(appendingRoles, err))
		default:
			done(r.Offset, nil)
		}
	}
	if size+perRecord+perHeader*len(r.Headers) <= sharedBatch {
		generation := l.barrier.begin()
		l.kafka.Produce(ctx, r, func(r *kgo.Record, err error) {
			defer l.barrier.end(generation)
			finished(r, err)
		})
		return
	}
	// Send it alone, after all earlier appends have ended and before any later one starts.
	large, err := l.large.client()
	if err == nil {
		err = l.barrier.wait(ctx)
	}
	if err == nil {
		err = large.ProduceSync(ctx, r).FirstErr()
	}
	finished(r, err)
}

// Records share batches of up to this size, and larger records are sent alone. Larger batches gain
// nothing: on a slow network they delay each acknowledgement, and the followers' fetches.
const (
	sharedBatch = 512 << 10
	perRecord   = 128 // upper bound on the overhead of a batch and a record
	perHeader   = 10
)

func (l *largeRecords) client() (*kgo.Client, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.kafka != nil {
		return l.kafka, nil
	}
	var err error
	l.kafka, err = kgo.NewClient(l.options...)
	return l.kafka, err
}

func (l *largeRecords) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.kafka != nil {
		l.kafka.Close()
	}
}

// Flush waits until all appends have ended.
func (l *Log) Flush(ctx context.Context) error { return l.kafka.Flush(ctx) }

// End returns the offset after the last committed record. It waits for an election to finish, and for
// the new leader to commit its first record: before that, the leader does not know what is committed.
func (l *Log) End(ctx context.Context) (int64, error) {
	l.monitor.addPending(1)
	defer l.monitor.addPending(-1)
	var why error
	for {
		end, err := l.end(ctx)
		if err == nil {
			return end, nil
		}
		if why == nil || !expired(ctx) { // prefer the previous error to that of an attempt that the context cut short
			why = err
		}
		if code, ok := errors.AsType[*kerr.Error](err); ok && !code.Retriable || !pause(ctx, retryAfter) {
			break
		}
	}
	if trouble := l.Trouble(); trouble != nil && expired(ctx) {
		return -1, trouble
	}
	if silence, ok := errors.AsType[*SilenceError](context.Cause(ctx)); ok {
		return -1, silence
	}
	return -1, simplifyFor(readingRoles, why)
}

func (l *Log) end(ctx context.Context) (int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp = wire.TimestampLatest
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: l.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, l.kafka)
	if err != nil {
		return -1, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return -1, fmt.Errorf("the end of topic %s was not answered", l.topic)
	}
	got := resp.Topics[0].Partitions[0]
	return got.Offset, kerr.ErrorForCode(got.ErrorCode)
}

// ReadOptions select what Records yields. The zero value selects everything that is committed now.
type ReadOptions struct {
	From   int64 // first offset, or FromLatest; 0: from the beginning
	Follow bool  // wait for new records, until the context ends
}

// Records yields the records of the log in order. It stops after an error.
func (l *Log) Records(ctx context.Context, o ReadOptions) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		until := int64(-1)
		if !o.Follow {
			var err error
			if until, err = l.End(ctx); err != nil {
				yield(Record{}, err)
				return
			}
			if o.From == FromLatest || o.From == until || until == 0 {
				return
			}
			if o.From > until {
				yield(Record{}, &Error{Code: raft.OffsetOutOfRange, Message: fmt.Sprintf("the log ends at offset %d", until)})
				return
			}
		}
		if o.From == 0 {
			o.From = FromEarliest
		}
		enough := errors.New("enough")
		err := l.read(ctx, o.From, until, func(r Record) error {
			if !yield(r, nil) {
				return enough
			}
			return nil
		})
		if err != nil && !errors.Is(err, enough) {
			yield(Record{}, err)
		}
	}
}

// Read calls f for each record in order, from the offset given to OpenLog up to until (exclusive;
// negative: no end). If f returns an error, Read stops and returns it. Records is the same as an
// iterator.
func (l *Log) Read(ctx context.Context, until int64, f func(Record) error) error {
	return l.read(ctx, l.from, until, f)
}

func (l *Log) read(ctx context.Context, from, until int64, f func(Record) error) error {
	l.kafka.AddConsumePartitions(map[string]map[int32]kgo.Offset{l.topic: {0: offset(from)}})
	defer l.kafka.RemoveConsumePartitions(map[string][]int32{l.topic: {0}})
	for {
		if until >= 0 { // a reader that follows the log may wait for ever
			l.monitor.addPending(1)
		}
		fetches := l.kafka.PollFetches(ctx)
		if until >= 0 {
			l.monitor.addPending(-1)
		}
		if err := ctx.Err(); err != nil {
			if silence, ok := errors.AsType[*SilenceError](context.Cause(ctx)); ok {
				return silence
			}
			return err
		}
		for _, e := range fetches.Errors() {
			if code, ok := errors.AsType[*kerr.Error](e.Err); ok && !code.Retriable {
				return simplifyFor(readingRoles, e.Err)
			}
			// A connection failure or an election: franz-go retries until the context ends.
		}
		for records := fetches.RecordIter(); !records.Done(); {
			r := records.Next()
			if until >= 0 && r.Offset >= until {
				return nil
			}
			if !r.Attrs.IsControl() {
				if err := f(recordOf(r)); err != nil {
					return err
				}
			}
			if until >= 0 && r.Offset+1 >= until {
				return nil
			}
		}
	}
}

func recordOf(r *kgo.Record) Record {
	out := Record{Offset: r.Offset, Epoch: r.LeaderEpoch, Timestamp: r.Timestamp, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		out.Headers = append(out.Headers, Header(h))
	}
	return out
}

const (
	wantRole       = "this requires a user with the role "
	readingRoles   = "read, append or admin"
	appendingRoles = "append or admin"
)

// simplifyFor is simplify for a request that needs one of these roles. An authorization error names
// them.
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
