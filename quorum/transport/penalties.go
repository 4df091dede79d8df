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

// penalties remembers where a handshake has lately met an observer, or failed. A Dialer tries those addresses last. Else each request
// to a bootstrap name would shake hands with many observers again, and could wait for the same frozen one.
type penalties struct {
	mu   sync.Mutex
	seen map[netip.Addr]penalty
}

type penalty struct {
	found penaltyReason
	at    time.Time
}

// penaltyReason is what speaks against an address, the least first. A handshake may fail with a voter, too.
type penaltyReason int

const (
	noPenalty penaltyReason = iota
	handshakeFailed
	anObserver
)

// penaltyDuration is short: a voter may get the address of an observer, and may be the only one that knows the leader.
const penaltyDuration = 10 * time.Second

// penaltiesKey is the key of an *unfit in the context of a dial.
type penaltiesKey struct{}

// add returns what was known of the address before.
func (u *penalties) add(address netip.Addr, found penaltyReason) penaltyReason {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.seen == nil {
		u.seen = map[netip.Addr]penalty{}
	}
	before := u.seen[address]
	u.seen[address] = penalty{found, time.Now()}
	return before.found
}

// sortPenalizedLast moves the unfit ones of these addresses to the end. Of two with the same finding the older comes first.
func sortPenalizedLast(ctx context.Context, hosts []string) {
	u, ok := ctx.Value(penaltiesKey{}).(*penalties)
	if !ok {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.seen, func(_ netip.Addr, e penalty) bool { return time.Since(e.at) > penaltyDuration })
	of := func(host string) penalty {
		address, _ := netip.ParseAddr(host) // a lookup gives nothing else
		return u.seen[address.Unmap()]
	}
	slices.SortStableFunc(hosts, func(a, b string) int {
		x, y := of(a), of(b)
		return cmp.Or(cmp.Compare(x.found, y.found), x.at.Compare(y.at))
	})
}
