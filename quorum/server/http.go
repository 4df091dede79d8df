package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// hungAfter is how long the loop may be stuck before /livez fails.
const hungAfter = 20 * time.Second

// maxBody limits the size of a request body on ADMIN.
const maxBody = 64 << 10

// serveHTTP starts serving HEALTH and ADMIN. The returned function stops both and aborts requests in
// progress.
func (p *process) serveHTTP(workers *sync.WaitGroup, listeners map[string]net.Listener) (stop func()) {
	var servers []*http.Server
	serve := func(name string, handler http.Handler) {
		l, ok := listeners[name]
		if !ok {
			return
		}
		delete(listeners, name)
		h := &http.Server{
			Handler:           handler,
			ReadHeaderTimeout: 5 * time.Second,
			ReadTimeout:       10 * time.Second,
			WriteTimeout:      30 * time.Second,
			IdleTimeout:       p.cfg.MaxConnectionsIdle,
			MaxHeaderBytes:    16 << 10,
			ErrorLog:          slog.NewLogLogger(p.Log.Handler(), slog.LevelDebug),
		}
		servers = append(servers, h)
		l = limitListener(l, p.connectionLimit(name))
		if name == config.Admin {
			h.ReadHeaderTimeout = h.ReadTimeout // a TLS handshake may be queued behind others
			l = p.guard(h, l)
		}
		workers.Go(func() {
			if err := h.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				p.Log.Error("Listener ended", "listener", name, "err", err)
			}
		})
	}
	health := http.NewServeMux()
	health.HandleFunc("GET /livez", p.livez)
	health.HandleFunc("GET /readyz", p.readyz)
	health.HandleFunc("GET /metrics", p.serveMetrics)
	health.HandleFunc("GET "+status.MemberPath, p.serveStatus)
	health.HandleFunc("GET "+status.MembersPath, p.serveMembers)
	health.HandleFunc("GET "+status.TracePath, p.serveTrace)
	health.HandleFunc("GET /{$}", servePage)
	serve(config.Health, health)

	admin := http.NewServeMux()
	admin.HandleFunc("GET "+status.MemberPath, p.serveStatus) // lets a caller identify the member over TLS
	admin.HandleFunc("POST "+status.HandoffPath, p.serveHandoff)
	admin.HandleFunc("POST "+status.VotersPath, p.serveVoters)
	admin.HandleFunc("GET /v1/loglevel", p.serveLogLevel)
	admin.HandleFunc("PUT /v1/loglevel", p.serveLogLevel)
	serve(config.Admin, admin)
	return func() {
		for _, h := range servers {
			h.Close()
		}
	}
}

// livez fails only if the loop is stuck. A member that has no leader, is replaying a long log or has a
// full disk is alive, because a restart would not help.
func (s *server) livez(w http.ResponseWriter, _ *http.Request) {
	switch age := time.Duration(s.now()) - time.Duration(s.beat.Load()); {
	case s.view.Load() == nil:
		fmt.Fprintln(w, "ok: opening the directory")
	case age > hungAfter:
		http.Error(w, fmt.Sprintf("the event loop has been stuck for %s", age.Round(time.Second)), http.StatusServiceUnavailable)
	default:
		fmt.Fprintln(w, "ok")
	}
}

func (s *server) readyz(w http.ResponseWriter, _ *http.Request) {
	if ready, reason := s.ready(); !ready {
		http.Error(w, reason, http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}

func (s *server) ready() (bool, string) {
	v := s.view.Load()
	if v == nil {
		return false, *s.opening.Load()
	}
	return v.ready()
}

func (s *server) serveStatus(w http.ResponseWriter, _ *http.Request) {
	v := s.view.Load()
	if v == nil {
		problem(w, http.StatusServiceUnavailable, status.Problem{Code: status.Unavailable, Message: "the member is opening its directory"})
		return
	}
	writeJSON(w, http.StatusOK, s.status(v))
}

func (s *server) serveLogLevel(w http.ResponseWriter, r *http.Request) {
	if s.Level == nil {
		problem(w, http.StatusNotFound, status.Problem{Code: status.InvalidRequest, Message: "the log level of this process cannot be changed"})
		return
	}
	if r.Method == http.MethodPut {
		text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 64))
		var level slog.Level
		if err == nil {
			err = level.UnmarshalText(text)
		}
		if err != nil {
			problem(w, http.StatusBadRequest, status.Problem{Code: status.InvalidRequest, Message: fmt.Sprintf("log level %q: want debug, info, warn or error", text)})
			return
		}
		s.Log.Info("Changed log level", "from", s.Level.Level().String(), "to", level.String())
		s.Level.Set(level)
	}
	fmt.Fprintln(w, s.Level.Level())
}

// serveHandoff starts a handoff and responds immediately; /v1/status shows its progress. Members other
// than the leader redirect to the leader's ADMIN listener.
func (s *server) serveHandoff(w http.ResponseWriter, r *http.Request) {
	var req status.HandoffRequest
	if err := decode(w, r, &req); err != nil {
		problem(w, http.StatusBadRequest, status.Problem{Code: status.InvalidRequest, Message: err.Error()})
		return
	}
	h, err := s.handoffEvent(req)
	if err != nil {
		problem(w, http.StatusBadRequest, status.Problem{Code: status.InvalidRequest, Message: err.Error()})
		return
	}
	h.ID = s.newID()
	if accepted, ok := askLeader[raft.HandoffAccepted](s, w, r, h.ID, h); ok {
		s.answerHandoff(w, accepted, h.ID, req.DryRun)
	}
}

