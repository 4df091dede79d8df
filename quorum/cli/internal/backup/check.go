package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

const (
	// recheckInterval is the time between checks while a problem persists. It is also how old a damaged
	// chain must be before a new chain replaces it.
	recheckInterval = 10 * time.Minute
	keptChains      = 3 // retention never deletes this many of the newest chains
	checkQueue      = 4
)

// checker holds the state of the goroutine that checks chains and deletes expired ones.
type checker struct {
	queue   chan *chainWriter
	newest  atomic.Pointer[chainWriter]
	damaged map[string]error // the errors of the chains that failed their check, by chain path
}

// adopt makes a chain the one that is checked regularly, and checks it now.
func (c *checker) adopt(w *chainWriter) {
	c.newest.Store(w)
	c.enqueue(w)
}

func (c *checker) enqueue(w *chainWriter) {
	if w.written.Load() != nil {
		select {
		case c.queue <- w:
		// The queue is full, so skip this chain's check. If one of its objects is missing, the method audit
		// still notices.
		default:
		}
	}
}

func (p *process) runChecks(ctx context.Context) {
	timer := time.NewTimer(p.limits.checkInterval)
	defer timer.Stop()
	for {
		var w *chainWriter
		select {
		case w = <-p.checker.queue:
		case <-timer.C:
			w = p.checker.newest.Load()
		case <-ctx.Done():
			return
		}
		next := p.limits.checkInterval
		if w != nil {
			next = p.maintain(ctx, w)
		}
		timer.Reset(next)
	}
}

// maintain checks a chain. If it is the newest chain and passes, maintain also deletes expired chains
// and calls audit. It returns the time until the next regular check.
func (p *process) maintain(ctx context.Context, w *chainWriter) time.Duration {
	catalog, chain, err := p.check(ctx, w)
	if isDamage(err) {
		w.damaged.Store(true)
		p.checker.damaged[w.path()] = err
	} else if err == nil {
		w.damaged.Store(false)
		delete(p.checker.damaged, w.path())
	}
	newest := w == p.checker.newest.Load()
	switch {
	case ctx.Err() != nil:
		return p.limits.checkInterval
	case isStoreError(err):
		p.health.report(readFailing, err)
		return time.Minute
	case err != nil:
		p.health.report(readFailing, nil)
		p.health.report(checkFailed, fmt.Errorf("chain %s cannot be restored: %w", w.path(), err))
	case newest:
		p.Log.Info("Checked a chain", "chain", w.path(), "offset", chain.ToOffset)
		p.health.report(readFailing, nil)
		clock := p.checkClock()
		if p.health.report(clockWrong, clock); clock == nil {
			p.health.report(cannotDelete, p.deleteExpired(ctx, catalog, chain))
		}
		p.audit(ctx, catalog, chain)
	}
	if p.health.hasFinding() {
		return min(recheckInterval, p.limits.checkInterval)
	}
	return p.limits.checkInterval
}

// check restores what a writer has stored so far, and compares it with what the writer read from the observer.
func (p *process) check(ctx context.Context, w *chainWriter) (*Catalog, *Chain, error) {
	want := w.written.Load()
	catalog, err := List(ctx, p.Store)
	if err != nil {
		return nil, nil, err
	}
	i := slices.IndexFunc(catalog.chains, func(c *Chain) bool { return c.path() == w.path() })
	objects := int(want.last.number) + 1
	if i < 0 || catalog.chains[i].intact < objects {
		missing := damaged(w.path()+"/"+want.last.name(), "is missing")
		if i >= 0 {
			missing = cmp.Or(catalog.chains[i].damage, missing)
		}
		return nil, nil, missing
	}
	chain := catalog.chains[i]
	asWritten := *chain // a copy, limited below to the objects that existed when the check began
	asWritten.intact, asWritten.ToOffset, asWritten.damage = objects, want.last.end, nil
	progress := func(done, _ int64) { p.Progress("checking", done) }
	digest, err := catalog.verify(ctx, &asWritten, p.currentKeys(), p.FS, path.Join(p.scratch, "check"), progress)
	if err == nil && !bytes.Equal(digest, want.digest) {
		err = damaged(w.path(), "differs from what the quorum committed")
	}
	return catalog, chain, err
}

