package access

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/group"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

type auditLine struct{ Details, Outcome string }

// audited returns what f logs at the log level ERROR.
func audited(t *testing.T, f func(*Control)) (all []auditLine) {
	t.Helper()
	var logged strings.Builder
	log := slog.New(slog.NewJSONHandler(&logged, &slog.HandlerOptions{Level: slog.LevelError}))
	f(&Control{Options: Options{Log: log, Config: &config.Config{ControllerListener: config.Controller}}})
	for text := range strings.Lines(logged.String()) {
		var line auditLine
		if err := json.Unmarshal([]byte(text), &line); err != nil || len(text) > 2*auditLineBytes {
			t.Fatalf("a line of %d bytes: %v", len(text), err)
		}
		all = append(all, line)
	}
	return all
}

func TestAuditShowsTheParsedBody(t *testing.T) {
	padding := strings.Repeat(" ", 600)
	for _, test := range []struct{ body, want string }{
		{padding + `{"change":"Remove",` + padding + `"voter":{"nodeID":2}}`, `"change":"Remove"`},
		{`{"voter":{"nodeID":1},"VOTER":{"nodeID":2}} {"voter":{"nodeID":3}}`, `"nodeID":2`},
		{"line\n" + strings.Repeat("x", 5000), "xx… (5005 bytes)"},
	} {
		got := audited(t, func(ctl *Control) {
			handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if body, err := io.ReadAll(r.Body); err != nil || string(body) != test.body {
					t.Errorf("the handler gets %d of %d bytes, %v", len(body), len(test.body), err)
				}
				w.WriteHeader(http.StatusConflict)
				_ = json.NewEncoder(w).Encode(status.Problem{Message: "no majority"})
			})
			r := httptest.NewRequest(http.MethodPost, status.VotersPath, strings.NewReader(test.body))
			ctl.serveAudited("operator", handler, httptest.NewRecorder(), r)
		})
		if len(got) != 2 || !strings.Contains(got[0].Details, test.want) || got[1].Outcome != "409 Conflict: no majority" {
			t.Errorf("logged %q, want %s and the outcome", got, test.want)
		}
	}
}

func TestAuditNamesEveryGroupAndItsOutcome(t *testing.T) {
	request := group.Delete{Groups: []string{"a: OK, b"}}
	response := group.Deleted{Errors: []raft.ErrorCode{group.NonEmptyGroup}}
	wantGroups, wantOutcomes := []string{`"a: OK, b"`}, []string{`"a: OK, b": NON_EMPTY_GROUP`}
	for i := range 1000 {
		id := fmt.Sprint("shipping-shard-", i)
		request.Groups = append(request.Groups, id)
		response.Errors = append(response.Errors, raft.NoError)
		wantGroups = append(wantGroups, id)
		wantOutcomes = append(wantOutcomes, id+": OK")
	}
	var groups, outcomes []string
	for _, line := range audited(t, func(ctl *Control) {
		ctl.Audit(config.Client, &transport.Conn{Remote: &net.TCPAddr{}}, &wire.Request{Body: request}).Responded(response)
	}) {
		if line.Outcome != "" {
			outcomes = append(outcomes, line.Outcome)
		} else {
			groups = append(groups, strings.TrimPrefix(line.Details, "groups "))
		}
	}
	if got := strings.Join(groups, ", "); got != strings.Join(wantGroups, ", ") {
		t.Errorf("logged the groups %s", got)
	}
	if got := strings.Join(outcomes, ", "); got != strings.Join(wantOutcomes, ", ") {
		t.Errorf("logged the outcomes %s", got)
	}
}
