package raft

import "slices"

// A commit waits for one kind of answer only: new records for a voter. All other news may wait for Config.FetchLinger, so that
// one answer carries much of it. A voter then learns the high watermark with the next records, which saves every second Fetch.
// Observers are answered together, once in each interval.

// serveParked tells every parked fetch that there are new records, or that the high watermark rose.
func (l *leaderState) serveParked(n *Node) {
	l.parked, l.scratch = l.scratch[:0], l.parked
	for _, f := range l.scratch {
		l.notify(n, f)
	}
}

// notify answers a fetch for which there is news, or parks it for as long as the news can wait.
func (l *leaderState) notify(n *Node, f parkedFetch) {
	f.lingers, f.deadline = true, min(f.deadline, l.notifyAt(n, &f))
	if n.now >= f.deadline {
		l.serve(n, f)
		return
	}
	l.parked = append(l.parked, f)
}

// notifyAt is when a fetch must get its news.
func (l *leaderState) notifyAt(n *Node, f *parkedFetch) Instant {
	linger := Instant(n.cfg.FetchLinger)
	switch {
	case linger == 0, l.change != nil, n.handoff.active(), n.stopping:
		return n.now
	case f.highWatermark <= max(l.epochStart, n.voters.offset()):
		return n.now // the last leader's clients wait for the first commit, and a voter for that of its own removal
	}
	if p := l.voter(f.replica); p != nil {
		if f.offset < n.log.end {
			return n.now
		}
		return p.served + linger
	}
	i, known := l.observer(f.replica)
	if !known || f.offset != l.observers[i].servedEnd {
		return n.now // it is catching up
	}
	interval := linger * Instant(min(1+(len(l.observers)-1)/observersALinger, lingersMax))
	return (l.observers[i].served/interval + 1) * interval
}

// The interval grows with the number of observers, so that the answers of a second do not.
const (
	observersALinger = 20
	lingersMax       = 10
)

// endLinger answers the fetches whose news waits. The leader may be gone before their time is over.
func (l *leaderState) endLinger(n *Node) {
	l.parked = slices.DeleteFunc(l.parked, func(f parkedFetch) bool {
		if f.lingers {
			l.serve(n, f)
		}
		return f.lingers
	})
}

// lingersAFlush is how many lingers lie between two flushes that nobody waits for.
const lingersAFlush = 20

// flushLingers reports whether the next flush can wait. No commit counts on the disk of a replica that can never vote, and voters
// may share that disk.
func (n *Node) flushLingers() bool {
	due := n.flushBegan.Add(lingersAFlush * n.cfg.FetchLinger)
	if !n.cfg.ObserverOnly || n.electable() || n.role != Follower || len(n.proposals.appended) > 0 ||
		n.fetch.stalled || n.now < n.fetch.hurried || n.now >= due {
		return false
	}
	n.wake(due)
	return true
}
