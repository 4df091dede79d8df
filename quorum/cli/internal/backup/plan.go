package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// choice is what a restore has decided before it writes anything.
type choice struct {
	catalog *Catalog
	points  []Point             // confirmed, and best first
	next    raft.OffsetAndEpoch // where the new log continues
}

func (o RestoreOptions) choose(ctx context.Context) (choice, error) {
	c, err := o.awaitPoints(ctx)
	if err != nil && !errors.Is(err, ErrEmpty) {
		return c, err
	}
	destination := &Catalog{}
	if o.Destination != nil {
		var listErr error
		destination, listErr = listNames(ctx, o.Destination)
		if listErr != nil {
			return c, fmt.Errorf("the new quorum's own backup location (--backup-url), whose offsets must not be reused: %w", listErr)
		}
	}
	if err != nil && !destination.Empty() {
		return c, fmt.Errorf("the location is empty, but the new quorum's own backup location holds %s: restore from there", destination.example)
	} else if err != nil {
		return c, err
	}
	if skipped := cmp.Or(c.catalog.Skipped(), destination.Skipped()); skipped != "" {
		o.warn("%s, and the restore goes on without it", skipped)
	}
	best := c.points[0]
	if i := slices.IndexFunc(destination.chains, func(other *Chain) bool { return other.To.After(best.Time) }); i >= 0 {
		o.warn("the new quorum's own backup location has newer data, in %s", destination.chains[i].path())
	}
	c.next, err = jump(best, slices.Concat(c.catalog.chains, destination.chains))
	return c, err
}

func (o RestoreOptions) warn(format string, args ...any) {
	if o.Warn != nil {
		o.Warn(fmt.Sprintf(format, args...))
	}
}

// awaitPoints returns the points to restore. An unattended restore first waits until the owner's backups have stopped.
func (o RestoreOptions) awaitPoints(ctx context.Context) (choice, error) {
	request := o.Request
	request.owner = o.Owner
	for {
		catalog, err := List(ctx, o.Store)
		if err != nil {
			return choice{}, err
		}
		points, err := catalog.Choose(ctx, request, o.Keys)
		if err != nil || o.Owner == "" {
			return choice{catalog: catalog, points: points}, err
		}
		if h := catalog.history(points[0].Chain.history); h.Owner != o.Owner {
			return choice{}, fmt.Errorf("history %s belongs to %q, not to %q: to clone it, name the history", h.Name, h.Owner, o.Owner)
		}
		// Also wait for a history that was ignored because it has no records: its last object may bring some.
		i := slices.IndexFunc(catalog.Histories, func(h *History) bool {
			return h.Owner == o.Owner && request.allowsHistory(h.Name) && catalog.untilQuiet(ctx, h.Name, points[0].Chain) > 0
		})
		if i < 0 {
			return choice{catalog: catalog, points: points}, nil
		}
		h := catalog.Histories[i]
		if o.Waiting != nil {
			o.Waiting(fmt.Sprintf("history %s was written at %s, and its quorum may still run; to clone it, name the history",
				h.Name, FormatTime(h.Span().To)))
		}
		if !sleep.For(ctx, min(catalog.untilQuiet(ctx, h.Name, points[0].Chain), quietAfterShutdown)) {
			return choice{}, context.Cause(ctx)
		}
	}
}
