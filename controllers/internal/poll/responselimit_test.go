package poll

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	quorum "github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

func TestHostileStatusResponsesAreDropped(t *testing.T) {
	endpoint := fmt.Sprintf(`{"name":"CONTROLLER","host":%q,"port":9093}`, strings.Repeat("h", 160))
	observer := `{"nodeID":1000,"endpoints":[` + strings.Repeat(endpoint+",", 4) + endpoint + `],"logEndOffset":1},`
	for name, c := range map[string]struct {
		body              string
		members, accepted int
	}{
		"a follower's status":           {`{"nodeID":1}`, 20, 20},
		"empty entries":                 {`{"observers":[` + strings.Repeat("{},", 5000) + `{}]}`, 20, 0},
		"a huge string":                 {`{"reason":"` + strings.Repeat("x", 2<<20) + `"}`, 20, 0},
		"a leader's with 128 observers": {`{"observers":[` + strings.Repeat(observer, 128) + `{}]}`, 1, 1},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, c.body) }))
		a := admin{client: &quorum.Client{Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, network, server.Listener.Addr().String())
		}}}
		targets := make([]Target, c.members)
		for i := range targets {
			targets[i].IP = "127.0.0.1"
		}
		accepted := 0
		responses, _ := a.Look(t.Context(), targets)
		for _, m := range responses {
			if m != nil {
				accepted++
			}
		}
		if server.Close(); accepted != c.accepted {
			t.Errorf("%s: %d responses were accepted, want %d", name, accepted, c.accepted)
		}
	}
}

func TestTextFromMembersIsCutAndEscaped(t *testing.T) {
	text := `"a\nb\u001b[2J` + strings.Repeat("x", 5000) + `"`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusConflict)
		}
		fmt.Fprintf(w, `{"code":"Refused","message":%[1]s,"version":%[1]s,"voters":[{"rack":%[1]s}],"handoff":{"message":%[1]s}}`, text)
	}))
	defer server.Close()
	a := NewAdmin(func(ctx context.Context, network, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, network, server.Listener.Addr().String())
	})
	pod := Target{IP: "127.0.0.1"}
	members, _ := a.Look(t.Context(), []Target{pod})
	member, backup := members[0], a.Backup(t.Context(), pod)
	if member == nil || backup == nil {
		t.Fatal("a response was dropped")
	}
	_, errHandOff := a.HandOff(t.Context(), pod, status.HandoffRequest{})
	errChange := a.ChangeVoters(t.Context(), pod, status.VotersRequest{})
	for _, got := range []string{member.Version, member.Voters[0].Rack, member.Handoff.Message, backup.Message, fmt.Sprint(errHandOff), fmt.Sprint(errChange)} {
		if !strings.Contains(got, `a\nb\x1b[2Jxx`) || len(got) > 2100 {
			t.Errorf("got %d bytes: %.40q", len(got), got)
		}
	}
}