// Verify restores a whole chain into dir, which it then removes. It reads every object of the chain.
func (c *Catalog) Verify(ctx context.Context, chain *Chain, keys Keys, fsys vfs.FS, dir string, progress func(done, total int64)) error {
	_, err := c.verify(ctx, chain, keys, fsys, dir, progress)
	return err
}

func (c *Catalog) verify(ctx context.Context, chain *Chain, keys Keys, fsys vfs.FS, dir string, progress func(done, total int64)) ([]byte, error) {
	if chain.damage != nil {
		return nil, c.withLastGoodPoint(chain, chain.intact, chain.damage)
	}
	if err := emptyDirectory(fsys, dir); err != nil {
		return nil, err
	}
	// The topic's mode is not known here, so the log is not compacted.
	r := &replayer{store: c.store, keys: keys, progress: progress, digest: sha256.New()}
	p := Point{chain, chain.To, chain.ToOffset}
	err := c.build(ctx, r, p, c.restored(p, Request{}), target{fs: fsys, dir: dir, format: storage.FormatOptions{}})
	return r.digest.Sum(nil), errors.Join(err, vfs.RemoveAll(fsys, dir))
}

// audit checks that a restore would choose this backup's history, and that all chains of the history
// are still usable. It reports the results to p.health.
func (p *process) audit(ctx context.Context, catalog *Catalog, checked *Chain) {
	keys, own := p.currentKeys(), catalog.history(checked.history)
	var finding, ambiguity error
	for _, c := range own.Chains {
		problem := cmp.Or(c.damage, p.checker.damaged[c.path()])
		if _, err := keys.find(c.Key); problem == nil && err != nil && c.Key != "" {
			problem = fmt.Errorf("it %w", err)
		}
		if problem != nil && !p.expired(c) { // an expired chain may be partly deleted, which is no problem
			finding = fmt.Errorf("the older chain %s cannot be restored: %w; repair it, or delete its directory", c.path(), problem)
		}
	}
	points, err := catalog.Choose(ctx, Request{}, keys)
	if _, ok := errors.AsType[*AmbiguousError](err); ok {
		ambiguity = err
	} else if err == nil && points[0].Chain.history != own.Name {
		ambiguity = fmt.Errorf("a restore would choose history %s, not this one", points[0].Chain.history)
	} else if !isStoreError(err) {
		finding = cmp.Or(finding, err)
	}
	p.health.report(checkFailed, finding)
	p.health.report(ambiguousHistory, ambiguity)
	p.health.verified(own.Span().From)
}

func (p *process) checkClock() error {
	if skew := p.Store.ClockSkew(); skew.Abs() > maxClockSkew {
		return fmt.Errorf("the backup's clock differs from the store's by about %v, so restore times are wrong and nothing is deleted",
			skew.Abs().Round(time.Minute))
	}
	return nil
}

func (p *process) expired(c *Chain) bool { return p.Retention > 0 && p.wall().Sub(c.To) > p.Retention }

// deleteExpired deletes old chains of the same history, after a newer chain has passed its check, and drops them from the catalog.
func (p *process) deleteExpired(ctx context.Context, catalog *Catalog, checked *Chain) error {
	own := catalog.history(checked.history)
	usable := slices.DeleteFunc(slices.Clone(own.Chains), func(c *Chain) bool { return c.manifest == nil })
	kept := usable[max(0, len(usable)-keptChains):]
	for _, c := range catalog.chains {
		// Keep a chain that ends at a higher position than the checked one. The quorum was rolled back since,
		// and that chain may hold the only copy of the lost records.
		if c.history != own.Name || !p.expired(c) || !c.From.Before(checked.From) || slices.Contains(kept, c) ||
			c.end().Compare(checked.end()) > 0 {
			continue
		}
		var names []string // the manifest first, so that a partly deleted chain is never used
		for _, entry := range c.log {
			names = append(names, entry.name())
		}
		for _, name := range append(names, c.others...) {
			attempt, cancel := context.WithTimeout(ctx, requestTimeout)
			err := p.Store.Delete(attempt, c.path()+"/"+name)
			if cancel(); err != nil {
				return &StoreError{"delete", err}
			}
		}
		own.Chains = slices.DeleteFunc(own.Chains, func(other *Chain) bool { return other == c })
		p.Log.Info("Deleted an expired chain", "chain", c.path(), "bytes", c.Bytes)
	}
	return nil
}
