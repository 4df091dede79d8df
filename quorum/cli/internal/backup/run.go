package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/backup/store"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/server"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

const (
	pollInterval = 250 * time.Millisecond
	// noContactAfter is how long the leader may be silent before the backup reports NotFollowing.
	noContactAfter = 15 * time.Second
	// restartAfter is how long the leader may be silent before the observer is replaced with one that has
	// an empty directory. That is the only way to continue after the quorum's log was rolled back, as by a
	// recovery, because an observer never follows a leader that lacks its committed records.
	restartAfter  = time.Minute
	restartPause  = 2 * time.Second
	shutdownGrace = 15 * time.Second
	maxClockSkew  = time.Minute
	keysInterval  = time.Minute
)

// Options configure a backup.
type Options struct {
	Store store.Store
	// Keys returns the encryption keys. It is called every minute, and a new first key starts a new chain. Nil: no encryption.
	Keys func() (Keys, error)
	// Writer distinguishes this backup's history from others with the same cluster id. It must not contain
	// dots or slashes.
	Writer    string
	Owner     string // stored in each manifest; see RestoreOptions.Owner
	Interval  time.Duration
	Retention time.Duration // how long a chain is kept after its end; 0 keeps all chains

	Bootstrap  []string // addresses of CONTROLLER listeners
	NodeID     raft.NodeID
	Topic      string
	TopicID    string // if empty, the default
	AccessFile string

	FS      vfs.FS
	Scratch string // an absolute path, in which the backup creates its own subdirectory
	Dial    func(ctx context.Context, network, address string) (net.Conn, error)
	Health  net.Listener    // serves the status and metrics over HTTP; may be nil
	Kill    <-chan struct{} // if closed, Run returns at once, as if the process were killed
	Log     *slog.Logger
	// Progress is called while a base is stored and while a chain is checked. It may be nil.
	Progress func(doing string, bytes int64)

	wall   func() time.Time // the clock of marks and retention
	limits limits
}

// limits are fixed in production, and small in tests.
type limits struct {
	// keepBytes is how much log and snapshot data the observer retains, so that a chain can continue after
	// an outage of the store.
	keepBytes     int64
	chainAge      time.Duration
	chainObjects  int32
	chainBytes    int64
	checkInterval time.Duration
}

var defaultLimits = limits{
	keepBytes: 1 << 30, chainAge: 24 * time.Hour, chainObjects: 20_000, chainBytes: 256 << 20, checkInterval: 6 * time.Hour,
}

type process struct {
	Options
	scratch     string
	putAttempts int // how often to try to store an object; 0 means no limit
	keys        atomic.Pointer[Keys]
	health      *health
	checker     checker
}

// The member directories in the scratch directory.
const (
	observerDir = "observer"
	checkDir    = "check"
)

// newProcess locks the scratch directory, and removes the copies of an earlier process. The caller must call release.
func newProcess(o Options) (p *process, release func(), err error) {
	o.limits = cmp.Or(o.limits, defaultLimits)
	if o.wall == nil {
		o.wall = time.Now
	}
	if o.Progress == nil {
		o.Progress = func(string, int64) {}
	}
	p = &process{Options: o, scratch: path.Join(o.Scratch, "quorum-backup"), health: &health{log: o.Log, wall: o.wall}}
	p.health.overdueAfter = o.limits.checkInterval + checkGrace
	p.checker = checker{queue: make(chan *chainWriter, checkQueue), damaged: map[string]error{}}
	if err := p.loadKeys(); err != nil {
		return nil, nil, err
	}
	if err := o.FS.MkdirAll(o.Scratch); err != nil {
		return nil, nil, err
	}
	lock, err := o.FS.Lock(p.scratch + lockFile)
	if err != nil {
		return nil, nil, fmt.Errorf("scratch directory %s: %w: each backup needs its own", o.Scratch, err)
	}

	existed, err := vfs.Exists(o.FS, p.scratch)
	release = func() {
		_ = p.removeCopies() // the next start removes what remains
		if !existed {
			_ = o.FS.Remove(p.scratch) // only if it is empty
		}
		_ = lock.Close()
	}
	if err := cmp.Or(err, p.removeCopies()); err != nil {
		release()
		return nil, nil, err
	}
	return p, release, nil
}

