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
	// recheckInterval is the time between looks at a problem that persists. It is also how old a damaged
	// chain must be before a new chain replaces it.
	recheckInterval = 10 * time.Minute
	// checkGrace is how long a check may take before it counts as overdue.
	checkGrace = time.Hour
	checkQueue = 4
)

// checker holds the state of the goroutine that checks chains and deletes expired ones.
type checker struct {
	queue   chan *chainWriter
	newest  atomic.Pointer[chainWriter]
	damaged map[string]error // the errors of the chains that failed their check, by chain path
	last    lastCheck
}

// lastCheck is the last check of a chain that was the newest one.
type lastCheck struct {
	writer *chainWriter
	at     time.Time
	// If the check passed, catalog and chain are set. Otherwise err is, and failures counts the failures in a row.
	catalog  *Catalog
	chain    *Chain
	err      error
	failures int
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
		select {
		case w := <-p.checker.queue:
			p.maintain(ctx, w)
		case <-timer.C:
			p.recheck(ctx)
		case <-ctx.Done():
			return
		}
		timer.Reset(p.untilRecheck())
	}
}

func (p *process) untilRecheck() time.Duration {
	last := p.checker.last
	regular := p.limits.checkInterval
	if last.writer != nil {
		regular -= time.Since(last.at)
	}
	failed, _ := errors.AsType[*StoreError](last.err)
	switch {
	case failed != nil && failed.Object != "":
		return min(regular, time.Minute)
	case failed != nil: // a listing, which usually fails at its first request
		return min(regular, time.Duration(last.failures)*time.Minute, recheckInterval)
	case last.err != nil: // the whole check is repeated, so back off
		return min(regular, recheckInterval<<min(last.failures-1, 10))
	case p.health.hasFinding():
		return min(regular, recheckInterval)
	}
	return regular
}

// recheck runs the regular check if it is due. Otherwise it repeats only the step that failed, because a listing and a test
// restore take thousands of requests.
func (p *process) recheck(ctx context.Context) {
	w, last := p.checker.newest.Load(), &p.checker.last
	failed, _ := errors.AsType[*StoreError](last.err)
	switch {
	case w == nil:
	case w != last.writer || time.Since(last.at) >= p.limits.checkInterval:
		p.maintain(ctx, w)
	case failed != nil && failed.Object != "" && p.stillUnreadable(ctx, failed.Object): // wait for the store
	case last.err != nil || last.catalog.changed(ctx):
		p.maintain(ctx, w)
	default:
		p.review(ctx, last.catalog, last.chain)
	}
}

func (p *process) stillUnreadable(ctx context.Context, name string) bool {
	_, err := fetchOnce(ctx, p.Store, name)
	return isStoreError(err)
}

// maintain checks a chain. If it is the newest chain and passes, maintain also calls review.
func (p *process) maintain(ctx context.Context, w *chainWriter) {
	catalog, chain, err := p.check(ctx, w)
	if isDamage(err) {
		w.damaged.Store(true)
		p.checker.damaged[w.path()] = err
	} else if err == nil {
		w.damaged.Store(false)
		delete(p.checker.damaged, w.path())
	}
	newest := w == p.checker.newest.Load()
	if newest {
		last := lastCheck{writer: w, at: time.Now(), catalog: catalog, chain: chain}
		if err != nil {
			last = lastCheck{writer: w, at: time.Now(), err: err, failures: p.checker.last.failures + 1}
		}
		p.checker.last = last
	}
	switch {
	case ctx.Err() != nil:
	case isStoreError(err):
		p.health.report(readFailing, err)
	case err != nil:
		p.health.report(readFailing, nil)
		p.health.report(checkFailed, fmt.Errorf("chain %s cannot be restored: %w", w.path(), err))
	case newest:
		p.Log.Info("Checked a chain", "chain", w.path(), "offset", chain.ToOffset)
		p.warnOfLeftovers(catalog, w.history)
		p.review(ctx, catalog, chain)
		p.health.verified()
	}
}

// review does what follows a passed check: it deletes expired chains, and reports the state of the rest of the location.
func (p *process) review(ctx context.Context, catalog *Catalog, checked *Chain) {
	p.health.report(readFailing, nil)
	clock := p.checkClock()
	p.health.report(clockWrong, clock)
	if clock == nil {
		p.health.report(cannotDelete, p.deleteExpired(ctx, catalog, checked))
	}
	p.audit(ctx, catalog, checked)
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
		missing := damaged(w.path()+"/"+want.last.name(), isMissing)
		if i >= 0 {
			missing = cmp.Or(catalog.chains[i].damage, missing)
		}
		return nil, nil, missing
	}
	chain := catalog.chains[i]
	asWritten := *chain // a copy, limited below to the objects that existed when the check began
	asWritten.log = chain.log[:objects]
	asWritten.intact = objects
	asWritten.ToOffset = want.last.end
	asWritten.damage = nil
	progress := func(done, _ int64) { p.Progress("checking", done) }
	digest, err := catalog.verify(ctx, &asWritten, p.currentKeys(), p.FS, path.Join(p.scratch, checkDir), progress)
	if err == nil && !bytes.Equal(digest, want.digest) {
		err = damaged(w.path(), "differs from what the quorum committed")
	}
	return catalog, chain, err
}

