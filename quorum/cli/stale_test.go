package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

func TestReadsWithoutAMajority(t *testing.T) {
	withShell(t, memquorum.Options{Voters: 3}, func(s shell) {
		s.want("", "put k v", 0, "")
		if env, stdout, stderr := s.env("", "get", "k", "--stale"); Run(s.t.Context(), env) != 0 || stdout.String() != "v\n" || stderr.Len() > 0 {
			s.t.Errorf("with a leader: %q %q", stdout, stderr)
		}
		time.Sleep(2 * time.Second)
		s.q.Members[0].Kill()
		s.q.Members[1].Kill()
		for _, line := range []string{"get k", "list", "watch", "read"} {
			s.want("", line, 1, "the quorum has no leader")
			s.want("", line, 1, "use --stale")
		}
		for line, want := range map[string]string{"get k": "v\n", "list": "k\tv\n", "read": "k\tv\n", "watch": "k\tv\n", "read -f": "k\tv\n"} {
			env, stdout, stderr := s.env("", strings.Fields(line+" --stale")...)
			ctx, interrupt := context.WithCancel(s.t.Context())
			time.AfterFunc(5*time.Second, interrupt)
			if code := Run(ctx, env); code != 0 || stdout.String() != want || strings.Count(stderr.String(), "it was up to date 1m") != 1 {
				s.t.Errorf("%s --stale: exit code %d: %q %q", line, code, stdout, stderr)
			}
		}
		if env, _, stderr := s.env("", "delete", "k"); Run(s.t.Context(), env) != 1 || strings.Contains(stderr.String(), "--stale") {
			s.t.Errorf("a write: %q", stderr)
		}
		s.q.Members[2].Kill()
		s.q.Members[2].Start()
		time.Sleep(time.Second)
		s.want("", "get k --stale", 0, "its age is unknown")
	})
}

func TestCommandsFindTheTopic(t *testing.T) {
	withShell(t, memquorum.Options{Voters: 1, Properties: []string{"topic.name=_schemas"}}, func(s shell) {
		for _, line := range []string{"put k v", "append k v", "get k", "read"} {
			s.want("", line, 0, "")
			s.want("", line+" --topic other", 1, "the quorum's topic is _schemas, not other")
		}
	})
}