// removeCopies leaves everything else in the scratch directory alone, because that may also be the
// location of the backups.
func (p *process) removeCopies() error {
	return errors.Join(removeMemberDir(p.FS, path.Join(p.scratch, observerDir)), removeMemberDir(p.FS, path.Join(p.scratch, checkDir)))
}

func (p *process) loadKeys() (err error) {
	var keys Keys
	if p.Keys != nil {
		keys, err = p.Keys()
	}
	if err == nil {
		p.keys.Store(&keys)
	}
	return err
}

func (p *process) currentKeys() Keys { return *p.keys.Load() }

// Run backs up continuously. When ctx ends, it stores what remains, and fails if it cannot. It does not return on
// trouble with the quorum or the store, but reports that on the health listener and in the log.
func Run(ctx context.Context, o Options) error {
	p, release, err := newProcess(o)
	if err != nil {
		return err
	}
	defer release()
	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// The context for writing to the store ends shutdownGrace after ctx, so that the last records can be
	// stored.
	writing, abort := context.WithCancelCause(context.WithoutCancel(ctx))
	defer abort(nil)
	background.Go(func() {
		select {
		case <-o.Kill:
			abort(server.ErrKilled)
			cancel()
		case <-ctx.Done():
			sleep.For(writing, shutdownGrace)
			abort(errors.New("the store did not accept the last records in time"))
		}
	})
	if o.Health != nil {
		background.Go(func() { p.health.serve(writing, o.Health) })
	}
	background.Go(func() { p.runChecks(ctx) })
	background.Go(func() {
		for sleep.For(ctx, keysInterval) {
			p.health.report(keysUnreadable, p.loadKeys())
		}
	})
	for {
		err := p.follow(ctx, writing)
		if fatal, ok := errors.AsType[*server.Fatal](err); ok && fatal.Token == server.ConfigInvalid {
			return err
		}
		if ctx.Err() == nil {
			p.health.report(notFollowing, err)
		}
		if !sleep.For(ctx, restartPause) {
			return p.unstored(context.Cause(writing))
		}
	}
}

// unstored names the committed records that a stopped backup has not stored. cause is why it stopped writing, and may be nil.
func (p *process) unstored(cause error) error {
	s := p.health.status()
	if s.Offset >= s.CommittedOffset {
		return cause
	}
	cause = cmp.Or(cause, errors.New("the backup stopped before it had fetched them"))
	return fmt.Errorf("offsets %d to %d are committed, but not stored: %w", s.Offset, s.CommittedOffset-1, cause)
}

// rotation tracks the chains that are written from one observer's log, and lasts as long as that
// observer. Only the goroutine in follow uses it. Between its steps:
//
//   - current and next are each nil or set. Both are set only while one chain replaces another.
//   - current has stored its base, so current.written is never nil.
//   - abandonNext cancels next, and means nothing while next is nil.
//   - Neither chain's closing channel is closed: rotate closes that of a chain that it replaces, and close the rest.
type rotation struct {
	*process
	observer    *observer
	current     *chainWriter // the chain whose base is complete; may be nil
	next        *chainWriter // a new chain that is still writing its base, while the current one continues
	abandonNext func()
	writers     sync.WaitGroup
	stored      int64 // where the stored records of current end, or those of the last current chain
}

// follow starts an observer and stores its log, until ctx ends or the observer must be replaced.
func (p *process) follow(ctx, writing context.Context) error {
	o, err := p.startObserver(ctx)
	if err != nil {
		return err
	}
	defer o.stop()
	r := &rotation{process: p, observer: o}
	defer r.close()
	for err == nil && sleep.For(ctx, pollInterval) {
		err = r.step(writing)
	}
	if err == nil {
		o.drain(writing)
		p.health.heard(o.leaderHighWatermark())
	}
	if err == nil && r.current == nil {
		_ = r.rotate(writing) // start a chain now, so that even a short-lived backup stores what it has
	}
	return err
}

func (r *rotation) step(writing context.Context) error {
	select {
	case <-r.observer.exited:
		return r.observer.err
	default:
	}
	r.health.heard(r.observer.leaderHighWatermark())
	if err := r.rotate(writing); err != nil {
		return err
	}
	silence, why := r.observer.silence()
	if silence < noContactAfter {
		if dir, _ := r.observer.position(); dir != nil {
			r.health.report(notFollowing, nil)
		}
	} else {
		r.health.report(notFollowing, errors.New(why))
	}
	// The observer may hold the only copy of the newest records, so a silent leader is no reason to
	// replace it until they are stored.
	_, committed := r.observer.position()
	switch drained := r.next == nil && (r.current == nil || r.stored >= committed); {
	case drained && silence >= restartAfter:
		return errors.New(why)
	case r.observer.clockSteppedBack():
		return errors.New("the clock stepped back, so the backup starts a new chain")
	}
	return nil
}

