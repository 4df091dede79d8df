package follow

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/dial"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/history"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/session"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// ErrUnreadable means that a member has sent a corrupt batch.
var ErrUnreadable = failure.Final("unreadable record batch")

const (
	fetchMaxBytes = 4 << 20

	// fetchVersion is the newest version of Fetch that identifies the topic by name. Later versions would
	// need a lookup of the topic's id.
	fetchVersion = 12
	// fetchVersionNoRedirect is the newest version in which the leader cannot redirect a reader to another
	// member (KIP-392).
	fetchVersionNoRedirect = 10
)

// Reader fetches the log in order. One goroutine owns it, except for the methods that say otherwise.
type Reader struct {
	Position history.Cursor
	// StateOnly says that the caller needs only the latest values from the next Fetch.
	StateOnly bool

	requester *session.Requester
	settings  *dial.Settings
	stream    *session.Stream
	ofTable   bool   // the reader sends a wire.Filter to members that serve one
	prefix    string // of that filter; another reader sends one if this is set

	// requested is when the latest Fetch was attempted. It dates all of its parts, because a part may
	// have waited in the socket.
	requested time.Time
	route

	// Other goroutines may set these.
	wanted      atomic.Int64              // a caller waits for the reader to reach this committed offset
	leaderUntil atomic.Pointer[time.Time] // until this time the reader fetches only from the leader
	lastWrite   atomic.Pointer[time.Time] // when the Table's latest write began
	writes      atomic.Int32              // the Table's writes in progress, which will wait for the reader
}

// Options configure a Reader. The zero value reads all records.
type Options struct {
	Prefix string // members may leave out the records of other keys
	// OfTable is for a reader that keeps following the log. It settles at a member, and the session
	// keeps a standby connection for it.
	OfTable bool
	Brief   bool // it accepts no redirect at first
}

// Fetched is the result of one Fetch.
type Fetched struct {
	Requested time.Time
	Retried   bool           // an earlier attempt has failed
	Member    string         // the address that sent the batches
	From      int64          // the reader's offset before the Fetch; the first batch may start earlier
	Batches   []record.Batch // without control batches
	End       int64          // the high watermark of the member that responded
	LogStart  int64
	Gap       bool      // compaction or a recovery may have removed records after the offset From
	Scan      wire.Scan // zero unless the reader is a Table's
}

// fetchResponse is what a Fetch response says about the quorum's partition.
type fetchResponse struct {
	kmsg.FetchResponseTopicPartition
	scan *wire.Scan // nil unless the member has served a Table's filter
}

// NewReader returns a Reader at offset 0, which is not connected yet. Call Disconnect when done.
func NewReader(q *session.Requester, o Options) *Reader {
	r := &Reader{requester: q, settings: q.Settings(), stream: q.NewStream(o.OfTable), ofTable: o.OfTable, prefix: o.Prefix}
	if o.Brief {
		r.stayUntil = time.Now().Add(stayFor)
	}
	r.StartAt(0)
	return r
}

// StartAt sets the position. No Fetch may be in flight: see finishFetch.
func (r *Reader) StartAt(offset int64) {
	r.Position = history.Cursor{LogOffset: history.LogOffset{Epoch: -1, Offset: offset}, LastEpoch: -1}
}

// Pin makes the reader fetch from one member's copy, without a leader and without retries. That lasts until the reader has
// reached the end of the copy, or is disconnected.
func (r *Reader) Pin(c *Copy) {
	r.Disconnect()
	r.enter(onCopy)
	r.stream.Pin(c.conn)
	r.Position.Cluster = c.conn.Cluster
}

// Disconnect closes the reader's connection. Its next Fetch would go to the leader.
func (r *Reader) Disconnect() {
	r.stream.Disconnect()
	r.enter(atLeader)
}

// Next fetches the next batches, with retries. The result has no batches if nothing was committed
// within session.FetchWait. It may also be empty right after a leader change: if the reader has reached the
// offset of Want, Next only verifies the position and does not wait for records.
func (r *Reader) Next(ctx context.Context) (f Fetched, err error) {
	if r.state == onCopy {
		return r.nextOfCopy(ctx)
	}
	retried := false
	err = r.requester.Retry(ctx, func() (err error) {
		if !r.stream.InParts() {
			r.requested = time.Now()
		}
		f, err = r.attempt(ctx)
		f.Requested, f.Retried = r.requested, retried
		retried = true
		return err
	})
	return f, err
}

func (r *Reader) nextOfCopy(ctx context.Context) (Fetched, error) {
	requested := time.Now()
	var p fetchResponse
	err := r.stream.Do(ctx, false, func(k *session.Conn) (err error) {
		p, err = r.fetch(k, fetchVersion, 0)
		return err
	})
	if err != nil && ctx.Err() != nil {
		err = r.requester.Interrupted(ctx, nil)
	}
	if err != nil {
		return Fetched{LogStart: p.LogStartOffset}, err
	}
	f, err := r.parse(p)
	f.Requested = requested
	if r.Position.Offset >= f.End {
		r.Disconnect()
	}
	return f, err
}

