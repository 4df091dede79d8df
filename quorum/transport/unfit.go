package transport

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// unfit remembers where a handshake has lately met an observer, or failed. A Dialer tries those addresses last. Else each request
// to a bootstrap name would shake hands with many observers again, and could wait for the same frozen one.
type unfit struct {
	mu    sync.Mutex
	since map[netip.Addr]time.Time
}

// unfitFor is short: a voter may get the address of an observer, and may be the only one that knows the leader.
const unfitFor = 10 * time.Second

// unfitKey is the key of an *unfit in the context of a dial.
type unfitKey struct{}

func (u *unfit) add(at netip.Addr) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.since == nil {
		u.since = map[netip.Addr]time.Time{}
	}
	u.since[at] = time.Now()
}

// unfitLast moves the unfit ones of these addresses to the end, the most recent last.
func unfitLast(ctx context.Context, hosts []string) {
	u, ok := ctx.Value(unfitKey{}).(*unfit)
	if !ok {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.since, func(_ netip.Addr, t time.Time) bool { return time.Since(t) > unfitFor })
	since := func(host string) time.Time {
		at, _ := netip.ParseAddr(host) // a lookup gives nothing else
		return u.since[at.Unmap()]
	}
	slices.SortStableFunc(hosts, func(a, b string) int { return since(a).Compare(since(b)) })
}
