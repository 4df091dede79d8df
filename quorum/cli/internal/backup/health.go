package backup

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/healthport"
	"github.com/kraft-operator/kraft-operator/quorum/internal/promtext"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// staleAfter is the age of the newest stored mark at which a backup no longer counts as current.
const staleAfter = 3 * time.Minute

// problem is one thing that can be wrong, independently of the others. The most urgent comes first.
type problem int

const (
	putFailing problem = iota
	notFollowing
	readFailing
	keysUnreadable
	checkFailed // this and the following problems are found by the periodic check of chains
	ambiguousHistory
	clockWrong
	cannotDelete
	problemCount
)

// problems gives each problem's reason in the status, and its label in quorum_backup_errors_total.
var problems = [problemCount]struct{ reason, operation string }{
	putFailing:       {status.BackupStoreFailing, "put"},
	notFollowing:     {status.BackupNotFollowing, "follow"},
	readFailing:      {status.BackupStoreFailing, "get"},
	keysUnreadable:   {status.BackupCheckFailed, "keys"},
	checkFailed:      {status.BackupCheckFailed, "check"},
	ambiguousHistory: {status.BackupAmbiguous, "choose"},
	clockWrong:       {status.BackupClockWrong, "clock"},
	cannotDelete:     {status.BackupCannotDelete, "delete"},
}

// health collects what the goroutines of a backup report.
type health struct {
	log  *slog.Logger
	wall func() time.Time
	// overdueAfter is how long the backup may go without passing a check.
	overdueAfter time.Duration

	mu      sync.Mutex
	state   status.Backup // Reason and Message are not set here: the method status computes them
	current [problemCount]error
	counts  [problemCount]int64
	checked time.Time // when the last check passed, or else when the first object was stored
}

// report sets or clears a problem, and logs changes.
func (h *health) report(p problem, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	before := h.current[p]
	changed := err != nil && (before == nil || before.Error() != err.Error())
	if changed {
		h.log.Warn("The backup has a problem", "reason", problems[p].reason, "err", err)
	} else if err == nil && before != nil {
		h.log.Info("A problem of the backup is resolved", "reason", problems[p].reason)
	}
	// Count every failure, except that notFollowing is reported on every poll and counts only when it
	// changes.
	if changed || err != nil && p != notFollowing {
		h.counts[p]++
	}
	h.current[p] = err
}

// hasFinding reports whether there is a problem that only another check can clear.
func (h *health) hasFinding() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.ContainsFunc(h.current[readFailing:], func(err error) bool { return err != nil })
}

func (h *health) stored(history string, last logEntry) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.checked.IsZero() {
		h.checked = time.Now()
	}
	// While two chains are being written, the older one may report after the newer one. So ignore an
	// earlier time, unless the history has changed or the recorded time is in the future.
	if at := unixMilli(last.time); history != h.state.History || !at.Before(h.state.Time) || h.state.Time.After(h.wall().Add(maxClockSkew)) {
		h.state.History = history
		h.state.Offset = last.end
		h.state.Time = at
	}
}

func (h *health) verified() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state.VerifiedTime, h.checked = h.wall().UTC(), time.Now()
}

// audited records how far back the history goes, and the result of Catalog.earlierHistory, which may be nil.
func (h *health) audited(oldest time.Time, earlier *History) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state.OldestTime, h.state.EarlierHistory = oldest, ""
	if earlier != nil {
		h.state.EarlierHistory = earlier.Name
	}
}

// heard records the leader's high watermark. It can fall, because a recovery may roll the quorum back.
func (h *health) heard(highWatermark int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if highWatermark > 0 {
		h.state.CommittedOffset = highWatermark
	}
}

func (h *health) status() status.Backup {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.state
	i := slices.IndexFunc(h.current[:], func(err error) bool { return err != nil })
	switch stale := h.wall().Sub(s.Time) > staleAfter; {
	case i >= 0 && (problem(i) < checkFailed || !stale):
		s.Reason, s.Message = problems[i].reason, h.current[i].Error()
	case s.Time.IsZero():
		s.Reason, s.Message = status.BackupStarting, "the backup is copying the quorum's data"
	case stale:
		s.Reason, s.Message = status.BackupNotFollowing, "the backup is more than three minutes behind the quorum"
	case time.Since(h.checked) > h.overdueAfter:
		s.Reason = status.BackupCheckFailed
		s.Message = fmt.Sprintf("no check has finished for more than %v: the store or the scratch directory may hang", h.overdueAfter)
	case s.VerifiedTime.IsZero():
		s.Reason, s.Message = status.BackupStarting, "the backup is checking its first chain"
	default:
		s.Reason, s.Message = status.BackupCurrent, "the backup is current and has passed its last check"
	}
	return s
}

// serve answers HTTP requests until ctx ends.
func (h *health) serve(ctx context.Context, listener net.Listener) {
	healthport.Serve(ctx, listener, h.log, healthport.Endpoints{
		Metrics: h.writeMetrics, StatusPath: status.BackupPath, Status: func(*http.Request) any { return h.status() },
	})
}

func (h *health) writeMetrics(w *promtext.Writer) {
	h.mu.Lock()
	s, counts := h.state, h.counts
	h.mu.Unlock()
	w.Gauge("quorum_backup_offset", "All records before this offset are stored.", float64(max(s.Offset, 0)))
	w.Gauge("quorum_backup_mark_time_seconds", "The newest time that can be restored; 0 if there is none.", float64(max(s.Time.Unix(), 0)))
	w.Gauge("quorum_backup_verified_time_seconds", "When the last check passed; 0 if none has.", float64(max(s.VerifiedTime.Unix(), 0)))
	for i, p := range problems {
		w.Counter("quorum_backup_errors_total", "Failed operations.", uint64(counts[i]), "operation", p.operation)
	}
}
