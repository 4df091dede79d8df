package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/follow"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/history"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// End returns the offset after the last committed record. It waits for an election to finish, and for
// the new leader to commit its first record: before that, the leader does not know what is committed.
func (l *Log) End(ctx context.Context) (int64, error) {
	ctx, done := l.requester.UntilClosed(ctx)
	defer done()

	end, err := history.End(ctx, l.requester)
	if err != nil {
		return -1, exported(err)
	}
	return end.Offset, nil
}

// ReadOptions select what Records yields. The zero value selects everything that is committed now.
type ReadOptions struct {
	From   int64 // first offset, or FromLatest; 0: from the beginning
	Follow bool  // wait for new records, until the context ends
	// AllowStale lets the read begin without a leader. It then reads the committed records of one member, chosen as for
	// TableOptions.AllowStale, and fails if that member does. With Follow it waits for a leader after them. See Log.Stale.
	AllowStale bool
}

// Records yields the records of the log in order. It stops after an error.
//
// Without Follow, it ends at what was committed when it began. But if compaction has removed records, their replacements may
// be beyond that end, so Records goes on until it has them: it never omits a key.
func (l *Log) Records(ctx context.Context, o ReadOptions) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		enough := errors.New("enough")
		err := l.records(ctx, o, func(r Record) error {
			if !yield(r, nil) {
				return enough
			}
			return nil
		})
		if err != nil && !errors.Is(err, enough) {
			yield(Record{}, exported(err))
		}
	}
}

func (l *Log) records(ctx context.Context, o ReadOptions, f func(Record) error) error {
	s := span{from: o.From, until: -1, complete: true}
	if o.From == 0 {
		s.from = FromEarliest
	}
	if o.Follow && !o.AllowStale {
		return l.read(ctx, s, f)
	}
	end, source, err := l.endOrCopy(ctx, o.AllowStale)
	if err != nil {
		return err
	}
	if source != nil {
		defer source.Close()
	}
	if s.from == FromLatest {
		s.from = end
	}
	if !o.Follow {
		s.until = end
	}
	if !o.Follow && s.from > end {
		return &Error{Code: raft.OffsetOutOfRange, Message: fmt.Sprintf("the log ends at offset %d", end)}
	}
	s.source = source
	return l.read(ctx, s, f)
}

// endOrCopy returns the end of the log. It also returns a member's copy if the end is that of the copy.
func (l *Log) endOrCopy(ctx context.Context, allowStale bool) (end int64, source *follow.Copy, err error) {
	fromLeader := func(ctx context.Context) (err error) {
		end, err = l.End(ctx)
		return err
	}
	if !allowStale {
		err = fromLeader(ctx)
		return end, nil, err
	}

	ctx, done := l.requester.UntilClosed(ctx)
	defer done()

	l.requester.Monitor.AddPending(1)
	defer l.requester.Monitor.AddPending(-1)
	source, err = follow.LeaderOrCopy(ctx, l.requester, l.requester.Settings().Timeout/3, history.LogOffset{}, fromLeader)
	if source != nil {
		end = source.End
	}
	return end, source, err
}

// Read calls f for each record in order. It starts at the offset given to OpenLog, and stops before
// the offset until, or never if until is negative. If f returns an error, Read stops and returns it.
//
// Compaction may replace a record before until by one after it, and Read then misses that key. To get all keys, use Records.
func (l *Log) Read(ctx context.Context, until int64, f func(Record) error) error {
	return exported(l.read(ctx, span{from: l.from, until: until}, f))
}

// Compacted reports whether the current or last read has skipped offsets that compaction removed. A reader that resumed from an
// offset may then have missed tombstones, which are kept only for delete.retention.ms.
func (l *Log) Compacted() bool { return l.compacted.Load() }

// Stale reports whether the current or last read began without a leader (see ReadOptions.AllowStale). If so, lastContact is when
// the member that served it was last up to date, or zero if that is unknown.
func (l *Log) Stale() (lastContact time.Time, stale bool) {
	if source := l.stale.Load(); source != nil {
		return source.CurrentAt, true
	}
	return time.Time{}, false
}

// span is the part of the log that a read covers.
type span struct {
	from     int64        // an offset, FromEarliest or FromLatest
	until    int64        // negative: no end
	complete bool         // until moves on to include the records that have replaced compacted ones
	source   *follow.Copy // set for a stale read
}

func (l *Log) read(ctx context.Context, s span, f func(Record) error) (err error) {
	ctx, done := l.requester.UntilClosed(ctx)
	defer done()

	if s.from == FromLatest {
		if s.from, err = l.End(ctx); err != nil {
			return err
		}
	}
	r := follow.NewReader(l.requester, follow.Options{})
	defer r.Disconnect()
	r.StartAt(max(s.from, 0))
	r.ReadUntil(s.until)
	if s.source != nil && s.from < s.source.End {
		r.Pin(s.source)
	}
	l.stale.Store(s.source)
	l.compacted.Store(false)
	pending := 1
	if s.until < 0 {
		pending = 0 // a read that follows the log may wait forever, so it is exempt from the idle timeout
	}
	// End by the reader's position, not by the offset of the last record: compaction may have removed the
	// records just before the offset until.
	for s.until < 0 || r.Position.Offset < s.until {
		l.requester.Monitor.AddReading(pending)
		got, err := r.Next(ctx)
		l.requester.Monitor.AddReading(-pending)
		switch {
		case s.from == FromEarliest && r.Position.LastEpoch < 0 && r.Position.Offset < got.LogStart:
			r.Position.Offset = got.LogStart // with topic.mode=opaque, old records are deleted
			continue
		case err != nil:
			return err
		case got.Gap:
			l.compacted.Store(true)
		}
		if got.Gap && s.complete && s.until >= 0 {
			// The member's snapshot, and so every replacement, ends before its high watermark.
			s.until = max(s.until, got.End)
			r.ReadUntil(s.until)
		}
		err = got.Each(func(b record.Batch, rec record.Record) error {
			if s.until >= 0 && rec.Offset >= s.until {
				return nil
			}
			return f(recordOf(b, rec))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func recordOf(b record.Batch, r record.Record) Record {
	out := Record{Offset: r.Offset, Epoch: int32(b.Epoch), Timestamp: time.UnixMilli(r.Timestamp), Key: r.Key, Value: r.Value}
	for _, h := range r.Headers() {
		out.Headers = append(out.Headers, Header(h))
	}
	return out
}
