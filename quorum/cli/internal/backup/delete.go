package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

const keptChains = 3 // retention never deletes this many of the newest chains

// Deletable returns all chains of a history, including incomplete ones. It fails if a backup may still write to the history.
func (c *Catalog) Deletable(ctx context.Context, history string) ([]*Chain, error) {
	if i := slices.IndexFunc(c.hidden, func(f hiddenFolder) bool { return f.history == history }); i >= 0 {
		return nil, fmt.Errorf("%s cannot be read: correct its permissions", c.hidden[i].name)
	}
	chains := slices.DeleteFunc(slices.Clone(c.chains), func(chain *Chain) bool { return chain.history != history })
	if len(chains) == 0 {
		return nil, notFound(history, c.Histories)
	}
	// With a wrong clock, here or at the writer, a chain's age does not show whether it is still written.
	if skew := c.store.ClockSkew().Abs(); skew > maxClockSkew {
		return nil, fmt.Errorf("this machine's clock differs from the store's by about %v: correct it", skew.Round(time.Minute))
	}
	for _, chain := range chains {
		if chain.fromWrongClock(time.Now()) && !c.endedCleanly(ctx, chain) {
			return nil, fmt.Errorf("a backup may still write to %s, which ends in the future, at %s: check the clocks and stop the backup, "+
				"or if it has stopped, delete that folder by hand", chain.path(), FormatTime(chain.To))
		}
	}
	if wait := c.untilQuiet(ctx, history, nil); wait > 0 {
		return nil, fmt.Errorf("a backup may still write to history %s: stop it, or if it has stopped, try again in %v",
			history, wait.Truncate(time.Second)+time.Second)
	}
	return chains, nil
}

// Delete deletes a chain. It begins with the manifest, so that a partly deleted chain is never used.
func (c *Catalog) Delete(ctx context.Context, chain *Chain) error {
	var names []string
	for _, entry := range chain.log {
		names = append(names, entry.name())
	}
	names = append(names, slices.Sorted(maps.Keys(chain.others))...)
	if err := c.deleteObject(ctx, chain.path()+"/"+names[0]); err != nil {
		return err
	}
	deletions, running := errgroup.WithContext(ctx)
	deletions.SetLimit(parallelRequests)
	for _, name := range names[1:] {
		if running.Err() == nil {
			deletions.Go(func() error { return c.deleteObject(running, chain.path()+"/"+name) })
		}
	}
	if err := deletions.Wait(); err != nil {
		return err
	}
	return context.Cause(ctx)
}

func (c *Catalog) deleteObject(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := c.store.Delete(ctx, name); err != nil {
		return &StoreError{Operation: "delete", Err: err}
	}
	return nil
}

func (p *process) expired(c *Chain) bool { return p.Retention > 0 && p.wall().Sub(c.To) > p.Retention }

// deleteExpired deletes old chains of the same history, after a newer chain has passed its check, and drops them from the catalog.
func (p *process) deleteExpired(ctx context.Context, catalog *Catalog, checked *Chain) error {
	own := catalog.history(checked.history)
	usable := slices.DeleteFunc(slices.Clone(own.Chains), func(c *Chain) bool { return c.manifest == nil })
	kept := usable[max(0, len(usable)-keptChains):]
	for _, c := range slices.Clone(catalog.chains) {
		replaced := c.history == own.Name && c.From.Before(checked.From)
		retained := !p.expired(c) || slices.Contains(kept, c)
		if !replaced || retained {
			continue
		}
		// Keep a chain that ends at a higher position than the checked one, or whose end is unknown. If the quorum was
		// rolled back since, that chain may hold the only copy of the lost records.
		hidden := slices.ContainsFunc(catalog.hidden, func(f hiddenFolder) bool { return strings.HasPrefix(f.name, c.path()) })
		if hidden || c.end().Compare(checked.end()) > 0 {
			continue
		}
		if err := catalog.Delete(ctx, c); errors.Is(err, fs.ErrPermission) && p.Store.IsBucket() {
			return fmt.Errorf("%w; %s", err, lockAdvice)
		} else if err != nil {
			return err
		}
		deleted := func(other *Chain) bool { return other == c }
		own.Chains = slices.DeleteFunc(own.Chains, deleted)
		catalog.chains = slices.DeleteFunc(catalog.chains, deleted)
		p.Log.Info("Deleted an expired chain", "chain", c.path(), "bytes", c.Bytes)
	}
	return nil
}

// warnOfLeftovers logs what cannot be read, and what the retention would delete if it were in this backup's history.
func (p *process) warnOfLeftovers(catalog *Catalog, own string) {
	if skipped := catalog.Skipped(); skipped != "" {
		p.Log.Warn("Skipped a part of the location", "reason", skipped)
	}
	for _, c := range catalog.chains {
		if c.history != own && p.expired(c) {
			p.Log.Warn("Kept an expired chain of another history", "chain", c.path(), "reason",
				"retention applies only to the backup's own history: keep --writer the same, and remove others with quorum backup delete URL --history NAME")
			return
		}
	}
}
