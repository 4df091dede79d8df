package backup

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

var errChanged = errors.New("the quorum's state changed")

// acrossHole returns the last point before a time that lies between two chains, if the quorum's state was still the same at that
// time, as during a hibernation. The later chain's base shows that if it has the log from that point on, and only elections
// follow. Their timestamps come from a leader, not from a client.
func (ch *chooser) acrossHole(ctx context.Context, t time.Time) (Point, bool) {
	i := slices.IndexFunc(ch.chains, func(c *Chain) bool { return c.From.After(t) })
	if i < 1 || ch.chains[i-1].To.After(t) || ch.chains[i-1].history != ch.chains[i].history {
		return Point{}, false
	}
	before, after := ch.chains[i-1], ch.chains[i]
	p, _, err := ch.marksAround(ctx, before, before.To)
	if err != nil || p.Chain == nil {
		return Point{}, false
	}
	r := &replayer{store: ch.catalog.store, keys: ch.keys}
	m, err := r.manifest(ctx, after)
	if err != nil || p.Offset < m.SnapshotOffset || p.Offset > after.FromOffset {
		return Point{}, false
	}
	parts, _ := r.parts(Point{Chain: after, Offset: after.FromOffset}, m)
	var elected time.Time
	err = r.eachBatch(ctx, parts[m.SnapshotPieces:], func(b record.Batch) error {
		if b.NextOffset() <= p.Offset {
			return nil
		}
		groups, err := record.GroupRecords(b)
		recovered := b.Epoch-before.Epoch >= storage.EpochStep // a recovery may have dropped records
		if err != nil || !b.IsControl() || len(groups) > 0 || recovered {
			return errChanged
		}
		elected = unixMilli(b.MaxTimestamp)
		return nil
	})
	return p, err == nil || elected.Sub(t) > maxClockSkew
}
