package transport

import (
	"cmp"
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
	mu   sync.Mutex
	seen map[netip.Addr]encounter
}

type encounter struct {
	found finding
	at    time.Time
}

// finding is what speaks against an address, the least first. A handshake may fail with a voter, too.
type finding int

const (
	nothingFound finding = iota
	handshakeFailed
	anObserver
)

// unfitFor is short: a voter may get the address of an observer, and may be the only one that knows the leader.
const unfitFor = 10 * time.Second

// unfitKey is the key of an *unfit in the context of a dial.
type unfitKey struct{}

// add returns what was known of the address before.
func (u *unfit) add(address netip.Addr, found finding) finding {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.seen == nil {
		u.seen = map[netip.Addr]encounter{}
	}
	before := u.seen[address]
	u.seen[address] = encounter{found, time.Now()}
	return before.found
}

// unfitLast moves the unfit ones of these addresses to the end. Of two with the same finding the older comes first.
func unfitLast(ctx context.Context, hosts []string) {
	u, ok := ctx.Value(unfitKey{}).(*unfit)
	if !ok {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.seen, func(_ netip.Addr, e encounter) bool { return time.Since(e.at) > unfitFor })
	of := func(host string) encounter {
		address, _ := netip.ParseAddr(host) // a lookup gives nothing else
		return u.seen[address.Unmap()]
	}
	slices.SortStableFunc(hosts, func(a, b string) int {
		x, y := of(a), of(b)
		return cmp.Or(cmp.Compare(x.found, y.found), x.at.Compare(y.at))
	})
}
