package fetch

import (
	"slices"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/keyfilter"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// polls tracks the Fetches that are served as a poll.
type polls struct {
	mu     sync.Mutex
	byConn map[*transport.Conn]*poll // the latest poll of each connection, until its response
	tail   *tail                     // where polls wait; nil if none has for a while
	// expiring holds the polls in a tail by their deadline. Each entry has a timer, which removes it.
	expiring map[raft.Instant]map[*poll]struct{}
}

// waitGrain is the time between the instants at which the waits of Tables end. Most Tables are idle, and waking up for each of
// them would cost a member as much as the response.
const waitGrain = 100 * time.Millisecond

// endOfWait returns when a Table's wait ends. It rounds down, so that no Table waits longer than it has asked for, and leaves
// alone a wait that would lose more than a quarter.
func endOfWait(now raft.Instant, wait time.Duration) raft.Instant {
	end := now.Add(wait)
	if wait < 4*waitGrain {
		return end
	}
	return end - end%raft.Instant(waitGrain)
}

// tail holds the polls that wait. Its goroutine (followLog) is the only one that the replica wakes for them. It
// decodes each commit once, and continues only the polls whose prefix the commit touches.
//
// An election does not end their waits, because it changes no committed record. Otherwise all Tables would ask the voters for
// the new leader while those need their CPU time to elect it. A Table learns of the new epoch with its next Fetch.
type tail struct {
	*keyfilter.Tail[*poll] // guarded by polls.mu
}

func (ps *polls) begin(p *poll) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.byConn == nil {
		ps.byConn = map[*transport.Conn]*poll{}
		ps.expiring = map[raft.Instant]map[*poll]struct{}{}
	}
	ps.byConn[p.Conn] = p
}

func (ps *polls) end(p *poll) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.byConn[p.Conn] == p {
		delete(ps.byConn, p.Conn)
	}
}

func (ps *polls) isEager(p *poll) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return p.eager
}

// waitInTail makes a poll wait, and reports whether it did. It leaves all that could be an error to the replica.
func (s *Service) waitInTail(p *poll) bool {
	s.polls.mu.Lock()
	defer s.polls.mu.Unlock()
	v := s.member.View()
	wait := time.Duration(p.deadline - s.member.Now())
	valid := p.position.Next <= v.Committed && (p.leaderEpoch < 0 || p.leaderEpoch == v.Election.Epoch)
	if !valid || p.eager || wait <= 0 {
		return false
	}
	t := s.polls.tail
	if t == nil {
		t = &tail{Tail: keyfilter.NewTail[*poll](v.TopicEnd)}
		s.polls.tail = t
		s.member.Go(func() { s.followLog(t) })
	}
	if !t.Add(p, p.prefix, p.position.Next) {
		return false
	}
	p.tail = t
	if s.polls.expiring[p.deadline] == nil {
		deadline := p.deadline // the timer must not keep the poll in memory
		s.polls.expiring[deadline] = map[*poll]struct{}{}
		time.AfterFunc(wait, func() { s.expirePolls(deadline) })
	}
	s.polls.expiring[p.deadline][p] = struct{}{}
	return true
}

// leaveTail takes a poll out of its tail, and reports whether it was there. The caller holds polls.mu.
func (ps *polls) leaveTail(p *poll) bool {
	if p.tail == nil || !p.tail.Remove(p, p.prefix) {
		return false
	}
	ps.leftTailAt(p, p.tail.Position())
	return true
}

// leftTailAt ends the wait of a poll for whose prefix the log has nothing before a position. The caller holds polls.mu.
func (ps *polls) leftTailAt(p *poll, position keyfilter.Position) {
	delete(ps.expiring[p.deadline], p)
	p.tail = nil
	if position.Next > p.position.Next {
		p.position = position
	}
}

// expirePolls tells the readers that have waited in vain until a deadline how far the log has grown.
func (s *Service) expirePolls(deadline raft.Instant) {
	s.polls.mu.Lock()
	expired := s.polls.expiring[deadline]
	delete(s.polls.expiring, deadline)
	for p := range expired {
		s.polls.leaveTail(p)
	}
	s.polls.mu.Unlock()
	for p := range expired {
		s.respond(p, scanned{Position: p.position}, p.end)
	}
}