// rotate makes r.next the current chain once its base is stored. It also drops the chains that have
// ended, and starts a new chain when one is due.
func (r *rotation) rotate(writing context.Context) error {
	if w := r.next; w != nil && w.written.Load() != nil {
		r.Log.Info("Stored the base of a new chain", "chain", w.path(), "offset", w.base.Offset, "bytes", w.written.Load().baseBytes)
		r.checker.adopt(w)
		if r.current != nil {
			close(r.current.closing)
		}
		r.current, r.next = w, nil
	}
	if r.current != nil {
		r.stored = r.current.written.Load().last.end
	}
	for _, slot := range []**chainWriter{&r.current, &r.next} {
		if w := *slot; w != nil && w.ended() {
			*slot = nil
			if !logGone(w.err) {
				return w.err
			}
			r.Log.Warn("Ended a chain early: its next records left the scratch directory before they were stored", "chain", w.path())
		}
	}
	if base, ok := r.observer.base(); ok && r.next == nil && (r.current == nil || r.due(base)) {
		w := r.newChain(r.observer, base)
		ctx, cancel := context.WithCancel(writing)
		r.next, r.abandonNext = w, cancel
		r.writers.Go(func() {
			defer cancel()
			w.err = w.run(ctx)
			close(w.done)
			r.checker.enqueue(w)
		})
	}
	return nil
}

// due reports whether the current chain should be replaced.
func (r *rotation) due(base observedMark) bool {
	w, stored := r.current, r.current.written.Load()
	age := time.Since(w.started)
	atLimit := age >= r.limits.chainAge || stored.last.number >= r.limits.chainObjects
	newBaseIsCheaper := base.snapshot.Offset > w.base.snapshot.Offset && stored.logBytes > max(r.limits.chainBytes, stored.baseBytes)
	keyChanged := w.key.ID != r.currentKeys().current().ID
	failedCheck := w.damaged.Load() && age >= recheckInterval
	return atLimit || newBaseIsCheaper || keyChanged || failedCheck
}

// close waits until the chains have stored what remains.
func (r *rotation) close() {
	if r.current != nil && r.next != nil && r.next.written.Load() == nil {
		r.abandonNext() // storing the new base may take long, and the current chain has the same records
	}
	for _, w := range []*chainWriter{r.current, r.next} {
		if w != nil {
			close(w.closing)
		}
	}
	r.writers.Wait()
}

func (w *chainWriter) ended() bool {
	select {
	case <-w.done:
		return true
	default:
		return false
	}
}

// Once stores one chain with everything that is committed, checks it, and applies the retention. Unlike Run, it fails when the
// quorum or the store does.
func Once(ctx context.Context, o Options) (history string, chain *Chain, err error) {
	p, release, err := newProcess(o)
	if err != nil {
		return "", nil, err
	}
	defer release()
	p.putAttempts = 2
	w, err := p.writeOnce(ctx)
	if err != nil {
		return "", nil, err
	}
	catalog, chain, err := p.check(ctx, w)
	if err != nil {
		return "", nil, fmt.Errorf("check %s: %w", w.path(), err)
	}
	p.warnOfLeftovers(catalog, w.history)
	if err := p.checkClock(); err != nil {
		return "", nil, err
	}
	return w.history, chain, p.deleteExpired(ctx, catalog, chain)
}

func (p *process) writeOnce(ctx context.Context) (*chainWriter, error) {
	o, err := p.startObserver(ctx)
	if err != nil {
		return nil, err
	}
	defer o.stop()
	for sleep.For(ctx, pollInterval) {
		if base, ok := o.base(); ok {
			w := p.newChain(o, base)
			close(w.closing)
			return w, w.run(ctx)
		}
		select {
		case <-o.exited:
			return nil, o.err
		default:
		}
		if silence, why := o.silence(); silence >= noContactAfter {
			return nil, errors.New(why)
		}
	}
	return nil, context.Cause(ctx)
}
