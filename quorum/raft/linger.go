package raft

import "time"

// Commits depend on only one kind of Fetch response: new records for a voter. While the leader is busy, it
// delays all other updates by Config.FetchLinger, so that one response carries several. A voter then learns
// the high watermark with the next records, which saves every second Fetch. All observers are served
// together, once per interval. A leader that is not busy reports each commit at once.

// serveParked notifies every parked fetch of new records or a higher high watermark.
func (l *leaderState) serveParked(n *Node) {
	parked := l.parked
	l.parked = parked[:0] // filter in place: notify parks each fetch again at most once
	for _, f := range parked {
		l.notify(n, f)
	}
}

// notify is called for a fetch that can get new records or a higher high watermark. It responds at
// once, or parks the fetch until notifyAt.
func (l *leaderState) notify(n *Node, f parkedFetch) {
	f.lingers, f.deadline = true, min(f.deadline, l.notifyAt(n, &f))
	if n.now >= f.deadline {
		l.serve(n, f)
		return
	}
	l.parked = append(l.parked, f)
}

// notifyAt returns the latest time at which a fetch must receive the new records or high watermark.
func (l *leaderState) notifyAt(n *Node, f *parkedFetch) Instant {
	linger := Instant(n.cfg.FetchLinger)
	switch {
	case linger == 0, l.change != nil, n.handoff.active(), n.stopping():
		return n.now
	case f.highWatermark <= max(l.epochStart, n.voters.offset()):
		// The sender does not know yet that the epoch's first record or the newest voter set is committed. The
		// previous leader's clients wait for the former, and a removed voter waits for the latter.
		return n.now
	}
	if p := l.voter(f.replica); p != nil {
		if f.offset < n.log.end || !l.busy(n) {
			return n.now
		}
		return p.served + linger
	}
	i, known := l.observer(f.replica)
	interval := l.lingerInterval(n)
	switch {
	case !known || f.offset != l.observers[i].servedEnd:
		return n.now // the observer is still catching up
	case l.busy(n):
		return (l.observers[i].served/Instant(interval) + 1) * Instant(interval)
	case f.highWatermark < n.highWatermark:
		return n.now
	default:
		// The observer's readers cannot see the new records before they are committed. Wait for that, so that one
		// response carries the records and their high watermark.
		return n.now.Add(interval)
	}
}

// lingerInterval is the time between two responses of a busy leader to an observer.
func (l *leaderState) lingerInterval(n *Node) time.Duration {
	return n.cfg.FetchLinger * time.Duration(min(1+(len(l.observers)-1)/observersALinger, lingersMax))
}

// burstAppends is how many appends in quick succession do not make a leader busy.
const burstAppends = 8

// countAppend adds an append to the leader's load. The load is a leaky bucket that drains by one append per interval.
func (l *leaderState) countAppend(n *Node) {
	interval := l.lingerInterval(n)
	full := n.now.Add((burstAppends + 1) * interval)
	l.loadUntil = min(max(l.loadUntil, n.now).Add(interval), full)
}

// busy reports whether appends have been arriving faster than one per interval, for more than a short burst.
func (l *leaderState) busy(n *Node) bool {
	return l.loadUntil > n.now.Add(burstAppends*l.lingerInterval(n))
}

// The interval between responses to an observer grows by one FetchLinger for every observersALinger
// observers, up to lingersMax times FetchLinger. That bounds the leader's responses per second.
const (
	observersALinger = 20
	lingersMax       = 10
)

// endLinger sends all Fetch responses that FetchLinger has delayed, because a leader that is shutting
// down may exit before they are due.
func (l *leaderState) endLinger(n *Node) {
	l.unpark(n, func(f parkedFetch) bool { return f.lingers })
}

// lingersAFlush is the interval between the flushes of an observer-only replica, in multiples of
// FetchLinger.
const lingersAFlush = 20

// flushLingers reports whether the next flush can be delayed. A replica that can never vote flushes
// rarely: no commit depends on its flushes, and they would slow down voters that share its disk.
func (n *Node) flushLingers() bool {
	due := n.flushBegan.Add(lingersAFlush * n.cfg.FetchLinger)
	if !n.cfg.ObserverOnly || n.electable() || n.role != Follower || len(n.proposals.appended) > 0 ||
		n.fetch.stalled || n.now < n.fetch.hurried || n.now >= due {
		return false
	}
	n.wake(due)
	return true
}
