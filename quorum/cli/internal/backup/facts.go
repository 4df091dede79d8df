package backup

import (
	"context"
	"errors"
	"fmt"
	"sort"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// facts is all that the rules know about a location. A failed read is a fact too: only a rule decides whether it matters.
type facts struct {
	request Request
	now     time.Time

	objects   int    // number of objects listed, including unrelated ones
	example   string // the name of one of them
	histories []*History
	hidden    []hiddenFolder

	emptyOrigins map[string]bool // origins without a client's record; known only if the request must choose between origins
	offers       map[*Chain]offer
	batches      map[chainOffset]batchRead // the batches by which two chains are compared
}

// offer is what one chain has for the request.
type offer struct {
	point       *Point // nil if the chain has none
	unconfirmed error  // why the point lacks the request's Proof
	unreadable  error  // the chain may have a point, but the object that would tell is damaged or cannot be read

	// For a time:
	before, after time.Time // the chain's nearest marks on each side; zero if there is none
	acrossHole    bool      // the chain ended long before the time, but the next chain shows that nothing changed since point
	// For an offset:
	inside *batchID // the offset is in the middle of this batch
}

// chainOffset names the last batch before an offset.
type chainOffset struct {
	chain  *Chain
	offset int64
}

type batchRead struct {
	id  batchID
	err error
}

// loader reads facts from the store.
type loader struct {
	catalog *Catalog
	keys    Keys
}

// loadFacts reads only from the histories that the request can use, and there only from the chains that can match it.
func (c *Catalog) loadFacts(ctx context.Context, r Request, keys Keys) facts {
	f := facts{
		request: r, now: time.Now(), objects: c.objects, example: c.example, histories: c.Histories, hidden: c.hidden,
		emptyOrigins: map[string]bool{}, offers: map[*Chain]offer{}, batches: map[chainOffset]batchRead{},
	}
	histories := withNames(c.Histories, r)
	if r.unattended() {
		histories = withoutForeign(histories, r.owner)
	}
	origins := map[string][]*History{}
	for _, h := range histories {
		origins[h.Origin] = append(origins[h.Origin], h)
	}
	l := &loader{catalog: c, keys: keys}
	for origin, related := range origins {
		if r.unnamed() && len(origins) > 1 {
			f.emptyOrigins[origin] = !c.originHasRecords(ctx, origin, keys)
		}
		chains := chainsOf(related, r)
		for i, chain := range chains {
			f.offers[chain] = l.offer(ctx, r, chains, i)
		}
	}
	l.loadCommonBatches(ctx, f, chainsOf(histories, r))
	return f
}

// offer returns what chain i of an origin has for a request.
func (l *loader) offer(ctx context.Context, r Request, chains []*Chain, i int) offer {
	var o offer
	switch c := chains[i]; {
	case r.byTime():
		o = l.atTime(ctx, c, r.ToTime)
		if o.point == nil && i+1 < len(chains) {
			o.point = l.acrossHole(ctx, c, chains[i+1], r.ToTime)
			o.acrossHole = o.point != nil
		}
	case r.byOffset():
		o = l.atOffset(ctx, c, r.ToOffset)
	case c.end() != furthest(chains).end():
		return offer{}
	case c.damage != nil:
		o.unreadable = l.catalog.withLastGoodPoint(c, c.intact, c.damage)
	default:
		o.point = new(c.lastPoint())
	}
	if o.point != nil {
		o.unconfirmed = l.confirm(ctx, *o.point, r.Proof)
	}
	return o
}

func (l *loader) atTime(ctx context.Context, c *Chain, t time.Time) offer {
	p, next, err := l.marksAround(ctx, c, t)
	o := offer{unreadable: err, before: p.Time, after: next}
	if p.Chain != nil && t.Sub(p.Time) <= maxMarkAge {
		o.point = &p
	}
	return o
}

func (l *loader) atOffset(ctx context.Context, c *Chain, offset int64) offer {
	if offset < c.FromOffset || offset > c.ToOffset {
		return offer{}
	}
	switch b, err := l.batchBefore(ctx, c, offset); {
	case err != nil:
		return offer{unreadable: err}
	case b.end != offset:
		return offer{inside: &b}
	default:
		return offer{point: &Point{c, b.marked, offset, b.source}}
	}
}

// confirm reads the object from which a point has its time and offset.
func (l *loader) confirm(ctx context.Context, p Point, proof Proof) error {
	if proof == Listed {
		return nil
	}
	_, err := l.read(ctx, p.Chain, p.source)
	if damage, ok := errors.AsType[*DamageError](err); ok && damage.WrongKey && proof == Intact {
		return nil
	}
	return err
}

// loadCommonBatches reads, for each point, the last batch that its chain shares with each chain that could contradict it.
func (l *loader) loadCommonBatches(ctx context.Context, f facts, chains []*Chain) {
	load := func(c *Chain, offset int64) {
		if _, loaded := f.batches[chainOffset{c, offset}]; !loaded {
			id, err := l.batchBefore(ctx, c, offset)
			f.batches[chainOffset{c, offset}] = batchRead{id, err}
		}
	}
	for _, c := range chains {
		p := f.offers[c].point
		if p == nil {
			continue
		}
		for _, other := range chains {
			if offset, ok := commonOffset(*p, other, f.offers[other].point != nil); ok {
				load(c, offset)
				load(other, offset)
			}
		}
	}
}

// marksAround returns the chain's last mark at or before t, and the time of its first mark after t.
// Either may be zero. A mark records the high watermark at a point in time.
func (l *loader) marksAround(ctx context.Context, c *Chain, t time.Time) (p Point, next time.Time, err error) {
	if t.Before(c.From) {
		return Point{}, c.From, nil
	} else if t.Sub(c.To) > maxMarkAge {
		return Point{Time: c.To}, time.Time{}, nil
	}
	// Find the first object whose last mark is at or after t. The wanted mark is in that object, or is the
	// last mark of the object before it.
	reaches := sort.Search(len(c.log)-1, func(i int) bool { return c.log[i].time >= t.UnixMilli() })
	for i := reaches; i >= 0 && p.Chain == nil; i-- {
		o, err := l.read(ctx, c, i)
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

// batchID identifies a batch.
type batchID struct {
	base, end int64
	epoch     raft.Epoch
	crc       uint32    // 0 if unknown
	marked    time.Time // the time of the last mark at or before the batch's end
	source    int       // the number of the log object that has that mark
}

// batchBefore finds the batch that contains offset-1. The offset must be within the chain's range.
func (l *loader) batchBefore(ctx context.Context, c *Chain, offset int64) (batchID, error) {
	i := sort.Search(len(c.log), func(i int) bool { return c.log[i].end >= offset })
	o, err := l.read(ctx, c, i)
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
func (l *loader) read(ctx context.Context, c *Chain, i int) (*object, error) {
	if i >= c.intact {
		return nil, l.catalog.withLastGoodPoint(c, c.intact, c.damage)
	}
	o, err := fetch(ctx, l.catalog.store, c.logName(i))
	if err == nil {
		err = o.decrypt(l.keys)
	}
	if err != nil {
		return nil, l.catalog.withLastGoodPoint(c, i, err)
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
