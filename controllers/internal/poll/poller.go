package poll

import (
	"context"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// Poller requests the status of the members and the backup in the background, so that a Pod that hangs does
// not occupy a reconcile worker. Members send no watch events, so the poller takes their place: it enqueues a
// quorum whenever it has new responses, and that reconcile schedules the next poll.
type Poller struct {
	admin       Admin
	quietPeriod time.Duration
	// slots is a semaphore that limits concurrent polls. Without a limit, an operator that is short of CPU
	// would time out on healthy members. A quorum in which a member missed the last poll takes no slot,
	// because waiting for that member uses no CPU and must not delay other quorums.
	slots chan struct{}

	mu      sync.Mutex
	ctx     context.Context //nolint:containedctx // of the controller; nil until it starts
	enqueue func(types.NamespacedName)
	quorums map[types.NamespacedName]*polled
}

// polled is the poller's state for one quorum.
type polled struct {
	last    Round
	unused  bool        // no reconcile has put the last poll's responses into the status yet
	timer   *time.Timer // starts the next poll
	running bool
	serial  int // incremented to cancel a poll; a poll with an older value drops its result
}

// Round is one poll. It holds the responses of some members and the backup, with nil for those that did not respond.
type Round struct {
	Targets   []Target
	Responses []*status.Member
	Errors    Errors
	BackupIP  string // "" if no backup runs
	Backup    *status.Backup
}

// missed reports whether a Pod did not respond.
func (p Round) missed() bool {
	return slices.Contains(p.Responses, nil) || (p.BackupIP != "" && p.Backup == nil)
}

// New returns a Poller that polls at most slots quorums at once, and a steady quorum in full once per quietPeriod.
func New(admin Admin, slots int, quietPeriod time.Duration) *Poller {
	return &Poller{admin: admin, quietPeriod: quietPeriod, slots: make(chan struct{}, slots), quorums: map[types.NamespacedName]*polled{}}
}

// Start enables polling until ctx ends.
func (p *Poller) Start(ctx context.Context, enqueue func(types.NamespacedName)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ctx, p.enqueue = ctx, enqueue
}

// Responses returns the latest responses in the order of targets. They are current if they cover all
// targets and no reconcile has used them for the status yet.
func (p *Poller) Responses(key types.NamespacedName, targets []Target) (_ []*status.Member, current bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.quorums[key]
	if q == nil || q.last.Responses == nil {
		return nil, len(targets) == 0
	}
	responses, current := make([]*status.Member, len(targets)), q.unused
	for i, t := range targets {
		same := func(old Target) bool {
			return old.NodeID == t.NodeID && old.IP == t.IP && (old.TLS == nil) == (t.TLS == nil)
		}
		if at := slices.IndexFunc(q.last.Targets, same); at >= 0 {
			responses[i] = q.last.Responses[at]
		} else {
			current = false
		}
	}
	return responses, current
}

// Errors returns why members did not respond to the latest poll.
func (p *Poller) Errors(key types.NamespacedName) Errors {
	p.mu.Lock()
	defer p.mu.Unlock()
	if q := p.quorums[key]; q != nil {
		return q.last.Errors
	}
	return nil
}

// Backup returns the latest response of the backup at an address, and whether the last poll included it.
func (p *Poller) Backup(key types.NamespacedName, ip string) (_ *status.Backup, polled bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if q := p.quorums[key]; q != nil && q.last.BackupIP == ip {
		return q.last.Backup, true
	}
	return nil, false
}

// Reported records that a reconcile has used these responses for the status. It cancels any scheduled
// or running poll, because the result of a running one could be older than these responses.
func (p *Poller) Reported(key types.NamespacedName, last Round) {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.quorum(key)
	q.cancel()
	q.last, q.unused = last, false
}

// Schedule polls the targets and the backup after a delay, instead of at the time that was scheduled before.
// It does nothing while a poll is running, because that one will trigger a reconcile.
func (p *Poller) Schedule(key types.NamespacedName, targets []Target, backupIP string, delay time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.quorum(key)
	if q.running || p.ctx == nil {
		return
	}
	q.cancel()
	serial, next := q.serial, Round{Targets: targets, BackupIP: backupIP}
	q.timer = time.AfterFunc(delay, func() { p.poll(key, q, serial, next) }) //nolint:forbidigo // its tests run in virtual time
}

// Forget stops polling a deleted quorum.
func (p *Poller) Forget(key types.NamespacedName) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.quorum(key).cancel()
	delete(p.quorums, key)
}

func (p *Poller) poll(key types.NamespacedName, q *polled, serial int, next Round) {
	p.mu.Lock()
	ctx := p.ctx
	wanted := q.serial == serial
	silent := q.last.missed()
	q.running = q.running || wanted
	p.mu.Unlock()
	if !wanted || ctx.Err() != nil {
		return
	}
	if !silent {
		p.slots <- struct{}{}
		defer func() { <-p.slots }()
	}
	next = p.ask(ctx, next)

	p.mu.Lock()
	defer p.mu.Unlock()
	if q.serial == serial && ctx.Err() == nil {
		q.last = next
		q.unused = true
		q.running = false
		p.enqueue(key)
	}
}

// ask asks the members and the backup at the same time, and fills in their responses.
func (p *Poller) ask(ctx context.Context, next Round) Round {
	var wg sync.WaitGroup
	if next.BackupIP != "" {
		wg.Go(func() { next.Backup = p.admin.Backup(ctx, BackupTarget(next.BackupIP)) })
	}
	next.Responses, next.Errors = p.admin.Look(ctx, next.Targets)
	wg.Wait()
	return next
}

func (p *Poller) quorum(key types.NamespacedName) *polled {
	if p.quorums[key] == nil {
		p.quorums[key] = &polled{}
	}
	return p.quorums[key]
}

// cancel drops the scheduled or running poll.
func (q *polled) cancel() {
	if q.timer != nil {
		q.timer.Stop()
	}
	q.serial++
	q.running = false
}