// hurryPoll makes the poll of a connection eager.
func (s *Service) hurryPoll(conn *transport.Conn) {
	s.polls.mu.Lock()
	p := s.polls.byConn[conn]
	waited := false
	if p != nil {
		p.eager = true
		waited = s.polls.leaveTail(p)
	}
	s.polls.mu.Unlock()
	if waited {
		s.startScan(p)
	}
}

// followLog advances a tail until it has no polls at a timeout, or cannot continue. The remaining polls then scan by
// themselves, and so learn of a snapshot or an error.
func (s *Service) followLog(t *tail) {
	for s.advance(t) {
	}
	s.polls.mu.Lock()
	s.polls.tail = nil
	left := t.Clear()
	for _, p := range left {
		s.polls.leftTailAt(p, t.Position())
	}
	s.polls.mu.Unlock()
	for _, p := range left {
		s.startScan(p)
	}
}

// advance waits for the next commit, and continues the polls that it touches. It reports whether the tail goes on.
func (s *Service) advance(t *tail) bool {
	before, began := t.Position(), s.member.Now() // only this goroutine changes the position
	read, ok := s.awaitRead(replica.Read{
		LeaderEpoch: -1, Offset: before.Next, MinBytes: 1, MaxBytes: MaxBytes, MaxWait: MaxWait,
	})
	if !ok || read.Error != raft.NoError {
		return false
	}
	if read.Range == nil {
		s.pause(time.Duration(began.Add(minTailWait) - s.member.Now()))
		s.polls.mu.Lock()
		defer s.polls.mu.Unlock()
		return !t.Empty()
	}
	keys, ok := s.keysInLog(read.Range, before.Next)
	if !ok {
		return false
	}
	s.polls.mu.Lock()
	touched := t.Advance(keys)
	for _, p := range touched {
		s.polls.leftTailAt(p, before)
	}
	s.polls.mu.Unlock()
	for some := range slices.Chunk(touched, readsPerGoroutine) {
		s.member.Go(func() {
			for _, p := range some {
				s.continuePoll(p, read, read.HighWatermark)
			}
		})
	}
	s.pause(replica.PauseAfterReads(len(touched), s.options.FetchLinger, s.options.ObserverOnly))
	return true
}

// minTailWait keeps a tail from spinning while the replica has no room for another waiting read.
const minTailWait = 10 * time.Millisecond

// awaitRead passes a read to the replica, and waits for the result. It returns false if the member has stopped.
func (s *Service) awaitRead(read replica.Read) (replica.ReadResult, bool) {
	results := make(chan replica.ReadResult, 1) // the loop must not block
	s.member.Ask(read, func(result replica.ReadResult, _ wire.LeaderHint) { results <- result }, func() {})
	select {
	case result := <-results:
		return result, true
	case <-s.options.Done:
		return replica.ReadResult{}, false
	}
}

// keysInLog returns the first keys of a range that begins at an offset. It returns false if they cannot be read, or are
// from a snapshot, which may lack a tombstone.
func (s *Service) keysInLog(records *replica.Range, offset int64) (keyfilter.Keys, bool) {
	var keys keyfilter.Keys
	err := s.scheduler.Decode(offset, records.Size(), s.member.Now().Add(maxQueueWait), func(reader replica.Reader) error {
		buf := scanBuffers.Get().(*[]byte)
		defer scanBuffers.Put(buf)
		raw, err := reader.Read(records, *buf)
		if err != nil {
			return err
		}
		if snapshot, err := records.Compacted(); err != nil || offset < snapshot.End {
			return replica.ErrOutdated
		}
		keys, err = keyfilter.KeysOf(raw)
		return err
	})
	return keys, err == nil && keys.Next > offset
}

// pause sleeps, unless the member stops.
func (s *Service) pause(d time.Duration) {
	if d <= 0 {
		return
	}
	select {
	case <-time.After(d):
	case <-s.options.Done:
	}
}