// fetch sends one Fetch. The request carries the epoch in which the position was verified, so a member
// rejects it after any later election.
func (r *Reader) fetch(k *session.Conn, version int16, wait time.Duration) (fetchResponse, error) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.CurrentLeaderEpoch = r.Position.Epoch
	p.FetchOffset = r.Position.Offset
	p.PartitionMaxBytes = fetchMaxBytes
	req, resp := kmsg.NewPtrFetchRequest(), kmsg.NewPtrFetchResponse()
	req.Version = fetchVersion
	req.MaxWaitMillis = int32(wait.Milliseconds())
	req.MinBytes = 1
	req.MaxBytes = fetchMaxBytes
	req.Rack = r.settings.Rack
	req.Topics = []kmsg.FetchRequestTopic{{Topic: k.Topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	if r.state == onCopy {
		wire.MarkStale(&req.UnknownTags)
	}
	extra := wait - r.impatience()
	var err error
	if r.ofTable || r.prefix != "" {
		err = r.stream.Fetch(req, r.filter(version == fetchVersionNoRedirect), extra, resp, r.isBehind)
	} else {
		err = k.RequestBetween(req, fetchVersionNoRedirect, version, extra, resp)
	}
	if err == nil {
		err = failure.CheckFor(failure.NeedsReader, resp.ErrorCode, nil)
	}
	if err == nil && (len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1) {
		err = failure.ErrNoPartition
	}
	if err != nil {
		return fetchResponse{}, err
	}
	got := fetchResponse{FetchResponseTopicPartition: resp.Topics[0].Partitions[0], scan: wire.ScanOf(resp)}
	if got.ErrorCode != 0 && resp.ThrottleMillis > 0 {
		return got, failure.Check(got.ErrorCode, new("the member has as many readers as max.connections allows: add observers"))
	}
	if raft.ErrorCode(got.ErrorCode) == raft.OffsetOutOfRange {
		return got, failure.Check(got.ErrorCode, new(fmt.Sprintf("offset %d is not in the log, which has the offsets from %d on",
			r.Position.Offset, got.LogStartOffset)))
	}
	if raft.ErrorCode(got.ErrorCode) == wire.TopicAuthorization && resp.Version < fetchVersion {
		return got, failure.CheckFor(failure.NeedsReader+", and without read prefixes", got.ErrorCode, nil) // the response has no message
	}
	return got, failure.CheckFor(failure.NeedsReader, got.ErrorCode, wire.FetchMessageOf(resp))
}

// parse checks the batches of a response, and advances the reader's position past all of them,
// including batches without records and those that the filter has left out.
func (r *Reader) parse(p fetchResponse) (Fetched, error) {
	f := Fetched{Member: r.stream.Member(), From: r.Position.Offset, End: p.HighWatermark, LogStart: p.LogStartOffset}
	next, epoch := r.Position.Offset, r.Position.LastEpoch
	for b, err := range record.All(p.RecordBatches) {
		if err != nil {
			return Fetched{}, fmt.Errorf("%w at offset %d: %w", ErrUnreadable, next, err)
		}
		if b.NextOffset() <= next {
			continue
		}
		// An empty batch usually shows that compaction has removed records. But before Fetch version 11, a
		// member also replaces each control batch by an empty one, and that is no gap. The empty batch that
		// marks the end of a snapshot looks the same, but is always alone in its response.
		hidden := b.Count == 0 && b.LastOffsetDelta == 0 && b.ProducerID < 0 && b.Size < len(p.RecordBatches)
		f.Gap = f.Gap || b.BaseOffset > next || (!hidden && int64(b.Count) < b.NextOffset()-b.BaseOffset)
		next, epoch = b.NextOffset(), int32(b.Epoch)
		if !b.IsControl() {
			f.Batches = append(f.Batches, b)
		}
	}
	if s := p.scan; s != nil {
		f.Scan = *s
		if s.Next > next {
			next, epoch = s.Next, int32(s.Epoch)
		}
		f.Gap = s.SnapshotEnd > 0 || next/record.JumpUnit > f.From/record.JumpUnit
	}
	if m := r.requester.Monitor; next > f.From && m.AwaitsRecords() {
		m.Attempted(true)
	}
	r.Position.Offset, r.Position.LastEpoch = next, epoch
	return f, nil
}

// Each calls visit for every record from offset f.From on. A record's bytes point into the response,
// and are not copied.
func (f Fetched) Each(visit func(record.Batch, record.Record) error) error {
	for _, b := range f.Batches {
		for rec, err := range b.Records() {
			if err != nil {
				return fmt.Errorf("%w at offset %d: %w", ErrUnreadable, b.BaseOffset, err)
			}
			if rec.Offset >= f.From {
				if err := visit(b, rec); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
