// Package addrbook decides which address a request to a peer goes to.
//
// An address in a voter set or a message may be wrong: names are mistyped, resolvers return stale results, and one network
// works where another does not. So a Book keeps every known address of each peer with the result of its last use, and
// ranks them all by one rule:
//
//  1. addresses without a failure, the most recently seen first;
//  2. addresses that respond but did not help, or that may lead to other peers too, in turn;
//  3. addresses that failed, in turn.
//
// The bootstrap servers are the addresses of one more peer, Bootstrap. The package is deterministic and has no clock.
//
// Do not rely on this package: it may change with any release.
package addrbook

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Peer is a node id, or Bootstrap.
type Peer int32

// Bootstrap is the pseudo-peer whose addresses are the bootstrap servers.
const Bootstrap Peer = -2

// Addr is a host and port.
type Addr struct {
	Host string
	Port uint16
}

// maxAddrs limits the addresses that are kept for one member.
const maxAddrs = 6

type rank uint8

const (
	usable rank = iota
	secondary
	failed
)

type entry struct {
	peer  Peer
	addr  Addr
	rank  rank
	stamp uint64 // Book.clock when the entry was last seen or demoted; orders the entries of one rank

	failures   int  // number of consecutive failures
	refused    bool // the last failure was a refused connection
	responded  bool // the peer has responded at this address at some time
	identified bool // a response from this address has carried the peer's identity
}

// compare is the ranking. The best entry is the smallest.
func compare(a, b entry) int {
	if a.rank == usable && b.rank == usable {
		return cmp.Compare(b.stamp, a.stamp)
	}
	return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.stamp, b.stamp))
}

// Book is the table of addresses. The zero value is empty.
type Book struct {
	entries []entry
	clock   uint64
}

// Pick returns the best address of a peer, leaving out those in busy.
func (b *Book) Pick(p Peer, busy ...Addr) (Addr, bool) {
	var best *entry
	for i := range b.entries {
		if e := &b.entries[i]; e.peer == p && !slices.Contains(busy, e.addr) && (best == nil || compare(*e, *best) < 0) {
			best = e
		}
	}
	if best == nil {
		return Addr{}, false
	}
	return best.addr, true
}

// Add records an address that a peer is said to have. A new address ranks first; a known one keeps its place.
func (b *Book) Add(p Peer, a Addr) { b.add(p, a) }

// Announced records the address that a newly elected leader advertises.
func (b *Book) Announced(p Peer, a Addr) {
	works := b.any(p, func(e entry) bool { return e.responded && e.rank == usable })
	switch e := b.find(p, a); {
	case works && e == nil:
		b.add(p, a).stamp = 0 // rank the new address behind the one that works
	case !works && e != nil && e.refused:
		// The address may have refused connections only because the leader was restarting, so make it usable
		// again. Until it has been tried, a refusal at another address must not be taken as a sign that the
		// leader has exited.
		e.rank = usable
		e.responded = false
		e.refused = false
	}
}

// Seen records that a peer has connected from an address. That does not prove that it can be reached there.
func (b *Book) Seen(p Peer, a Addr) {
	if e := b.add(p, a); e.rank == usable {
		b.move(e, usable)
	}
}

// Responded records a response from a peer at an address, and whether the response carried the peer's identity.
func (b *Book) Responded(p Peer, a Addr, identified bool) {
	e := b.add(p, a)
	b.move(e, usable)
	e.failures = 0
	e.refused = false
	e.responded = true
	e.identified = e.identified || identified
}

// Shared records a response from a peer at an address that may lead to several peers, such as the name
// of a Service. That address ranks below the peer's own usable ones.
func (b *Book) Shared(p Peer, a Addr) {
	if e := b.find(p, a); e == nil || e.rank != usable {
		e = b.add(p, a)
		b.move(e, secondary)
		e.failures, e.refused = 0, false
	}
}

// Unhelpful records that a bootstrap server responded, but with nothing new.
func (b *Book) Unhelpful(a Addr) {
	if e := b.find(Bootstrap, a); e != nil {
		b.move(e, secondary)
	}
}

// Failed records that a request did not reach the peer at an address.
func (b *Book) Failed(p Peer, a Addr) {
	if e := b.find(p, a); e != nil {
		b.move(e, failed)
		e.failures, e.refused = e.failures+1, false
	}
}

// Refused records that the last failure at an address was a refused connection.
func (b *Book) Refused(p Peer, a Addr) {
	if e := b.find(p, a); e != nil && e.rank == failed {
		e.refused = true
	}
}

// Failing reports whether the last request to a peer at an address failed.
func (b *Book) Failing(p Peer, a Addr) bool {
	e := b.find(p, a)
	return e != nil && e.rank == failed
}

// EverResponded reports whether a peer has responded at an address.
func (b *Book) EverResponded(p Peer, a Addr) bool {
	e := b.find(p, a)
	return e != nil && e.responded
}

// Confirmed reports whether a peer is known to respond at an address. If the peer has stated its
// identity at any address, it must have stated it at this one too.
func (b *Book) Confirmed(p Peer, a Addr) bool {
	e := b.find(p, a)
	return e != nil && e.responded && e.rank == usable && (e.identified || !b.any(p, func(e entry) bool { return e.identified }))
}

// HasAlternative reports whether a peer has an address other than a that has not failed.
func (b *Book) HasAlternative(p Peer, a Addr) bool {
	return b.any(p, func(e entry) bool { return e.rank != failed && e.addr != a })
}

// Lost reports whether each address of a peer has failed at least twice in a row.
func (b *Book) Lost(p Peer) bool {
	_, known := b.Pick(p)
	return known && !b.any(p, func(e entry) bool { return e.failures < 2 })
}

// Describe lists a peer's addresses for an error message.
func (b *Book) Describe(p Peer) string {
	var all []string
	for _, e := range b.entries {
		if e.peer == p {
			all = append(all, fmt.Sprintf("%s:%d", e.addr.Host, e.addr.Port))
		}
	}
	return strings.Join(all, ", ")
}

// add returns the entry of an address, creating it if necessary. That may evict the member's lowest-ranked address.
func (b *Book) add(p Peer, a Addr) *entry {
	if e := b.find(p, a); e != nil {
		return e
	}
	others := slices.DeleteFunc(slices.Clone(b.entries), func(e entry) bool { return e.peer != p })
	if p != Bootstrap && len(others) >= maxAddrs {
		worst := slices.MaxFunc(others, compare)
		b.entries = slices.DeleteFunc(b.entries, func(e entry) bool { return e == worst })
	}
	b.entries = append(b.entries, entry{peer: p, addr: a})
	e := &b.entries[len(b.entries)-1]
	b.move(e, usable)
	return e
}

func (b *Book) move(e *entry, to rank) {
	b.clock++
	e.rank, e.stamp = to, b.clock
}

func (b *Book) find(p Peer, a Addr) *entry {
	if i := slices.IndexFunc(b.entries, func(e entry) bool { return e.peer == p && e.addr == a }); i >= 0 {
		return &b.entries[i]
	}
	return nil
}

func (b *Book) any(p Peer, match func(entry) bool) bool {
	return slices.ContainsFunc(b.entries, func(e entry) bool { return e.peer == p && match(e) })
}
