package schedule

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// Readers that catch up can use all of a member's CPU, and then delay its commits. So while records are being committed, their
// work is followed by a pause of the same length. Decoding is timed, because its cost depends on the codec and on the size of
// the records. Sending cannot be timed, so its cost is estimated from the bytes.
const (
	// burst is how far the work and its pauses may run ahead of the clock. It is enough to load a typical table.
	burst = 160 * time.Millisecond
	// maxPause limits the pause after one long piece of work.
	maxPause = 250 * time.Millisecond

	// sendRate is the bytes per second that a voter sends to consumers within sendingPacedFor of a commit.
	sendRate        = 200 << 20
	sendingPacedFor = 100 * time.Millisecond
	// catchUpBytes is the smallest response that counts for sendRate. The consumer of a smaller one is near the end of the log.
	catchUpBytes = 512 << 10

	// recentFor is the least time for which a record counts as recent, and for which decoding is paced after its commit. A
	// waiting Table learns the end of the log every second.
	recentFor = 2 * time.Second
)

// cpuBudget counts the work for readers.
type cpuBudget struct {
	paidUntil raft.Instant // when the work so far will have been followed by its pause
}

// charge counts work and its pause, which together take that long from the instant began.
func (b *cpuBudget) charge(now, began raft.Instant, cost time.Duration) {
	b.paidUntil = min(max(b.paidUntil, began).Add(cost), now.Add(burst+maxPause))
}

// resumesAt returns when more work may begin.
func (b *cpuBudget) resumesAt() raft.Instant { return b.paidUntil.Add(-burst) }

// decodingSlots is half of the CPUs.
func decodingSlots() int { return min(max(runtime.GOMAXPROCS(0)/2, 1), maxReading) }

// Decode runs work that reads about size bytes from an offset on, and decodes their records. It returns ErrBusy if the work cannot
// begin before about the deadline. Recent records need not wait.
func (s *Scheduler) Decode(offset int64, size int, deadline raft.Instant, work func(replica.Reader) error) error {
	if s.commits.isRecent(offset) {
		return s.read(size, work)
	}
	return s.decode(deadline, work)
}

// Search performs a search by time, in steps between which other work gets its turn. It returns ErrBusy if it is not finished by
// about the deadline. The next search then continues its work.
func (s *Scheduler) Search(search *replica.Search, deadline raft.Instant) (found storage.Position, err error) {
	if err := s.acquire(s.searching, deadline); err != nil {
		return storage.Position{}, err
	}
	defer func() { <-s.searching }()
	for {
		done := false
		err = s.decode(deadline, func(reader replica.Reader) (err error) {
			if done, err = reader.Prepare(search); done {
				found, err = reader.Search(search)
			}
			return err
		})
		if done || err != nil {
			return found, err
		}
		if s.now() >= deadline {
			return storage.Position{}, ErrBusy
		}
	}
}

func (s *Scheduler) decode(deadline raft.Instant, work func(replica.Reader) error) error {
	if err := s.acquire(s.decoding, deadline); err != nil {
		return err
	}
	defer func() { <-s.decoding }()
	s.mu.Lock()
	resume := s.cpu.resumesAt()
	s.mu.Unlock()
	if resume > s.now() {
		select {
		case <-s.at(resume):
		case <-s.done:
			return ErrStopped
		}
	}
	began := s.now()
	err := work(s.reader)
	if now := s.now(); s.commits.within(now, recentFor) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.cpu.charge(now, began, 2*time.Duration(now-began)/time.Duration(cap(s.decoding)))
	}
	return err
}

// DecodeWouldQueue reports whether Decode would wait for other work now.
func (s *Scheduler) DecodeWouldQueue(offset int64) bool {
	return !s.commits.isRecent(offset) && len(s.decoding) == cap(s.decoding)
}

// sendingCost returns what a response to a consumer counts for in the CPU budget.
func (s *Scheduler) sendingCost(now raft.Instant, size int) time.Duration {
	if size < catchUpBytes || !s.isVoter.Load() || !s.commits.within(now, sendingPacedFor) {
		return 0
	}
	return time.Second * time.Duration(size) / sendRate
}

// commits tells which records were committed in the last seconds. Offsets alone cannot tell how far a reader is behind,
// because a record may take a few bytes or megabytes.
type commits struct {
	recentFrom atomic.Int64 // the end of the topic between one and two recentFor ago
	latest     atomic.Int64 // the instant of the latest commit; 0 if there was none

	// These belong to the caller of note.
	end      int64
	sample   int64 // the next value of recentFrom
	sampleAt raft.Instant
}

// note takes the current end of the topic.
func (c *commits) note(now raft.Instant, end int64) {
	if c.end > 0 && end > c.end {
		c.latest.Store(int64(now))
	}
	c.end = end
	switch {
	case c.sample == 0: // the records that a starting member finds are not recent
		c.recentFrom.Store(end)
	case now >= c.sampleAt.Add(recentFor):
		c.recentFrom.Store(c.sample)
	default:
		return
	}
	c.sample, c.sampleAt = end, now
}

func (c *commits) isRecent(offset int64) bool { return offset >= c.recentFrom.Load() }

// within reports whether the latest commit is less than that long ago.
func (c *commits) within(now raft.Instant, d time.Duration) bool {
	latest := raft.Instant(c.latest.Load())
	return latest > 0 && now < latest.Add(d)
}
