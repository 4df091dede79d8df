package remote

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/program"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// A real handoff is too fast to observe in every phase, so this fake member advances by one phase on
// each request.
func TestHandoffExplainsEachPhase(t *testing.T) {
	phases := []string{status.Converging, status.Pausing, status.Resigned, status.Succeeded}
	var asked atomic.Int32
	member := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		phase := phases[min(int(asked.Add(1)), len(phases))-1]
		_ = json.NewEncoder(w).Encode(status.Member{Handoff: &status.Handoff{ID: "h", Phase: phase, From: 1, Target: 2}})
	}))
	defer member.Close()
	var stdout, stderr strings.Builder
	env := Env{Stdout: &stdout, Stderr: &stderr}
	accepted := &status.HandoffAccepted{ID: "h", From: 1, Target: status.ReplicaKey{NodeID: 2}}
	if err := awaitHandoff(t.Context(), &env, &client.Client{}, accepted, []string{member.Listener.Addr().String()}, program.AsTable); err != nil {
		t.Fatal(err)
	}
	want := `converging
  node 2 catches up with node 1; appends go on
pausing
  node 1 holds appends back until node 2 has the whole log
resigned
  node 1 no longer leads, and has asked node 2 to stand for election
`
	if diff := cmp.Diff(want, stderr.String()); diff != "" {
		t.Error(diff)
	}
}

func TestHandoffWaitsForAVoterChange(t *testing.T) {
	refusals := []string{"a voter change is under way", "a voter change is under way", "there is no other voter"}
	var asked atomic.Int32
	leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusConflict)
		_ = json.NewEncoder(w).Encode(status.Problem{Code: "REFUSED", Message: refusals[min(int(asked.Add(1)), len(refusals))-1]})
	}))
	defer leader.Close()
	_, err := requestHandoff(t.Context(), &client.Client{}, leader.Listener.Addr().String(), status.HandoffRequest{})
	if err == nil || !strings.Contains(err.Error(), refusals[2]) || asked.Load() != 3 {
		t.Errorf("after %d requests: %v, want %q after 3", asked.Load(), err, refusals[2])
	}
}
