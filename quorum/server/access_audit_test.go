package server

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

const (
	auditMessage   = "Received an administrative request"
	outcomeMessage = "Finished an administrative request"
)

func TestAdministrativeRequestsAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 1, 0)
		m := c.leader()
		ops := requester{name: "ops", tls: k.tls(identity.Name{Kind: identity.User, User: "admin"})}
		operator := requester{name: "operator", tls: k.tls(identity.Name{Kind: identity.Operator})}
		byPassword := requester{name: "by password", tls: k.tls(identity.Name{}), user: "admin"}
		reader := requester{name: "reader", tls: k.tls(identity.Name{Kind: identity.User, User: "read"})}
		viaHTTP := func(by requester, route string) func() {
			return func() { by.http(c, m.Listeners[config.Admin], route) }
		}
		viaKafka := func(by requester, listener string, key int16) func() {
			return func() { by.ask(c, map[string]*kafkaConn{}, m.Listeners[listener], sampleRequest(key, 7)) }
		}
		for i, test := range []struct {
			do         func()
			user, want string // empty: no line
			outcome    string
		}{
			{viaHTTP(ops, "PUT /v1/loglevel"), "user:admin", `action="PUT /v1/loglevel" details=info`, `"200 OK"`},
			{viaHTTP(operator, "POST "+status.HandoffPath), "operator", `action="POST /v1/handoff" details="no JSON"`, `"400 Bad Request: body: `},
			{viaHTTP(operator, "POST "+status.VotersPath), "operator", `action="POST /v1/voters"`, `"400 `},
			{viaKafka(ops, config.Controller, wire.AddRaftVoter), "user:admin", `action=AddRaftVoter details="voter 7`, `"INCONSISTENT_CLUSTER_ID`},
			{viaKafka(ops, config.Controller, wire.RemoveRaftVoter), "user:admin", `action=RemoveRaftVoter details="voter 7`, `"INCONSISTENT_CLUSTER_ID`},
			{viaKafka(ops, config.Controller, wire.UpdateFeatures), "user:admin", `action=UpdateFeatures details="kraft.version 1"`, "OK"},
			{viaKafka(byPassword, config.Client, wire.DeleteGroups), "user:admin", `action=DeleteGroups details="groups g"`, `"g: GROUP_ID_NOT_FOUND"`},
			{viaKafka(byPassword, config.Client, wire.OffsetDelete), "user:admin", `action=OffsetDelete details="groups g"`, `"g: GROUP_ID_NOT_FOUND"`},
			{do: viaHTTP(ops, "GET /v1/loglevel")},
			{do: viaHTTP(reader, "PUT /v1/loglevel")},
			{do: viaKafka(reader, config.Client, wire.DeleteGroups)},
			{do: viaKafka(reader, config.Client, wire.AddRaftVoter)},
		} {
			before := len(m.logs.with(auditMessage))
			finishedBefore := len(m.logs.with(outcomeMessage))
			test.do()
			finished := strings.Join(m.logs.with(outcomeMessage)[finishedBefore:], "")
			if (finished == "") != (test.outcome == "") || finished != "" && !strings.Contains(finished, "outcome="+test.outcome) {
				t.Errorf("row %d: logged %q, want the outcome %s", i, finished, test.outcome)
			}
			got := strings.Join(m.logs.with(auditMessage)[before:], "")
			if (got == "") != (test.want == "") || got != "" && !strings.Contains(got, "user="+test.user+" peer=127.0.0.1:") || !strings.Contains(got, test.want) {
				t.Errorf("row %d: logged %q, want user %q and %q", i, got, test.user, test.want)
			}
		}
		if lines := m.logs.with("Rejected a caller"); len(lines) != 1 || !strings.Contains(lines[0], "user=user:read") {
			t.Errorf("logged %q, want the reader's first attempt", lines)
		}
	})
}

func TestAdminRejectsCrossOriginRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0)
		m := c.leader()
		for header, want := range map[string]int{
			"Origin: https://example.org":    http.StatusForbidden,
			"Origin: http://rebound.example": http.StatusForbidden, // the same origin as Host, after DNS rebinding
			"Sec-Fetch-Site: cross-site":     http.StatusForbidden,
			"User-Agent: curl":               http.StatusOK,
		} {
			request, _ := http.NewRequest(http.MethodPut, "http://"+m.Listeners[config.Admin]+"/v1/loglevel", strings.NewReader("info"))
			name, value, _ := strings.Cut(header, ": ")
			request.Header.Set(name, value)
			request.Host = "rebound.example"
			response, err := c.HTTP.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			if response.Body.Close(); response.StatusCode != want {
				t.Errorf("%s: got %s, want %d", header, response.Status, want)
			}
		}
		if lines := m.logs.with(auditMessage); len(lines) != 1 || !strings.Contains(lines[0], "user=anonymous") {
			t.Errorf("logged %q, want the one request that was accepted", lines)
		}
	})
}
