package access

import (
	"bytes"
	"context"
	"errors"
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
func (ctl *Control) auditRequest(at identity.Listener, c *transport.Conn, r *wire.Request) {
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
	// Only group deletion is logged on CLIENT, because that listener refuses the other requests above.
	if _, deletes := r.Body.(group.Delete); deletes || at == identity.Controller {
		ctl.audit(stateOf(c).name, c.Remote.String(), wire.KeyName(r.Key), details)
	}
}

// auditHTTP logs a request to ADMIN, with the start of its body, unless it only reads.
func (ctl *Control) auditHTTP(user string, r *http.Request) {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return
	}
	start, _ := io.ReadAll(io.LimitReader(r.Body, maxAuditBytes)) // after a read error, the handler gets the same error
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(start), r.Body), r.Body}
	ctl.audit(user, r.RemoteAddr, r.Method+" "+r.URL.Path, string(start))
}

// audit logs an administrative request before it runs.
func (ctl *Control) audit(user, peer, action, details string) {
	ctl.auditLog().Info("Received an administrative request", "user", user, "peer", peer,
		"action", action[:min(len(action), maxAuditBytes)], "details", details[:min(len(details), maxAuditBytes)])
}

// auditLog returns a logger that ignores the log level, because a caller could otherwise hide its actions by changing the level.
func (ctl *Control) auditLog() *slog.Logger { return slog.New(anyLevel{ctl.Log.Handler()}) }

type anyLevel struct{ slog.Handler }

func (anyLevel) Enabled(context.Context, slog.Level) bool { return true }

// Closed counts and logs a connection that was closed because its caller is not authorized. It ignores other reasons.
func (ctl *Control) Closed(listener string, c *transport.Conn, why error) {
	if errors.Is(why, errAccess) {
		ctl.rejectCaller(c, why.Error(), "listener", listener)
	}
}

// rejectCaller calls reject with the user and address of a Kafka connection.
func (ctl *Control) rejectCaller(c *transport.Conn, why string, facts ...any) {
	ctl.reject(stateOf(c).name, c.Remote.String(), why, facts...)
}

// reject counts a failed authentication or authorization, and logs at most one per minute.
func (ctl *Control) reject(user, peer, why string, facts ...any) {
	ctl.Refused.Add(1)
	if ctl.callerLog.Allow(ctl.Now()) {
		ctl.Log.With(facts...).Warn("Rejected a caller", "user", user, "peer", peer, "reason", why)
	}
}
