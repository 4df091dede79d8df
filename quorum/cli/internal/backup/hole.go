package backup

import (
	"context"
	"errors"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

var errChanged = errors.New("the quorum's state changed")

// acrossHole returns the last point before a time that lies between two chains, if the quorum's state was still the same at that
// time, as during a hibernation. The later chain's base shows that if it has the log from that point on, and only elections
// follow. Their timestamps come from a leader, not from a client.
func (l *loader) acrossHole(ctx context.Context, before, after *Chain, t time.Time) *Point {
	inHole := !before.To.After(t) && after.From.After(t)
	if !inHole || before.history != after.history {
		return nil
	}
	p, _, err := l.marksAround(ctx, before, before.To)
	if err != nil || p.Chain == nil {
		return nil
	}
	r := &replayer{store: l.catalog.store, keys: l.keys}
	m, err := r.manifest(ctx, after)
	if err != nil || p.Offset < m.SnapshotOffset || p.Offset > after.FromOffset {
		return nil
	}
	parts, _ := r.parts(Point{Chain: after, Offset: after.FromOffset}, m)
	var elected time.Time
	err = r.eachBatch(ctx, parts[m.SnapshotPieces:], func(b record.Batch) error {
		if b.NextOffset() <= p.Offset {
			return nil
		}
		groups, err := record.GroupRecords(b)
		recovered := b.Epoch-before.Epoch >= storage.EpochStep // a recovery may have dropped records
		changesState := !b.IsControl() || len(groups) > 0
		if err != nil || changesState || recovered {
			return errChanged
		}
		elected = unixMilli(b.MaxTimestamp)
		return nil
	})
	changedOnlyLater := elected.Sub(t) > maxClockSkew
	if err != nil && !changedOnlyLater {
		return nil
	}
	return &p
}
