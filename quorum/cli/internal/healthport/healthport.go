// Package healthport serves the flag --health of the commands that keep running: backup run, sync, serve and
// apply --watch.
//
// Do not rely on this package: it may change with any release.
package healthport

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/promtext"
)

// Endpoints are what a process serves besides /livez. The functions are called concurrently.
type Endpoints struct {
	Metrics func(*promtext.Writer)
	// Ready returns the text of /readyz, or why the process is not ready. If it is nil, there is no /readyz.
	Ready func() (string, error)
	// Status returns the value that StatusPath serves as JSON. It may be nil.
	Status     func(*http.Request) any
	StatusPath string
}

// Serve answers HTTP requests until ctx ends.
func Serve(ctx context.Context, listener net.Listener, log *slog.Logger, e Endpoints) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) { e.Metrics(promtext.Respond(w)) })
	if e.Ready != nil {
		mux.HandleFunc("GET /readyz", e.serveReadiness)
	}
	if e.Status != nil {
		mux.HandleFunc("GET "+e.StatusPath, e.serveStatus)
	}
	s := &http.Server{Handler: mux, ReadTimeout: 10 * time.Second, WriteTimeout: 10 * time.Second, IdleTimeout: time.Minute}
	defer context.AfterFunc(ctx, func() { _ = s.Close() })()
	if err := s.Serve(listener); ctx.Err() == nil {
		log.Error("Stopped serving the health port", "err", err)
	}
}

func (e Endpoints) serveReadiness(w http.ResponseWriter, _ *http.Request) {
	text, err := e.Ready()
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, text)
}

func (e Endpoints) serveStatus(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(e.Status(r)) // fails only if the client is gone
}
