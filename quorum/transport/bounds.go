package transport

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

// budget limits the bytes of requests in memory. Waiters are served in order, so small requests cannot starve a large
// one. The zero value imposes no limit.
type budget struct{ bytes *semaphore.Weighted }

func newBudget(bytes int64) budget {
	if bytes <= 0 {
		return budget{}
	}
	return budget{semaphore.NewWeighted(bytes)}
}

// acquire takes n bytes. It reports false if ctx ends first.
func (b budget) acquire(ctx context.Context, n int) bool {
	return b.bytes == nil || b.bytes.Acquire(ctx, int64(n)) == nil
}

func (b budget) release(n int) {
	if b.bytes != nil {
		b.bytes.Release(int64(n))
	}
}

// unread counts the bytes of responses that clients have not read yet, across all connections. Only
// bytes held in memory count, not those sent from a file.
type unread struct {
	mu    sync.Mutex
	most  int64 // the limit for total; 0 means unlimited
	total int64
	by    map[*Conn]*backlog
}

type backlog struct {
	bytes int64
	since time.Time
}

// add counts a response. If the total then exceeds the limit, add picks the connection that has not
// read for the longest time, stops counting it, and returns it. The caller must close that connection.
// If only one connection has unread responses, it may exceed the limit.
func (u *unread) add(c *Conn, bytes int64) (slowest *Conn) {
	if u.most <= 0 || bytes == 0 {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.by[c] == nil {
		u.by[c] = &backlog{since: time.Now()}
	}
	u.by[c].bytes += bytes
	u.total += bytes
	if u.total <= u.most || len(u.by) == 1 {
		return nil
	}
	for c, b := range u.by {
		if slowest == nil || b.since.Before(u.by[slowest].since) {
			slowest = c
		}
	}
	u.total -= u.by[slowest].bytes
	delete(u.by, slowest)
	return slowest
}

// remove stops counting a response that was sent or discarded.
func (u *unread) remove(c *Conn, bytes int64) {
	if u.most <= 0 || bytes == 0 {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	b := u.by[c]
	if b == nil {
		return // the connection was evicted
	}
	u.total -= bytes
	b.bytes, b.since = b.bytes-bytes, time.Now()
	if b.bytes == 0 {
		delete(u.by, c)
	}
}

// pacer is a token bucket with a rate and a burst size of perSecond.
type pacer struct {
	perSecond int
	full      time.Time // when the bucket will be full again
}

// refund returns one token.
func (p *pacer) refund() {
	if p.perSecond > 0 {
		p.full = p.full.Add(-time.Second / time.Duration(p.perSecond))
	}
}

// take uses one token and returns how long to wait for it.
func (p *pacer) take(now time.Time) time.Duration {
	if p.perSecond <= 0 {
		return 0
	}
	if p.full.Before(now) {
		p.full = now
	}
	p.full = p.full.Add(time.Second / time.Duration(p.perSecond))
	return p.full.Sub(now) - time.Second
}
