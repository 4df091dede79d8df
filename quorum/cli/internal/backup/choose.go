package backup

import (
	"context"
	"fmt"
	"time"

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
	Proof    Proof

	owner string // if set, the histories that an unattended restore of this owner does not need are ignored
}

// Proof is what must confirm a point's time and offset. The listing has them from an object's name, which anyone with write
// access to the store can make up. An object's header repeats its name.
type Proof int

const (
	Authenticated Proof = iota // the object is intact, and authentic if it is encrypted
	Intact                     // the object's checksum is enough, for a caller without the key
	Listed                     // the name is enough, for a caller that restores nothing or reads the whole chain itself
)

func (r Request) String() string { return status.RestoreRequest(r.ToTime, r.ToOffset) }

func (r Request) named() bool      { return r.History != "" || r.Chain != "" }
func (r Request) unnamed() bool    { return !r.named() }
func (r Request) unattended() bool { return r.unnamed() && r.owner != "" }
func (r Request) byTime() bool     { return !r.ToTime.IsZero() }
func (r Request) byOffset() bool   { return !r.byTime() && r.ToOffset > 0 }
func (r Request) latest() bool     { return !r.byTime() && !r.byOffset() }

func (r Request) allowsHistory(name string) bool { return r.History == "" || r.History == name }
func (r Request) allowsChain(name string) bool   { return r.Chain == "" || r.Chain == name }

// Point is a position in a chain to which a quorum can be restored.
type Point struct {
	Chain  *Chain
	Time   time.Time // the time of the last mark at or before Offset
	Offset int64

	source int // the number of the log object that has that mark
}

func (c *Chain) lastPoint() Point { return Point{c, c.To, c.ToOffset, len(c.log) - 1} }

// AmbiguousError reports a request that has more than one possible result.
type AmbiguousError struct{ Reason string }

func (e *AmbiguousError) Error() string { return "ambiguous: " + e.Reason }

func ambiguous(reason string, args ...any) error {
	return &AmbiguousError{fmt.Sprintf(reason, args...)}
}

// Choose returns the points that match a request, best first. They are all the same state in different chains, so the caller
// can try the next if a chain turns out to be damaged. It reads what it needs from the store, and then applies the rules.
func (c *Catalog) Choose(ctx context.Context, r Request, keys Keys) ([]Point, error) {
	return decide(c.loadFacts(ctx, r, keys))
}

// Latest returns the point that a restore without options would choose, or why that restore would fail. It needs no key.
func (c *Catalog) Latest(ctx context.Context, keys Keys) (Point, error) {
	var r Request
	if keys == nil {
		r.Proof = Intact
	}
	points, err := c.Choose(ctx, r, keys)
	if err != nil {
		return Point{}, err
	}
	_, err = jump(points[0], c.chains)
	return points[0], err
}
