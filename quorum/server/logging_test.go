package server

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
)

// MB-15: a member starts with any list of bootstrap servers, and logs once how the list differs from
// the voters.
func TestBootstrapServersThatAreNotTheVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0)
		c.leader()
		m := c.members[0]
		var voters []string
		for _, m := range c.members {
			voters = append(voters, m.Listeners[config.Controller])
		}
		own, other := c.Voters[0].Key.String(), c.Voters[2].Key.String()
		const message = "Bootstrap servers differ from the voters"
		if said := m.logs.with(message); len(said) > 0 {
			t.Errorf("with the voters themselves: %q", said)
		}
		for _, list := range []struct {
			servers []string
			want    []string // expected in the log line; nil if no line is expected
		}{
			{[]string{voters[2], voters[1], voters[0]}, nil},
			{[]string{"127.0.0.1:1"}, nil}, // one name may stand for all voters
			{voters[:2], []string{"unlisted=[" + other + "]", "strangers=[]"}},
			{voters[1:2], []string{"unlisted=\"[" + own + " " + other + "]\"", "strangers=[]"}},
			{append(voters[:3:3], "127.0.0.1:1", "nowhere.invalid:9093"), []string{"unlisted=[]", "strangers=\"[127.0.0.1:1 nowhere.invalid:9093]\""}},
		} {
			c.stop(m)
			m.Bootstrap = list.servers
			before := len(m.logs.with(message))
			c.start(m)
			c.leader()
			lines := m.logs.with(message)[before:]
			if len(lines) > 1 || len(lines) == 0 != (list.want == nil) {
				t.Errorf("with %v: %q", list.servers, lines)
			}
			for _, line := range lines {
				for _, want := range append(list.want, "level=INFO") {
					if !strings.Contains(line, want) {
						t.Errorf("with %v: want %q in %q", list.servers, want, line)
					}
				}
			}
			if s := c.status(m); voterIDs(s) != "0 1 2" {
				t.Errorf("with %v: voters %s", list.servers, voterIDs(s))
			}
		}
	})
}

// B-20: a leader that resigns because it has lost the majority logs the silent voters. After a handoff
// it does not.
func TestResigningLeaderLogsSilentVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, "controller.quorum.fetch.timeout.ms=500", "controller.quorum.fetch.max.wait.ms=100")
		const message = "Resigned as leader"
		first := c.leader()
		other := c.others(first)[0]
		c.lead(other)
		leader := c.leader()
		if said := first.logs.with(message); len(said) > 0 {
			t.Errorf("after a handoff: %q", said)
		}
		var silent []string
		for i, m := range c.members[:3] {
			if m != leader {
				c.killMember(m)
				silent = append(silent, c.Voters[i].Key.String())
			}
		}
		c.await("the leader to give up", func() bool { s := c.status(leader); return s != nil && s.Role != "Leader" })
		said := leader.logs.with(message)
		if want := "silent=\"[" + strings.Join(silent, " ") + "]\""; len(said) != 1 || !strings.Contains(said[0], want) {
			t.Errorf("the leader said %q, want %s", said, want)
		}
	})
}

func TestHandoffLogsOnlyKnownValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0)
		old := c.leader()
		epoch, successor := c.status(old).Epoch, c.others(old)[0]
		c.lead(successor)
		gap := c.awaitHandoff(old, epoch).WriteGap

		members := fmt.Sprintf("from=%d target=%s", old.ID, c.Voters[successor.ID].Key)
		for phase, rest := range map[string]string{
			"Converging": "",
			"Resigned":   " request=EndQuorumEpoch",
			"Succeeded":  fmt.Sprintf(" leader=%d epoch=%d writeGap=%v measuredBy=old-leader", successor.ID, epoch+1, time.Duration(gap)),
		} {
			if want := " phase=" + phase + " " + members + rest + "\n"; len(old.logs.with(want)) != 1 {
				t.Errorf("the old leader has logged %q, want one line that ends in %q", old.logs.with("msg=Handoff"), want)
			}
		}
	})
}

func TestASoleVoterLogsThatItLeads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newCluster(t, 1, 0).leader()
		if lines := m.logs.with("Changed role"); len(lines) != 1 || !strings.Contains(lines[0], "role=Leader") {
			t.Errorf("it has logged %q, want one line that it leads", lines)
		}
	})
}
