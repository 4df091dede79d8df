package raft

import (
	"strings"
	"testing"
	"time"
)

// The leader refuses a change that was based on another state, and one that would leave no caught-up
// majority. Node 1 leads voters 1, 2 and 3, and node 4 is an observer that has caught up.
func TestChangeVotersIsFenced(t *testing.T) {
	add := ChangeVoters{Kind: ChangeAdd, Voter: Voter{Key: testKey(4), Endpoints: testEndpoints(4)}}
	remove := ChangeVoters{Kind: ChangeRemove, Voter: Voter{Key: testKey(3)}}
	const all = 100 * time.Millisecond // time since a caught-up replica last fetched
	const old = time.Minute
	for name, c := range map[string]struct {
		change   ChangeVoters
		edit     func(*ChangeVoters)
		two      time.Duration // time since node 2 was last caught up
		three    time.Duration
		says     string // a part of the refusal's message
		accepted bool
	}{
		"add":                               {change: add, two: all, three: all, accepted: true},
		"remove":                            {change: remove, two: all, three: all, accepted: true},
		"remove one that is gone":           {change: remove, two: all, three: old, accepted: true},
		"another epoch":                     {change: remove, two: all, three: all, edit: func(c *ChangeVoters) { c.ExpectEpoch-- }, says: "epoch is "},
		"other voters":                      {change: remove, two: all, three: all, edit: func(c *ChangeVoters) { c.ExpectVoters++ }, says: "the voters are those of offset"},
		"add, and the newcomer would count": {change: add, two: old, three: old, says: "1 of the 4 voters after the addition of voter 4"},
		"add, and three of four are ready":  {change: add, two: all, three: old, says: "2 of the 4 voters"},
		"remove, and one would be left":     {change: remove, two: old, three: all, says: "1 of the 2 voters after the removal of voter 3"},
	} {
		t.Run(name, func(t *testing.T) {
			m, n := leaderAnd(t, 4)
			n.now = n.now.Add(2 * time.Minute)
			n.leader.resetCheckQuorum(n) // the voters have fetched meanwhile
			for id, ago := range map[NodeID]time.Duration{2: c.two, 3: c.three} {
				n.leader.voter(testKey(id)).lastCaughtUp = n.now.Add(-ago)
			}
			fetch(m, 4, 4, n.log.end)
			change := c.change
			change.ID, change.ExpectEpoch, change.ExpectVoters = 77, n.state.Epoch, n.voters.offset()
			if c.edit != nil {
				c.edit(&change)
			}
			m.node.Step(n.now, change)
			answer, refused := answerTo(m.take().answers, 77).(ChangeVotersResult)
			switch {
			case refused == c.accepted:
				t.Errorf("refused=%t: %v", refused, answer)
			case refused && (answer.Error == NoError || !strings.Contains(answer.Message, c.says)):
				t.Errorf("refused with %v, want %q in it", answer, c.says)
			case refused && n.leader.change != nil:
				t.Error("a change is under way all the same")
			case c.accepted && n.leader.change == nil:
				t.Error("no change is under way")
			}
		})
	}
}
