package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// maxMarkAge is how long before the requested time a mark may be and still be used for the restore.
const maxMarkAge = 5 * time.Second

// Request selects the point to restore. The zero value selects the latest one.
type Request struct {
	History  string
	Chain    string
	ToTime   time.Time // restore to the last mark at or before this time
	ToOffset int64     // restore all records before this offset

	owner string // if set, the histories that an unattended restore of this owner does not need are ignored
}

func (r Request) String() string { return status.RestoreRequest(r.ToTime, r.ToOffset) }

// Point is a position in a chain to which a quorum can be restored.
type Point struct {
	Chain  *Chain
	Time   time.Time // the time of the last mark at or before Offset
	Offset int64

	source int // the number of the log object that has that mark
}

// AmbiguousError reports a request that has more than one possible result.
type AmbiguousError struct{ Reason string }

func (e *AmbiguousError) Error() string { return "ambiguous: " + e.Reason }

func ambiguous(reason string, args ...any) error {
	return &AmbiguousError{fmt.Sprintf(reason, args...)}
}

// Choose returns the points that match a request, best first. They are all the same state in different
// chains, so the caller can try the next if a chain turns out to be damaged. Choose never guesses, and
// never falls back to an older state.
func (c *Catalog) Choose(ctx context.Context, r Request, keys Keys) ([]Point, error) {
	points, err := c.choose(ctx, r, keys)
	if err != nil {
		return nil, cmp.Or(c.checkHidden(r, nil), err)
	}
	if err := c.checkHidden(r, points[0].Chain); err != nil {
		return nil, err
	}
	return points, nil
}

func (c *Catalog) choose(ctx context.Context, r Request, keys Keys) ([]Point, error) {
	chains, err := c.candidates(ctx, r, keys)
	if err != nil {
		return nil, err
	}
	ch := &chooser{catalog: c, keys: keys, chains: chains}
	var points []Point
	switch {
	case !r.ToTime.IsZero():
		points, err = ch.atTime(ctx, r.ToTime)
	case r.ToOffset > 0:
		points, err = ch.atOffset(ctx, r.ToOffset)
	default:
		points, err = ch.latest()
	}
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(points, func(a, b Point) int {
		return cmp.Or(b.Time.Compare(a.Time), b.Chain.From.Compare(a.Chain.From)) // a newer chain has less to replay
	})
	best := points[0]
	for _, other := range chains {
		rival := slices.ContainsFunc(points, func(p Point) bool { return p.Chain == other })
		if other != best.Chain && (rival || other.overlaps(best.Chain)) {
			if err := ch.compare(ctx, best, other); err != nil {
				return nil, err
			}
		}
	}
	return slices.DeleteFunc(points, func(p Point) bool { return p.Offset != best.Offset }), nil
}

type chooser struct {
	catalog *Catalog
	keys    Keys
	chains  []*Chain
}

func (ch *chooser) latest() ([]Point, error) {
	top := slices.MaxFunc(ch.chains, func(a, b *Chain) int { return cmp.Or(a.end().Compare(b.end()), a.To.Compare(b.To)) })
	var points []Point
	for _, c := range ch.chains {
		switch {
		case c.end() != top.end() && c.From.After(top.To) && !c.fromWrongClock():
			return nil, ambiguous("the quorum was rolled back, so name a time, an offset or a chain: %s ends at offset %d at %s, "+
				"but the later %s ends at offset %d", top.path(), top.ToOffset, FormatTime(top.To), c.path(), c.ToOffset)
		case c.end() == top.end() && c.damage == nil:
			points = append(points, c.lastPoint())
		}
	}
	if len(points) == 0 {
		return nil, ch.catalog.withLastGoodPoint(top, top.intact, top.damage)
	}
	return points, nil
}

func (c *Chain) lastPoint() Point { return Point{c, c.To, c.ToOffset, len(c.log) - 1} }

func (ch *chooser) atTime(ctx context.Context, t time.Time) ([]Point, error) {
	var points []Point
	var before, after time.Time // the nearest marks on each side of t, for the error message
	var failure error
	for _, c := range ch.chains {
		p, next, err := ch.marksAround(ctx, c, t)
		if err != nil {
			failure = err
		} else if t.Sub(p.Time) <= maxMarkAge {
			points = append(points, p)
		}
		if p.Time.After(before) {
			before = p.Time
		}
		if !next.IsZero() && (after.IsZero() || next.Before(after)) {
			after = next
		}
	}
	// A chain could not be read. Do not settle for a chain that ended before t, because the unreadable one
	// may have a mark closer to t.
	if failure != nil {
		points = slices.DeleteFunc(points, func(p Point) bool { return p.Chain.To.Before(t) })
	}
	if len(points) > 0 {
		return points, nil
	} else if failure != nil {
		return nil, failure
	}
	if p, unchanged := ch.acrossHole(ctx, t); unchanged {
		return []Point{p}, nil
	}
	var nearest []string
	for _, m := range []time.Time{before, after} {
		if !m.IsZero() {
			nearest = append(nearest, FormatTime(m))
		}
	}
	return nil, fmt.Errorf("the backup does not cover %s; nearest covered: %s", FormatTime(t), strings.Join(nearest, " and "))
}