// decode reads a JSON request body. An empty body leaves all fields at their defaults.
func decode(w http.ResponseWriter, r *http.Request, into any) error {
	decoder := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(into); err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("body: %w", err)
	}
	return nil
}

// askLeader passes an event to the core and returns its result. If this member is not a running
// leader, it writes an error response or a redirect and reports false.
func askLeader[T any](s *server, w http.ResponseWriter, r *http.Request, id raft.RequestID, event raft.Event) (answer T, ok bool) {
	v := s.view.Load()
	if v == nil || v.stopping {
		problem(w, http.StatusServiceUnavailable, status.Problem{Code: status.Unavailable, Message: "the member is starting or stopping"})
		return answer, false
	}
	if v.Role != raft.Leader {
		s.redirect(w, r, v)
		return answer, false
	}
	answered := make(chan T, 1)
	if err := s.host.Post(func(l *Loop) {
		l.ask(id, waiter{
			reply: func(result any) { answered <- result.(T) },
			drop:  func() {}, // s.done is closed in that case
		}, replica.Core{Event: event})
	}); err != nil {
		problem(w, http.StatusServiceUnavailable, status.Problem{Code: status.Unavailable, Message: "the member is stopping"})
		return answer, false
	}
	select {
	case answer = <-answered:
		return answer, true
	case <-s.done:
		problem(w, http.StatusServiceUnavailable, status.Problem{Code: status.Unavailable, Message: "the member is stopping"})
	case <-r.Context().Done():
	}
	return answer, false
}

func (s *server) answerHandoff(w http.ResponseWriter, accepted raft.HandoffAccepted, id raft.RequestID, dryRun bool) {
	if accepted.Refusal != "" {
		problem(w, http.StatusConflict, status.Problem{Code: status.Refused, Message: accepted.Refusal, Leader: leaderStatus(s.view.Load())})
		return
	}
	answer := status.HandoffAccepted{
		From:   int32(s.cfg.NodeID),
		Target: status.ReplicaKey{NodeID: int32(accepted.Target.ID), DirectoryID: directoryID(accepted.Target.DirectoryID)},
		Epoch:  int32(accepted.Epoch),
		DryRun: dryRun,
	}
	code := http.StatusOK
	if !dryRun {
		answer.ID, code = s.handoffID(id), http.StatusAccepted
	}
	writeJSON(w, code, answer)
}

// handoffID returns an ID that is unique across restarts of this member.
func (s *server) handoffID(id raft.RequestID) string {
	if id == 0 {
		return ""
	}
	return fmt.Sprintf("%d-%x-%d", s.cfg.NodeID, s.began.Unix(), id)
}

func (s *server) handoffEvent(req status.HandoffRequest) (raft.Handoff, error) {
	h := raft.Handoff{
		ExpectEpoch:    raft.Epoch(req.ExpectEpoch),
		Target:         raft.NoReplica,
		MaxPause:       req.MaxPause.Std(),
		CatchUpTimeout: req.CatchUpTimeout.Std(),
		DryRun:         req.DryRun,
	}
	if h.MaxPause == 0 {
		h.MaxPause = s.cfg.HandoffMaxPause
	}
	if h.CatchUpTimeout == 0 {
		h.CatchUpTimeout = s.cfg.HandoffCatchUpTimeout
	}
	if req.Target != nil {
		key, err := replicaKey(*req.Target)
		if err != nil {
			return h, fmt.Errorf("target: %w", err)
		}
		h.Target = key
	}
	for i, c := range req.Candidates {
		key, err := replicaKey(c)
		if err != nil {
			return h, fmt.Errorf("candidates[%d]: %w", i, err)
		}
		h.Candidates = append(h.Candidates, key)
	}
	return h, nil
}

func replicaKey(k status.ReplicaKey) (raft.ReplicaKey, error) {
	key := raft.ReplicaKey{ID: raft.NodeID(k.NodeID)}
	if k.NodeID < 0 {
		return key, fmt.Errorf("nodeID %d: want 0 or more", k.NodeID)
	}
	if k.DirectoryID == "" {
		return key, nil
	}
	var err error
	key.DirectoryID, err = raft.ParseUUID(k.DirectoryID)
	return key, err
}

// redirect sends the caller to the leader's ADMIN listener.
func (s *server) redirect(w http.ResponseWriter, r *http.Request, v *view) {
	p := status.Problem{Code: status.NotLeader, Message: "no leader is known", Leader: leaderStatus(v)}
	hint := v.hint(config.Admin)
	if hint.Leader == raft.None {
		problem(w, http.StatusServiceUnavailable, p)
		return
	}
	p.Message = fmt.Sprintf("node %d leads epoch %d", hint.Leader, hint.Epoch)
	if hint.Node.Host == "" {
		p.Message += "; its ADMIN address is not known here"
		problem(w, http.StatusServiceUnavailable, p)
		return
	}
	scheme := "http://"
	if r.TLS != nil {
		scheme = "https://"
	}
	w.Header().Set("Location", scheme+net.JoinHostPort(hint.Node.Host, strconv.Itoa(int(hint.Node.Port)))+r.URL.Path)
	problem(w, http.StatusTemporaryRedirect, p)
}

func problem(w http.ResponseWriter, code int, p status.Problem) { writeJSON(w, code, p) }

func writeJSON(w http.ResponseWriter, code int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	_ = encoder.Encode(v) // the client is gone
}
