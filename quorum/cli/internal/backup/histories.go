package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// A history counts as no longer written when its last mark has a minimum age. That age is quietAfterShutdown if the backup
// ended its chain cleanly, and quietAfterCrash otherwise. The latter is longer than the minute between the objects of a
// running but idle backup.
const (
	quietAfterCrash    = 2 * time.Minute
	quietAfterShutdown = 10 * time.Second
)

func notFound(name string, histories []*History) error {
	if len(histories) == 0 {
		return fmt.Errorf("%s not found: the location holds no history", name)
	}
	return fmt.Errorf("%s not found: the location holds %s", name, describe(histories...))
}

// earlierHistory returns the newest history of an origin that has records, and that the same owner backed up before own's origin.
func (c *Catalog) earlierHistory(ctx context.Context, own *History, keys Keys) *History {
	first := c.Histories[slices.IndexFunc(c.Histories, func(h *History) bool { return h.Origin == own.Origin })]
	for _, h := range slices.Backward(c.Histories) {
		otherOrigin := h.Origin != "" && h.Origin != own.Origin
		predecessor := h.Owner == own.Owner && h.Span().From.Before(first.Span().From)
		if otherOrigin && predecessor && c.originHasRecords(ctx, h.Origin, keys) {
			return h
		}
	}
	return nil
}

// originHasRecords reports whether a chain of an origin has a client's record. A chain that cannot be read may have one.
func (c *Catalog) originHasRecords(ctx context.Context, origin string, keys Keys) bool {
	has, known := c.hasRecords[origin]
	if !known {
		has = slices.ContainsFunc(c.Histories, func(h *History) bool {
			return h.Origin == origin && slices.ContainsFunc(h.Chains, func(chain *Chain) bool { return !c.onlyControl(ctx, chain, keys) })
		})
		c.hasRecords[origin] = has
	}
	return has
}

// onlyControl reports whether all of a chain was read, and it has only control batches.
func (c *Catalog) onlyControl(ctx context.Context, chain *Chain, keys Keys) bool {
	if chain.damage != nil || slices.ContainsFunc(c.hidden, func(f hiddenFolder) bool { return f.history == chain.history }) {
		return false
	}
	r := &replayer{store: c.store, keys: keys}
	m, err := r.manifest(ctx, chain)
	if err != nil {
		return false
	}
	parts, _ := r.parts(Point{Chain: chain, Offset: chain.ToOffset}, m)
	err = r.eachBatch(ctx, parts, func(b record.Batch) error {
		if !b.IsControl() {
			return errChanged
		}
		return nil
	})
	return err == nil
}

// untilQuiet returns how much longer to wait before assuming that no backup writes to a history. It ignores chains from a
// wrong clock, except the chosen one, which may be nil.
func (c *Catalog) untilQuiet(ctx context.Context, history string, chosen *Chain) time.Duration {
	var wait time.Duration
	for _, chain := range c.chains {
		remaining := quietAfterCrash - time.Since(chain.To)
		ignored := chain != chosen && chain.fromWrongClock(time.Now())
		if chain.history != history || remaining <= 0 || ignored {
			continue
		}
		if c.endedCleanly(ctx, chain) {
			remaining = quietAfterShutdown - time.Since(chain.To)
		}
		wait = max(wait, remaining)
	}
	return wait
}

// endedCleanly reports whether the writer has marked the chain's last object as final.
func (c *Catalog) endedCleanly(ctx context.Context, chain *Chain) bool {
	if len(chain.log) == 0 {
		return false
	}
	o, err := fetch(ctx, c.store, chain.logName(len(chain.log)-1))
	return err == nil && o.Final
}

// describe lists histories for an error message. It omits their end times, so that the text stays the
// same while a backup runs.
func describe(histories ...*History) string {
	var parts []string
	for _, h := range histories {
		about := strings.TrimSpace(h.Owner + " since " + FormatTime(h.Span().From))
		if h.Origin == "" {
			about += ", with no readable manifest"
		}
		parts = append(parts, fmt.Sprintf("%s (%s)", h.Name, about))
	}
	return strings.Join(parts, " and ")
}
