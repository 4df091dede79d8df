package server

import (
	"net/http"
	"slices"
	"sort"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// traceLength is how many appends a leader remembers.
const traceLength = 1000

// trace records when the recent appends of one epoch passed each stage. Appends pass most stages in
// batches, so each stage records only the offset it has reached and when. list joins the two.
type trace struct {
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

// all returns them, the oldest first.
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

// passed returns how long after its arrival the append passed a stage. The result is negative if that
// is no longer recorded, or if it happened earlier because the producer retried a batch.
func (a tracedAppend) passed(rises []rise) status.Duration {
	i := sort.Search(len(rises), func(i int) bool { return rises[i].to > a.offset })
	if i == len(rises) || rises[i].from > a.offset {
		return -1
	}
	return status.Duration(rises[i].at - a.arrived)
}

func (t *trace) list(now raft.Instant) []status.TracedAppend {
	appended, sent, fsynced, committed := t.appended.all(), t.sent.all(), t.fsynced.all(), t.committed.all()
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

// traceLog records the current offsets of the leader's log.
func (l *Loop) traceLog() {
	now := l.now()
	l.trace.appended.reach(l.dir.Log.End(), now)
	l.trace.fsynced.reach(l.dir.Log.FlushedEnd(), now)
	l.trace.committed.reach(l.replica.HighWatermark(), now)
}

func (s *server) serveTrace(w http.ResponseWriter, r *http.Request) {
	copied := make(chan *trace, 1)
	if s.view.Load() != nil && s.host.Post(func(l *Loop) { copied <- new(l.trace) }) == nil {
		select {
		case t := <-copied:
			writeJSON(w, http.StatusOK, status.Trace{NodeID: int32(s.cfg.NodeID), Appends: t.list(s.now())})
			return
		case <-s.done:
		case <-r.Context().Done():
		}
	}
	problem(w, http.StatusServiceUnavailable, status.Problem{Code: status.Unavailable, Message: "the member is starting or stopping"})
}
