package sim

import (
	"bytes"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/replica"
)

// This file checks one invariant:
//
//	RecentChangesKept  a consumer that is within the lag, in time and in bytes, gets every record
//
// The oracle judges each move of a member's history when it happens, and each read against the moves that it has accepted.

// drawLag adds a lag. Some plans get the proportions of a member's defaults, because a small threshold or retention ends a lag at once.
func (p *snapshotPlan) drawLag(d dice) {
	p.lag = oneOf(d, 0, 300*time.Millisecond, 3*time.Second, time.Minute)
	if d.chance(0.25) {
		p.likeDefaults()
	}
}

func (p *snapshotPlan) likeDefaults() {
	p.bytes, p.retained = 20_000, 100_000
	p.interval, p.lag = 10*time.Second, 3*time.Second
	p.early = replica.EarlySnapshots{Bytes: 1000, Delay: 100 * time.Millisecond}
}

// checkHistory checks the snapshot with which a member's history begins.
func (o *oracle) checkHistory(m *member) {
	end := m.replica.Dir().History.Compacted().End
	if end <= m.mayCompact {
		return
	}
	m.mayCompact = end
	damaged := m.restored || m.clone || o.w.rot.affects(m)
	if !o.w.plan.snapshots.hasLag() || damaged || m.seen.wrongClock || m.disk.wasFull {
		return
	}
	const indexError = 6000 // a member measures its log with a sparse index
	p, age, size := &o.w.plan.snapshots, o.ageBelow(end), m.disk.log.bytesFrom(end)
	fastestAge := age + age/1_000_000*time.Duration(o.w.plan.driftPPM) + 2*time.Millisecond
	if fastestAge < p.lag && size+indexError < min(p.bytes, p.retained/2) {
		o.w.violate("RecentChangesKept", "node %d compacts up to offset %d, which is only %v and %d bytes behind", m.id, end, age, size)
		return
	}
	o.w.saw(lagEnded)
}

func (p *snapshotPlan) hasLag() bool { return p.lag > 0 && !p.expire }

// ageBelow returns the time since the last record below an offset was committed, or an hour if there is none.
func (o *oracle) ageBelow(end int64) time.Duration {
	for _, b := range slices.Backward(o.covered(end)) {
		for _, r := range records(b.raw) {
			return o.w.now - o.values[r.value].at
		}
	}
	return time.Hour
}

func (l *shadow) bytesFrom(offset int64) (n int64) {
	for _, b := range l.batches {
		if b.base >= offset {
			n += int64(len(b.raw))
		}
	}
	return n
}

// checkEveryChange checks that a consumer's read has the committed batches unchanged, from where the member may not compact.
func (o *oracle) checkEveryChange(m *member, call clientCall, r replica.ReadResult) {
	next := call.offset
	if call.stateOnly || next < m.mayCompact {
		return
	}
	for got := range batchesOf(r.Records) {
		if want := find(o.committed, next); want != nil && !bytes.Equal(want.raw, got.Raw) {
			o.w.violate("RecentChangesKept", "node %d has not given a consumer all of %s, but may compact only below %d", m.id, want.where(), m.mayCompact)
			return
		}
		if next < m.replica.Snapshots().Newest.ID.Offset {
			o.w.saw(historyRead)
		}
		next = got.NextOffset()
	}
}
