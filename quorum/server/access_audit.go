package server

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"

	"github.com/kraft-operator/kraft-operator/quorum/group"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// maxAuditBytes limits each caller-supplied string in an audit line.
const maxAuditBytes = 512

// auditRequest logs a Kafka request if it is an administrative action.
func (s *server) auditRequest(at identity.Listener, c *transport.Conn, r *wire.Request) {
	var details string
	switch body := r.Body.(type) {
	case raft.AddRaftVoterRequest:
		details = "voter " + body.Voter.String()
	case raft.RemoveRaftVoterRequest:
		details = "voter " + body.Voter.String()
	case *wire.UpdateFeaturesRequest:
		details = fmt.Sprint("kraft.version ", body.KRaftVersion)
	case group.Delete:
		details = "groups " + strings.Join(body.Groups, ", ")
	default:
		return
	}
	if _, deletes := r.Body.(group.Delete); deletes || at == identity.Controller { // CLIENT refuses all other administrative requests
		s.audit(sessionOf(c).name, c.Remote.String(), wire.KeyName(r.Key), details)
	}
}

// auditHTTP logs a request to ADMIN, with the start of its body, unless it only reads.
func (s *server) auditHTTP(user string, r *http.Request) {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return
	}
	start, _ := io.ReadAll(io.LimitReader(r.Body, maxAuditBytes)) // the handler sees the same error
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(start), r.Body), r.Body}
	s.audit(user, r.RemoteAddr, r.Method+" "+r.URL.Path, string(start))
}

// audit logs an administrative request before it runs, at any log level: the level is one of the things that a caller can change.
func (s *server) audit(user, peer, action, details string) {
	auditLog := slog.New(anyLevel{s.Log.Handler()})
	auditLog.Info("Received an administrative request", "user", user, "peer", peer,
		"action", action[:min(len(action), maxAuditBytes)], "details", details[:min(len(details), maxAuditBytes)])
}

type anyLevel struct{ slog.Handler }

func (anyLevel) Enabled(context.Context, slog.Level) bool { return true }

// rejectCaller is reject for a Kafka connection.
func (s *server) rejectCaller(c *transport.Conn, why string, facts ...any) {
	s.reject(sessionOf(c).name, c.Remote.String(), why, facts...)
}

// reject counts a failed authentication or authorization, and logs at most one per minute.
func (s *server) reject(user, peer, why string, facts ...any) {
	s.metrics.RefusedCallers.Add(1)
	if s.callerLog.allow(s.now()) {
		s.Log.With(facts...).Warn("Rejected a caller", "user", user, "peer", peer, "reason", why)
	}
}
