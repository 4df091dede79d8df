package raft

// Commits depend on only one kind of Fetch response: new records for a voter. All other updates may be
// delayed by Config.FetchLinger, so that one response carries several. A voter then learns the high
// watermark with the next records, which saves every second Fetch. All observers are served together,
// once per interval.

// serveParked notifies every parked fetch of new records or a higher high watermark.
func (l *leaderState) serveParked(n *Node) {
	parked := l.parked
	l.parked = parked[:0] // notify parks each fetch at most once, so it only overwrites those already visited
	for _, f := range parked {
		l.notify(n, f)
	}
}

// notify responds to a fetch that has an update, or parks it for as long as the update can wait.
func (l *leaderState) notify(n *Node, f parkedFetch) {
	f.lingers, f.deadline = true, min(f.deadline, l.notifyAt(n, &f))
	if n.now >= f.deadline {
		l.serve(n, f)
		return
	}
	l.parked = append(l.parked, f)
}

// notifyAt returns when a fetch must receive its update.
func (l *leaderState) notifyAt(n *Node, f *parkedFetch) Instant {
	linger := Instant(n.cfg.FetchLinger)
	switch {
	case linger == 0, l.change != nil, n.handoff.active(), n.stopping():
		return n.now
	case f.highWatermark <= max(l.epochStart, n.voters.offset()):
		return n.now // the previous leader's clients wait for the first commit, and a removed voter for the commit of its removal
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

// The interval grows with the number of observers, which keeps the number of responses per second
// constant.
const (
	observersALinger = 20
	lingersMax       = 10
)

// endLinger sends all delayed updates, because the leader may exit before they are due.
func (l *leaderState) endLinger(n *Node) {
	l.unpark(n, func(f parkedFetch) bool { return f.lingers })
}

// lingersAFlush is the interval between flushes that no commit waits for, in multiples of FetchLinger.
const lingersAFlush = 20

// flushLingers reports whether the next flush can be delayed. No commit depends on the disk of a
// replica that can never vote, and voters may share that disk.
func (n *Node) flushLingers() bool {
	due := n.flushBegan.Add(lingersAFlush * n.cfg.FetchLinger)
	if !n.cfg.ObserverOnly || n.electable() || n.role != Follower || len(n.proposals.appended) > 0 ||
		n.fetch.stalled || n.now < n.fetch.hurried || n.now >= due {
		return false
	}
	n.wake(due)
	return true
}