// marksAround returns the chain's last mark at or before t, and the time of its first mark after t.
// Either may be zero. A mark records the high watermark at a point in time.
func (ch *chooser) marksAround(ctx context.Context, c *Chain, t time.Time) (p Point, next time.Time, err error) {
	if t.Before(c.From) {
		return Point{}, c.From, nil
	} else if t.Sub(c.To) > maxMarkAge {
		return Point{Time: c.To}, time.Time{}, nil
	}
	// Find the first object whose last mark is at or after t. The wanted mark is in that object, or is the
	// last mark of the object before it.
	reaches := sort.Search(len(c.log)-1, func(i int) bool { return c.log[i].time >= t.UnixMilli() })
	for i := reaches; i >= 0 && p.Chain == nil; i-- {
		o, err := ch.read(ctx, c, i)
		if err != nil {
			return Point{}, time.Time{}, err
		}
		for _, m := range o.Marks {
			if at := unixMilli(m.Time); !at.After(t) {
				p = Point{c, at, m.Offset, i}
			} else if next.IsZero() {
				next = at
			}
		}
	}
	return p, next, nil
}

func (ch *chooser) atOffset(ctx context.Context, offset int64) ([]Point, error) {
	var points []Point
	var failure error
	var ranges []string
	for _, c := range ch.chains {
		ranges = append(ranges, fmt.Sprintf("%d to %d", c.FromOffset, c.ToOffset))
		if offset < c.FromOffset || offset > c.ToOffset {
			continue
		}
		b, err := ch.batchBefore(ctx, c, offset)
		switch {
		case err != nil:
			failure = err
		case b.end != offset:
			return nil, fmt.Errorf("offset %d is inside a batch of %s: restore to offset %d or %d", offset, c.path(), b.base, b.end)
		default:
			points = append(points, Point{c, b.marked, offset, b.source})
		}
	}
	if len(points) > 0 {
		return points, nil
	}
	return nil, cmp.Or(failure, fmt.Errorf("the backup does not cover offset %d, only %s", offset, strings.Join(slices.Compact(ranges), ", ")))
}

// compare returns an AmbiguousError if the other chain disagrees with p's chain about the log up to p.
// It compares the last batch that both chains have.
func (ch *chooser) compare(ctx context.Context, p Point, other *Chain) error {
	offset := min(p.Offset, other.ToOffset)
	if offset < max(p.Chain.FromOffset, other.FromOffset) || other.intact == 0 {
		return nil // they have no readable batch in common
	}
	a, errA := ch.batchBefore(ctx, p.Chain, offset)
	b, errB := ch.batchBefore(ctx, other, offset)
	if failed, ok := errors.AsType[*StoreError](errors.Join(errA, errB)); ok && !errors.Is(failed, fs.ErrPermission) {
		return failed
	}
	if errA != nil || errB != nil {
		return nil //nolint:nilerr // a damaged or archived chain proves nothing; the restore reports it if it needs that object
	}
	if a.end != b.end || a.epoch != b.epoch || a.crc != b.crc && a.crc != 0 && b.crc != 0 {
		return ambiguous("two chains have different records before offset %d, so name a time or a chain: %s (from %s) and %s (from %s)",
			offset, p.Chain.path(), FormatTime(p.Chain.From), other.path(), FormatTime(other.From))
	}
	return nil
}

// batchID identifies a batch.
type batchID struct {
	base, end int64
	epoch     raft.Epoch
	crc       uint32    // 0 if unknown
	marked    time.Time // the time of the last mark at or before the batch's end
	source    int       // the number of the log object that has that mark
}

// batchBefore finds the batch that contains offset-1. The offset must be within the chain's range.
func (ch *chooser) batchBefore(ctx context.Context, c *Chain, offset int64) (batchID, error) {
	i := sort.Search(len(c.log), func(i int) bool { return c.log[i].end >= offset })
	o, err := ch.read(ctx, c, i)
	if err != nil {
		return batchID{}, err
	}
	if i == 0 {
		return batchID{end: offset, epoch: c.log[0].epoch, crc: c.manifest.LastCRC, marked: c.From}, nil
	}
	id := batchID{marked: unixMilli(c.log[i-1].time), source: i - 1}
	for _, m := range o.Marks {
		if m.Offset <= offset {
			id.marked, id.source = unixMilli(m.Time), i
		}
	}
	body, err := newDecoder().decode(o)
	if err != nil {
		return batchID{}, err
	}
	for h, err := range record.Headers(body) {
		if err == nil && h.NextOffset() >= offset {
			id.base = h.BaseOffset
			id.end = h.NextOffset()
			id.epoch = h.Epoch
			id.crc = h.CRC
			return id, nil
		}
	}
	return batchID{}, damaged(o.Name, "does not contain offset %d", offset-1)
}

// read fetches and decrypts object i of a chain's log. It fails if that object or an earlier one is
// missing.
func (ch *chooser) read(ctx context.Context, c *Chain, i int) (*object, error) {
	if i >= c.intact {
		return nil, ch.catalog.withLastGoodPoint(c, c.intact, c.damage)
	}
	o, err := fetch(ctx, ch.catalog.store, c.logName(i))
	if err == nil {
		err = o.decrypt(ch.keys)
	}
	if err != nil {
		return nil, ch.catalog.withLastGoodPoint(c, i, err)
	}
	return o, nil
}

// withLastGoodPoint extends a DamageError with the last point before the damage that can still be
// restored. good is how many of the chain's log objects are usable. Other errors, and that of a
// wrong key, are returned unchanged.
func (c *Catalog) withLastGoodPoint(chain *Chain, good int, err error) error {
	if damage, ok := errors.AsType[*DamageError](err); !ok || damage.WrongKey {
		return err
	}
	var last logEntry
	for _, other := range c.history(chain.history).Chains {
		n := other.intact
		if other == chain {
			n = good
		}
		if n > 0 && !other.From.After(chain.From) && other.log[n-1].time >= last.time {
			last = other.log[n-1]
		}
	}
	if last.end == 0 {
		return err
	}
	return fmt.Errorf("%w; the last point before it is %s, or offset %d", err, FormatTime(unixMilli(last.time)), last.end)
}
