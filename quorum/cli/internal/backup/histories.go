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

// candidates returns the chains to choose from. They may come from several histories only if each
// continues the one before: the histories have the same origin and do not overlap in time.
func (c *Catalog) candidates(ctx context.Context, r Request, keys Keys) ([]*Chain, error) {
	if c.Empty() {
		return nil, ErrEmpty
	} else if len(c.Histories) == 0 {
		return nil, fmt.Errorf("the location holds no complete backup, only objects such as %s: check the URL", c.example)
	}
	considered := c.Histories
	if r.History == "" && r.Chain == "" {
		considered = c.unnamed(ctx, r.owner, keys)
	}
	var histories []*History
	var chains []*Chain
	for _, h := range considered {
		matching := slices.DeleteFunc(slices.Clone(h.Chains), func(c *Chain) bool { return r.Chain != "" && c.Name != r.Chain })
		if (r.History == "" || h.Name == r.History) && len(matching) > 0 {
			histories, chains = append(histories, h), append(chains, matching...)
		}
	}
	if len(chains) == 0 {
		return nil, c.notFound(strings.Trim(r.History+"/"+r.Chain, "/"))
	}
	for i, h := range histories {
		for _, earlier := range histories[:i] {
			switch {
			case !h.relatedTo(earlier):
				return nil, ambiguous("the location holds unrelated histories, so name one: %s", describe(earlier, h))
			case h.Span().From.Before(earlier.Span().To):
				return nil, ambiguous("two histories were written at the same time, so name one: %s", describe(earlier, h))
			}
		}
	}
	return chains, nil
}

// unnamed returns the histories that matter to a request that names none. Without an owner, origins without records are
// ignored only once a newer history has replaced them: until then, the empty quorum may be the one that is meant.
func (c *Catalog) unnamed(ctx context.Context, owner string, keys Keys) []*History {
	if owner != "" {
		return c.withoutEmptyOrigins(ctx, c.withoutForeign(owner), keys)
	}
	newest := c.Histories[len(c.Histories)-1]
	kept := c.withoutEmptyOrigins(ctx, c.Histories, keys)
	if len(kept) < len(c.Histories) && c.originHasRecords(ctx, newest.Origin, keys) {
		return kept
	}
	return c.Histories
}

func (c *Catalog) notFound(name string) error {
	if len(c.Histories) == 0 {
		return fmt.Errorf("%s not found: the location holds no history", name)
	}
	return fmt.Errorf("%s not found: the location holds %s", name, describe(c.Histories...))
}

// relatedTo reports whether two histories have the same origin. If one has no readable manifest, as after a lifecycle rule
// has archived it, the names decide: h has the same cluster id, or it starts past the offset jump of a restore.
func (h *History) relatedTo(earlier *History) bool {
	if h.Origin != "" && earlier.Origin != "" {
		return h.Origin == earlier.Origin
	}
	end := earlier.Chains[len(earlier.Chains)-1].ToOffset
	return h.clusterID() == earlier.clusterID() || h.Chains[0].FromOffset >= record.JumpTarget(end)
}

// withoutForeign returns the histories except those of another owner and another origin. A history of another owner with the
// same origin stays, because a clone under another name can be the successor. If the owner has no history, all of them stay.
func (c *Catalog) withoutForeign(owner string) []*History {
	origins := map[string]bool{}
	for _, h := range c.Histories {
		if h.Owner == owner {
			origins[h.Origin] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(c.Histories), func(h *History) bool {
		return len(origins) > 0 && h.Origin != "" && !origins[h.Origin]
	})
}

// withoutEmptyOrigins drops the histories of each origin that has no records, such as a quorum that was recreated empty by
// mistake. It keeps the last origin that remains.
func (c *Catalog) withoutEmptyOrigins(ctx context.Context, histories []*History, keys Keys) []*History {
	for _, h := range slices.Clone(histories) {
		others := slices.DeleteFunc(slices.Clone(histories), func(other *History) bool { return other.Origin == h.Origin })
		if len(others) > 0 && !c.originHasRecords(ctx, h.Origin, keys) {
			histories = others
		}
	}
	return histories
}

// earlierHistory returns the newest history of an origin that has records, and that the same owner backed up before own's origin.
func (c *Catalog) earlierHistory(ctx context.Context, own *History, keys Keys) *History {
	first := c.Histories[slices.IndexFunc(c.Histories, func(h *History) bool { return h.Origin == own.Origin })]
	for _, h := range slices.Backward(c.Histories) {
		if h.Owner == own.Owner && h.Origin != "" && h.Origin != own.Origin && h.Span().From.Before(first.Span().From) &&
			c.originHasRecords(ctx, h.Origin, keys) {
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
		if chain.history != history || remaining <= 0 || chain != chosen && chain.fromWrongClock() {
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
