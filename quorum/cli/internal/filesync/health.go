package filesync

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/healthport"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyfiles"
	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/sidecar"
	"github.com/kraft-operator/kraft-operator/quorum/internal/promtext"
)

var (
	errNotWritten = errors.New("the files have not been written yet")
	errReplaced   = errors.New("the directory was deleted or replaced, and has not been written since")
	errStale      = errors.New("the files may be out of date")
)

// health is what the HTTP endpoints show.
type health struct {
	prefix string
	// behind gets a value when a caller waits for a later offset than the files have. One request to the leader serves all
	// callers, so its capacity is 1.
	behind chan struct{}
	// needsRepair is like behind, for a caller that finds the directory replaced or unrepaired.
	needsRepair chan struct{}
	isReplaced  func() bool // keyfiles.Dir.Replaced

	mu    sync.Mutex
	state state
}

type state struct {
	Result
	// notReady is why the process is not ready. An outage of the quorum is no such reason, or it would take all Pods that
	// have this sidecar out of their Services.
	notReady error
	contact  sidecar.Contact

	writeErr, repairErr error // the last attempt's

	announcements int // counts the states that the programs must be told about
	receivers     []receiverState

	changes, writeErrors, notifyErrors uint64
}

// receiverState is how far the program behind one --notify-url is.
type receiverState struct {
	confirmed int             // the announcements that it has accepted
	accepted  keyfiles.Origin // of the files at the start of its last successful notification
	err       error           // the last attempt's
}

func (s *state) countChange() {
	s.changes++
	s.announcements++
}

// rejection returns why a program does not use the current keys.
func (s *state) rejection() error {
	var errs []error
	for _, r := range s.receivers {
		errs = append(errs, r.err)
	}
	return cmp.Or(s.writeErr, s.repairErr, joinInLine(errs))
}

// inUse returns the newest origin that all programs have accepted.
func (s *state) inUse() keyfiles.Origin {
	slowest := receiverState{confirmed: s.announcements, accepted: s.Origin}
	for _, r := range s.receivers {
		if r.confirmed < slowest.confirmed {
			slowest = r
		}
	}
	return slowest.accepted
}

func (h *health) get() state {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.state
	s.receivers = slices.Clone(s.receivers)
	return s
}

// observe is get for the endpoints, which must not vouch for a directory that has lost its name.
func (h *health) observe() state {
	isReplaced := h.isReplaced()
	s := h.get()
	if isReplaced {
		s.notReady = errReplaced
		if cause := cmp.Or(s.repairErr, s.writeErr); cause != nil {
			s.notReady = fmt.Errorf("%w: %w", errReplaced, cause)
		}
		s.repairErr = cmp.Or(s.repairErr, errReplaced)
	}
	return s
}

func (h *health) update(modify func(*state)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	modify(&h.state)
}

func (h *health) endpoints() healthport.Endpoints {
	return healthport.Endpoints{Metrics: h.writeMetrics, Ready: h.ready, StatusPath: StatusPath, Status: h.status}
}

func (h *health) ready() (string, error) {
	s := h.observe()
	if s.Fallback {
		return "ok; using the fallback", s.notReady
	}
	return s.contact.ReadyText(), s.notReady
}

func (h *health) status(r *http.Request) any {
	s := h.observe()
	if s.repairErr != nil {
		signal(h.needsRepair)
	}
	if wanted, _ := strconv.ParseInt(r.URL.Query().Get("offset"), 10, 64); wanted > s.Offset {
		signal(h.behind)
	}
	var status Status
	if complete := s.notReady == nil && s.writeErr == nil && s.repairErr == nil; complete {
		status.Origin = s.inUse()
	}
	status.Prefix = h.prefix
	problem := cmp.Or(s.rejection(), s.contact.Err)
	if s.Fallback || status.Fallback { // the program may not have accepted the keys yet
		problem = joinInLine([]error{errFallback, problem})
	}
	if problem != nil {
		status.Problem = problem.Error()
	}
	return status
}

func (h *health) writeMetrics(w *promtext.Writer) {
	s := h.observe()
	age := time.Since(s.contact.Last).Seconds()
	rejected := s.rejection() != nil || cannotLoad(s.contact.Err)
	w.Gauge("quorum_sync_last_contact_age_seconds", "Time since the last contact with the quorum, or since the start.", age)
	w.Gauge("quorum_sync_ready", "1 if /readyz succeeds.", promtext.Bool(s.notReady == nil))
	w.Gauge("quorum_sync_rejected", "1 while the current keys are not written, or the program rejects them.", promtext.Bool(rejected))
	w.Gauge("quorum_sync_stale", "1 if the files are from one member's copy.", promtext.Bool(s.Stale))
	w.Gauge("quorum_sync_fallback", "1 if the files are from --fallback.", promtext.Bool(s.Fallback))
	w.Gauge("quorum_sync_offset", "The files reflect all records before this offset.", float64(s.Offset))
	w.Gauge("quorum_sync_files", "Files in the directory.", float64(s.Files))
	w.Gauge("quorum_sync_skipped_keys", "Keys that no file can represent.", float64(s.Skipped))
	w.Counter("quorum_sync_changes_total", "Updates of the files.", s.changes)
	w.Counter("quorum_sync_write_errors_total", "Failed or refused updates.", s.writeErrors)
	w.Counter("quorum_sync_notify_errors_total", "Failed requests to --notify-url.", s.notifyErrors)
}

// signal sends to a channel unless it is full.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
