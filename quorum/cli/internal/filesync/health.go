package filesync

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"
)

var (
	errNotWritten = errors.New("the files have not been written yet")
	errNoContact  = errors.New("no member responds with current data")
	errStale      = errors.New("the files may be out of date")
)

// health is what the HTTP endpoints show.
type health struct {
	mu    sync.Mutex
	state state
}

type state struct {
	Result
	// problem is why the process is not ready. An outage of the quorum is no such reason, or it would take all Pods that
	// have this sidecar out of their Services.
	problem     error
	lastContact time.Time // before the first contact, the start of the process

	changes, writeErrors, notifyErrors int
}

func (h *health) get() state {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.state
}

func (h *health) wrote(result Result, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state.Result, h.state.problem = result, err
	h.state.changes += count(result.Changed)
	h.state.writeErrors += count(err != nil)
}

// contacted records the time of the last contact, unless it is unknown, and returns its age.
func (h *health) contacted(at time.Time) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !at.IsZero() {
		h.state.lastContact = at
	}
	return time.Since(h.state.lastContact)
}

func (h *health) notifyFailed() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state.notifyErrors++
}

// serve answers HTTP requests until ctx ends.
func (h *health) serve(ctx context.Context, listener net.Listener, log *slog.Logger) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", h.serveReadiness)
	mux.HandleFunc("GET /metrics", h.serveMetrics)
	s := &http.Server{Handler: mux, ReadTimeout: 10 * time.Second, WriteTimeout: 10 * time.Second, IdleTimeout: time.Minute}
	defer context.AfterFunc(ctx, func() { _ = s.Close() })()
	if err := s.Serve(listener); ctx.Err() == nil {
		log.Error("Stopped serving readiness and metrics", "err", err)
	}
}

func (h *health) serveReadiness(w http.ResponseWriter, _ *http.Request) {
	s := h.get()
	if s.problem != nil {
		http.Error(w, s.problem.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintf(w, "ok; last contact %s ago\n", time.Since(s.lastContact).Round(time.Second))
}

func (h *health) serveMetrics(w http.ResponseWriter, _ *http.Request) {
	s := h.get()
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	metric := func(name, kind, help string, value any) {
		fmt.Fprintf(w, "# HELP %[1]s %[3]s\n# TYPE %[1]s %[2]s\n%[1]s %[4]v\n", name, kind, help, value)
	}
	age := time.Since(s.lastContact).Seconds()
	metric("quorum_sync_last_contact_age_seconds", "gauge", "Time since the last contact with the quorum, or since the start.", age)
	metric("quorum_sync_ready", "gauge", "1 if /readyz succeeds.", count(s.problem == nil))
	metric("quorum_sync_stale", "gauge", "1 if the files are from one member's copy.", count(s.Stale))
	metric("quorum_sync_offset", "gauge", "The files reflect all records before this offset.", s.Offset)
	metric("quorum_sync_files", "gauge", "Files in the directory.", s.Files)
	metric("quorum_sync_skipped_keys", "gauge", "Keys that no file can represent.", s.Skipped)
	metric("quorum_sync_changes_total", "counter", "Updates of the files.", s.changes)
	metric("quorum_sync_write_errors_total", "counter", "Failed or refused updates.", s.writeErrors)
	metric("quorum_sync_notify_errors_total", "counter", "Failed requests to --notify-url.", s.notifyErrors)
}

func count(is bool) int {
	if is {
		return 1
	}
	return 0
}
