package admin

import (
	"net/http"
	"slices"
	"sort"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// traceLength is how many appends a leader remembers.
const traceLength = 1000

// Trace records when the recent appends of one epoch passed each stage: appended, sent to a voter,
// fsynced and committed. Many appends pass a stage together, so a stage records only the offsets it
// has reached and when. The method list matches each append to those times by its offset.
type Trace struct {
	appends                            ring[tracedAppend]
	appended, sent, fsynced, committed step
}

type tracedAppend struct {
	offset                     int64
	bytes                      int
	arrived, checked, answered raft.Instant
}

// ring keeps the last traceLength values.
type ring[T any] struct {
	values [traceLength]T
	added  int
}

func (r *ring[T]) add(v T) {
	r.values[r.added%traceLength] = v
	r.added++
}

// all returns the values in the ring, the oldest first.
func (r *ring[T]) all() []T {
	if r.added <= traceLength {
		return r.values[:r.added]
	}
	return slices.Concat(r.values[r.added%traceLength:], r.values[:r.added%traceLength])
}

// step records how the offset of one stage has advanced.
type step struct {
	ring[rise]
	end int64
}

type rise struct {
	from, to int64
	at       raft.Instant
}

func (s *step) reach(end int64, now raft.Instant) {
	if end > s.end {
		s.add(rise{from: s.end, to: end, at: now})
		s.end = end
	}
}

// passed returns how long after its arrival the append passed the stage whose history is rises. The
// result is negative if the history no longer covers the append. It is also negative for a retried
// batch whose first attempt had already passed the stage.
func (a tracedAppend) passed(rises []rise) status.Duration {
	i := sort.Search(len(rises), func(i int) bool { return rises[i].to > a.offset })
	if i == len(rises) || rises[i].from > a.offset {
		return -1
	}
	return status.Duration(rises[i].at - a.arrived)
}

func (t *Trace) list(now raft.Instant) []status.TracedAppend {
	appended := t.appended.all()
	sent := t.sent.all()
	fsynced := t.fsynced.all()
	committed := t.committed.all()
	list := []status.TracedAppend{}
	for _, a := range t.appends.all() {
		shown := status.TracedAppend{
			Offset: a.offset, Bytes: a.bytes, Age: status.Duration(now - a.answered),
			Checked: status.Duration(a.checked - a.arrived), Appended: a.passed(appended), Sent: max(a.passed(sent), 0),
			Fsynced: a.passed(fsynced), Committed: a.passed(committed), Answered: status.Duration(a.answered - a.arrived),
		}
		if min(shown.Appended, shown.Fsynced, shown.Committed) >= 0 {
			list = append(list, shown)
		}
	}
	return list
}

// AddAppend records a client's append when its response is sent.
func (t *Trace) AddAppend(offset int64, bytes int, arrived, checked, answered raft.Instant) {
	t.appends.add(tracedAppend{offset: offset, bytes: bytes, arrived: arrived, checked: checked, answered: answered})
}

// AddLog records the current offsets of the leader's log.
func (t *Trace) AddLog(now raft.Instant, appended, fsynced, committed int64) {
	t.appended.reach(appended, now)
	t.fsynced.reach(fsynced, now)
	t.committed.reach(committed, now)
}

// AddSent records that a voter was sent the records in [from, to). A voter that is catching up is ignored.
func (t *Trace) AddSent(now raft.Instant, from, to int64) {
	if from >= min(t.sent.end, t.committed.end) {
		t.sent.reach(to, now)
	}
}

func (s *Handlers) serveTrace(w http.ResponseWriter, r *http.Request) {
	if s.View() != nil {
		if t, err := s.Trace(r.Context()); err == nil {
			writeJSON(w, http.StatusOK, status.Trace{NodeID: int32(s.Config.NodeID), Appends: t.list(s.Now())})
			return
		}
	}
	WriteProblem(w, http.StatusServiceUnavailable, status.Problem{Code: status.Unavailable, Message: "the member is starting or stopping"})
}
