package controllers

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
		for _, m := range a.Look(t.Context(), targets) {
			if m != nil {
				accepted++
			}
		}
		if server.Close(); accepted != c.accepted {
			t.Errorf("%s: %d responses were accepted, want %d", name, accepted, c.accepted)
		}
	}
}
