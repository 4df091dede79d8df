package schedule

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
)

var (
	// ErrBusy means that a request has waited for as long as it may. Its sender should ask again.
	ErrBusy = errors.New("other reads are ahead of this one")
	// ErrStopped means that the member has stopped.
	ErrStopped = errors.New("the member has stopped")
)

// maxReading limits the concurrent reads of each kind. They use memory, and disk bandwidth that appends need.
const maxReading = 4

// Scheduler schedules the reads of one member. It is safe for concurrent use.
type Scheduler struct {
	reader replica.Reader
	now    func() raft.Instant
	done   <-chan struct{}

	// These semaphores are separate, so that a small read never waits for a large one.
	small, large, decoding chan struct{}
	searching              chan struct{} // lets only one search queue for decoding, so that scans get their share

	commits commits
	isVoter atomic.Bool

	mu       sync.Mutex
	link     link
	queues   [lanes]queues
	cpu      cpuBudget
	resuming bool // a timer will call grant, when the CPU budget allows more
}

// New returns a Scheduler whose waits end when done is closed.
func New(reader replica.Reader, now func() raft.Instant, done <-chan struct{}) *Scheduler {
	return &Scheduler{
		reader: reader, now: now, done: done,
		small: make(chan struct{}, maxReading), large: make(chan struct{}, maxReading), decoding: make(chan struct{}, decodingSlots()),
		searching: make(chan struct{}, 1),
	}
}

// Observe takes the member's current state. Only one goroutine at a time may call it.
func (s *Scheduler) Observe(now raft.Instant, topicEnd int64, isVoter bool) {
	s.commits.note(now, topicEnd)
	s.isVoter.Store(isVoter)
}

// read runs a read under the semaphore for its size.
func (s *Scheduler) read(size int, read func(replica.Reader) error) error {
	semaphore := s.large
	if size <= MediumBytes {
		semaphore = s.small
	}
	if err := s.acquire(semaphore, raft.Never); err != nil {
		return err
	}
	defer func() { <-semaphore }()
	return read(s.reader)
}

// acquire takes a semaphore. If that is free, it succeeds even after the member has stopped, so that the last responses are sent.
func (s *Scheduler) acquire(semaphore chan struct{}, deadline raft.Instant) error {
	select {
	case semaphore <- struct{}{}:
		return nil
	default:
	}
	select {
	case semaphore <- struct{}{}:
		return nil
	case <-s.at(deadline):
		return ErrBusy
	case <-s.done:
		return ErrStopped
	}
}

// at returns a channel that receives at an instant.
func (s *Scheduler) at(deadline raft.Instant) <-chan time.Time {
	if deadline == raft.Never {
		return nil
	}
	return time.After(max(time.Duration(deadline-s.now()), time.Nanosecond))
}
