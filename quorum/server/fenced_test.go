package server

import (
	"errors"
	"net"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// TestVotersChangeOnExpectedState: POST /v1/voters makes a voter of an observer and an observer of a voter, and refuses
// what was decided on a set that is no more. A member that doesn't lead says who does.
func TestVotersChangeOnExpectedState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t}
		c.form(3, 0)
		four := c.join(3)
		leader := c.settled()
		c.await("node 3 to have all", func() bool {
			s := c.status(leader)
			return s != nil && len(s.Observers) == 1 && s.Observers[0].LastCaughtUpMs >= 0
		})
		before := c.status(leader)
		if len(before.Features) == 0 || before.Features[0] != status.FeatureVoters {
			t.Errorf("features %q: an operator would not dare to ask", before.Features)
		}
		host, port, err := net.SplitHostPort(four.listeners[config.Controller])
		if err != nil {
			t.Fatal(err)
		}
		number, err := strconv.ParseUint(port, 10, 16)
		if err != nil {
			t.Fatal(err)
		}
		add := status.VotersRequest{
			Change: status.AddVoter, Voter: status.ReplicaKey{NodeID: 3, DirectoryID: c.status(four).DirectoryID},
			Endpoints:   []status.Endpoint{{Name: config.Controller, Host: host, Port: uint16(number)}},
			ExpectEpoch: before.Epoch, ExpectVotersOffset: before.VotersOffset,
		}
		ask := func(m *testMember, r status.VotersRequest) error {
			return c.admin().ChangeVoters(t.Context(), m.listeners[config.Admin], r)
		}
		refused := func(m *testMember, r status.VotersRequest, code, says string) {
			t.Helper()
			problem := &status.Problem{}
			if err := ask(m, r); !errors.As(err, &problem) || problem.Code != code || !strings.Contains(problem.Message, says) {
				t.Errorf("%+v: got %v, want %s: …%s…", r, err, code, says)
			}
		}
		late := add
		late.ExpectVotersOffset++
		refused(leader, late, status.Refused, "the voters are those of offset")
		refused(leader, status.VotersRequest{Change: "Swap"}, status.InvalidRequest, `change "Swap": want Add or Remove`)
		for _, m := range c.members {
			if m != leader {
				refused(m, add, status.NotLeader, "")
			}
		}

		if err := ask(leader, add); err != nil {
			t.Fatal(err)
		}
		after := c.status(leader)
		if len(after.Voters) != 4 || after.HighWatermark <= before.LogEndOffset || after.VotersOffset < before.LogEndOffset {
			t.Errorf("%d voters at offset %d, committed up to %d; the log had ended at %d", len(after.Voters), after.VotersOffset, after.HighWatermark, before.LogEndOffset)
		}
		c.settled()                                                            // once it votes, node 3 tells all of its addresses, and the leader writes a new voter set
		refused(leader, add, status.Refused, "the voters are those of offset") // the same request again
		now := c.status(leader)
		if err := ask(leader, status.VotersRequest{Change: status.RemoveVoter, Voter: add.Voter, ExpectEpoch: now.Epoch, ExpectVotersOffset: now.VotersOffset}); err != nil {
			t.Fatal(err)
		}
		if n := len(c.status(leader).Voters); n != 3 {
			t.Errorf("%d voters, want 3", n)
		}
		c.append(c.client(), &kgo.Record{Key: []byte("k"), Value: []byte("three commit again")})
	})
}
