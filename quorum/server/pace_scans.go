package server

import (
	"errors"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// What a scan for a prefix costs depends on the codec and on the size of the records, so scans are paced by the time that they
// take. They use at most half of the CPUs. While records are being committed, each also pauses for as long as it has worked.
// Readers near the end of the log take no part in this.
const (
	scanBurst = 100 * time.Millisecond // the work that a rested slot does without a pause
	// maxSlotWait is well below the 2.5 s after which a Table gives up on an observer.
	maxSlotWait = time.Second
	// recentFor is the least time for which a record counts as near the end. A waiting table learns the end every second.
	recentFor = 2 * time.Second
)

// errScansBusy ends a scan that got no slot in time. Its reader gets a response before it would give up on the member, and
// asks again.
var errScansBusy = errors.New("too many scans are waiting")

// scanSlots holds the free slots for scans. Each is the instant until which its earlier work is paid for.
type scanSlots chan raft.Instant

func newScanSlots() scanSlots {
	slots := make(scanSlots, min(max(runtime.GOMAXPROCS(0)/2, 1), maxReading))
	for range cap(slots) {
		slots <- 0
	}
	return slots
}

// admitRead waits until a filtered read from an offset may run. The caller must call release after the read.
func (s *server) admitRead(offset int64) (release func(), err error) {
	if s.recent.has(offset) {
		select {
		case s.reading <- struct{}{}:
			return func() { <-s.reading }, nil
		case <-s.done:
			return nil, errEnded
		}
	}
	select {
	case paidUntil := <-s.scans:
		began := s.now()
		return func() { s.releaseScan(paidUntil, began) }, nil
	case <-time.After(maxSlotWait):
		return nil, errScansBusy
	case <-s.done:
		return nil, errEnded
	}
}

// wouldQueue reports whether a filtered read from an offset would wait for other scans.
func (s *server) wouldQueue(offset int64) bool { return !s.recent.has(offset) && len(s.scans) == 0 }

// releaseScan frees a slot after its pause. The pause delays the next scan, and not the response of this one.
func (s *server) releaseScan(paidUntil, began raft.Instant) {
	now := s.now()
	if busy := s.recent.has(s.view.Load().TopicEnd - 1); busy {
		paidUntil = max(paidUntil, began).Add(2 * time.Duration(now-began))
		paidUntil = min(paidUntil, now.Add(scanBurst+catchUpMaxDelay))
	}
	if pause := time.Duration(paidUntil-now) - scanBurst; pause > 0 {
		time.AfterFunc(pause, func() { s.scans <- paidUntil })
		return
	}
	s.scans <- paidUntil
}

// recentRecords tells which records were committed in the last seconds. Offsets alone cannot tell how far a reader is behind,
// because a record may take a few bytes or megabytes.
type recentRecords struct {
	from atomic.Int64 // the end of the topic between one and two recentFor ago

	// These belong to the loop.
	sample   int64 // the next value of from
	sampleAt raft.Instant
}

// note takes the current end of the topic.
func (r *recentRecords) note(now raft.Instant, end int64) {
	switch {
	case r.sample == 0: // the records that a starting member finds are not recent
		r.from.Store(end)
	case now >= r.sampleAt.Add(recentFor):
		r.from.Store(r.sample)
	default:
		return
	}
	r.sample, r.sampleAt = end, now
}

func (r *recentRecords) has(offset int64) bool { return offset >= r.from.Load() }