// Verify restores a whole chain into dir, which it then removes. It reads every object of the chain.
func (c *Catalog) Verify(ctx context.Context, chain *Chain, keys Keys, fsys vfs.FS, dir string, progress func(done, total int64)) error {
	_, err := c.verify(ctx, chain, keys, fsys, dir, progress)
	if c.store.IsBucket() && c.mayBeExpiring(chain) {
		return fmt.Errorf("%w; %s, and verify only the latest point", err, lifecycleAdvice)
	}
	return err
}

func (c *Catalog) verify(ctx context.Context, chain *Chain, keys Keys, fsys vfs.FS, dir string, progress func(done, total int64)) ([]byte, error) {
	if chain.damage != nil {
		return nil, c.withLastGoodPoint(chain, chain.intact, chain.damage)
	}
	if err := emptyMemberDir(fsys, dir); err != nil {
		return nil, err
	}
	// The topic's mode is not known here, so the log is not compacted.
	r := &replayer{store: c.store, keys: keys, progress: progress, digest: sha256.New()}
	p := chain.lastPoint()
	next, err := jump(p, []*Chain{chain})
	if err != nil {
		return nil, err
	}
	err = c.build(ctx, r, p, p.restored(Request{}, next), next.Epoch, target{fs: fsys, dir: dir, format: storage.FormatOptions{}})
	return r.digest.Sum(nil), errors.Join(err, removeMemberDir(fsys, dir))
}

// audit checks that a restore would choose this backup's history, and that all chains of the history
// are still usable. It reports the results to p.health.
func (p *process) audit(ctx context.Context, catalog *Catalog, checked *Chain) {
	keys, own := p.currentKeys(), catalog.history(checked.history)
	var finding error
	for _, c := range own.Chains {
		problem := cmp.Or(c.damage, p.checker.damaged[c.path()])
		if _, err := keys.find(c.Key); problem == nil && err != nil && c.Key != "" {
			problem = fmt.Errorf("it %w", err)
		}
		// An expired chain may be partly deleted, and a lifecycle rule may archive a chain. Neither is a problem.
		if problem == nil || p.expired(c) || isStoreError(problem) {
			continue
		}

		expiring := c != own.newest() && catalog.mayBeExpiring(c)
		if expiring && p.Retention == 0 { // the user leaves the expiry to the bucket, or to another program
			continue
		}

		advice := "repair it, or delete its directory"
		if expiring && p.Store.IsBucket() {
			advice += "; " + lifecycleAdvice
		}
		finding = fmt.Errorf("the older chain %s cannot be restored: %w; %s", c.path(), problem, advice)
	}

	points, err := catalog.Choose(ctx, Request{Proof: Listed, owner: p.Owner}, keys)
	if err == nil {
		_, err = jump(points[0], catalog.chains)
	}
	var ambiguity error
	earlier, first := catalog.earlierHistory(ctx, own, keys), catalog.Histories[0]
	switch _, isAmbiguous := errors.AsType[*AmbiguousError](err); {
	case earlier != nil:
		ambiguity = fmt.Errorf("an earlier backup exists, and this quorum is unrelated to it: restore the history %s, "+
			"or remove it with quorum backup delete URL --history NAME if its data is not needed", describe(earlier))
	case isAmbiguous:
		ambiguity = err
	case err != nil && !isStoreError(err):
		finding = cmp.Or(finding, err)
	case err == nil && points[0].Chain.history != own.Name:
		ambiguity = fmt.Errorf("a restore would choose history %s, not this one", points[0].Chain.history)
	case first.Owner != own.Owner && first.Origin != "" && first.Origin != own.Origin:
		ambiguity = fmt.Errorf("another quorum used this location first, with the history %s: give each quorum its own URL", describe(first))
	}
	p.health.audited(own.oldestReadable(), earlier)
	p.health.report(checkFailed, finding)
	p.health.report(ambiguousHistory, ambiguity)
}

func (p *process) checkClock() error {
	if skew := p.Store.ClockSkew(); skew.Abs() > maxClockSkew {
		return fmt.Errorf("the backup's clock differs from the store's by about %v, so restore times are wrong and nothing is deleted",
			skew.Abs().Round(time.Minute))
	}
	return nil
}
