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

// penalties records addresses at which a handshake recently failed or reached an observer. A Dialer
// tries them last. Otherwise every request to a bootstrap name would repeat the handshake with many
// observers, or wait for the same frozen one.
type penalties struct {
	mu   sync.Mutex
	seen map[netip.Addr]penalty
}

type penalty struct {
	found penaltyReason
	at    time.Time
}

// penaltyReason is why an address is tried late, mildest first. A failed handshake is the milder
// reason, because the address may still belong to a voter.
type penaltyReason int

const (
	noPenalty penaltyReason = iota
	handshakeFailed
	anObserver
)

// penaltyDuration is how long an address is tried late. It is short, because a voter may take over an
// observer's address and be the only member that knows the leader.
const penaltyDuration = 10 * time.Second

// penaltiesKey is the context key under which a dial receives its *penalties.
type penaltiesKey struct{}

// add penalizes an address and returns its previous penalty.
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

// sortPenalizedLast moves penalized addresses to the end. With equal penalties, the older comes first.
func sortPenalizedLast(ctx context.Context, hosts []string) {
	u, ok := ctx.Value(penaltiesKey{}).(*penalties)
	if !ok {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.seen, func(_ netip.Addr, e penalty) bool { return time.Since(e.at) > penaltyDuration })
	of := func(host string) penalty {
		address, _ := netip.ParseAddr(host) // lookups return only valid addresses
		return u.seen[address.Unmap()]
	}
	slices.SortStableFunc(hosts, func(a, b string) int {
		x, y := of(a), of(b)
		return cmp.Or(cmp.Compare(x.found, y.found), x.at.Compare(y.at))
	})
}
