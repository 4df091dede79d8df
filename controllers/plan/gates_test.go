package plan

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"k8s.io/apimachinery/pkg/types"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
)

// TestEveryQuorum tries all combinations of one to seven voters that are healthy, lagging, down or
// unknown. A voter may be restarted if and only if enough of the others are healthy. Unknown counts as
// down.
func TestEveryQuorum(t *testing.T) {
	const (
		well = iota
		behind
		down
		unknown
		states
	)
	for _, n := range []int{1, 3, 5, 7} {
		combinations := 1
		for range n {
			combinations *= states
		}
		base := build(n, 0)
		for code := range combinations {
			o := base
			o.View = new(*base.View)
			o.View.Leader = -1 // a leader would always count as healthy, so have none
			o.View.Voters = append([]Progress(nil), base.View.Voters...)
			o.Pods = append([]Pod(nil), base.Pods...)
			healthy := make([]bool, n)
			for i, rest := 0, code; i < n; i, rest = i+1, rest/states {
				switch rest % states {
				case well:
					healthy[i] = true
				case behind:
					o.View.Voters[i].CaughtUpAge = new(5 * time.Second)
				case down:
					o.Pods[i].Running = false
				case unknown:
					o.View.Voters[i].CaughtUpAge = nil
				}
			}
			for _, m := range voterSet(o) {
				others := 0
				for i, ok := range healthy {
					if ok && i != int(m.id) {
						others++
					}
				}
				need := n/2 + 1
				if n >= 5 {
					need++ // one spare voter during the restart
				}
				want := n == 1 || others >= need
				if got := gateQuorum(o, m).Reason == ""; got != want {
					t.Fatalf("%d voters, well: %v: removal of %d allowed=%t, want %t", n, healthy, m.id, got, want)
				}
			}
		}
	}
}

// Voter 1 leads.
func TestTheVotersThatRemainMustConfirmTheLeader(t *testing.T) {
	toOne := func(o *Observation) { o.Want.Voters, o.Identity.Baseline = 1, &Baseline{Spec: 1, Set: 1} }
	run(t, map[string]row{
		"no follower restarts beside a voter that has just stalled": {
			o: quiet(upgrade(1000, 2), unconfirmed(2)), reason: v1alpha1.ReasonQuorumAtStake,
		},
		"the leader does not hand off": {
			o: quiet(upgrade(1000, 0, 2), unconfirmed(2)), reason: v1alpha1.ReasonQuorumAtStake,
		},
		"no other voter leaves": {
			o: quiet(toOne, unconfirmed(0), full(2)), reason: v1alpha1.ReasonQuorumAtStake,
		},
		"the silent voter may leave": {
			o: quiet(toOne, unconfirmed(2)), reason: v1alpha1.ReasonScalingVoters,
			actions: []Action{RemoveVoter{Leader: 1, Epoch: 7, VotersOffset: -1, NodeID: 2, DirectoryID: dir(2)}},
		},
		"it is updated first, because the update may be its fix": {
			o: quiet(upgrade(1000), unconfirmed(0)), reason: v1alpha1.ReasonReplacing, actions: evict(0),
		},
		"observers do not wait for it": {
			o: quiet(upgrade(0, 1, 2, 1000), unconfirmed(0)), reason: v1alpha1.ReasonReplacing, actions: evict(1001),
		},
		"it is no spare among five voters": {
			o: build(5, 0, upgrade(4), unconfirmed(4)), reason: v1alpha1.ReasonQuorumAtStake,
		},
		"seven voters do not need it": {
			o: build(7, 0, upgrade(6), unconfirmed(6)), reason: v1alpha1.ReasonReplacing, actions: evict(5),
		},
		"but it is no successor": {
			o: build(7, 0, upgrade(0, 2, 3, 4, 5, 6), unconfirmed(0)), reason: v1alpha1.ReasonHandingOff,
			actions: []Action{HandOff{
				Leader: 1, Epoch: 7, Target: 2, TargetDir: dir(2), Candidates: []int32{2, 3, 4, 5, 6},
				MaxPause: 250 * time.Millisecond, CatchUpTimeout: 10 * time.Second,
			}},
		},
	})
}

func TestSafeToRestart(t *testing.T) {
	for sentence, test := range map[string]struct {
		o    Observation
		want string
	}{
		"a quiet quorum is safe":                       {quiet(), ""},
		"there is none yet":                            {empty(), v1alpha1.ReasonNotBootstrapped},
		"there is no leader":                           {quiet(noLeader), v1alpha1.ReasonNoLeader},
		"the next voter to restart decides the result": {quiet(upgrade(1000, 2), fresh(2)), v1alpha1.ReasonSettling},
		"one voter down leaves none to spare":          {quiet(lagging(time.Minute, 0), upgrade(1000)), v1alpha1.ReasonQuorumAtStake},
		"and its error is reported first":              {quiet(waiting("CrashLoopBackOff", 0), upgrade(1000)), v1alpha1.ReasonMemberNotReady},
		"whichever of them it is":                      {quiet(waiting("CrashLoopBackOff", 2)), v1alpha1.ReasonMemberNotReady},
		"a voter has just stalled":                     {o: quiet(unconfirmed(2)), want: v1alpha1.ReasonQuorumAtStake},
		"a quorum of one may always be restarted":      {build(1, 0), ""},
		"a voter is terminating":                       {quiet(terminating(0)), v1alpha1.ReasonMemberTerminating},
		"a terminating observer does not block voters": {quiet(terminating(1001)), ""},
	} {
		if got := SafeToRestart(test.o); got.Reason != test.want {
			t.Errorf("%s: got %q (%s), want %q", sentence, got.Reason, got.Message, test.want)
		}
	}
}

// Losing the Memory only causes delays. While the quorum is idle the Memory stays unchanged, so it
// causes no status writes.
func TestRememberCountsChangesOfOneRoll(t *testing.T) {
	o := quiet(stable(newRevision))
	o.Memory.Leader, o.Memory.TriedRevisions = new(o.View.Leader), []string{newRevision}
	if diff := cmp.Diff(o.Memory, Remember(o)); diff != "" {
		t.Errorf("a quiet pass changes the memory:\n%s", diff)
	}
	o = quiet(upgrade(1000), func(o *Observation) { o.View.Epoch = 8 })
	if got := Remember(o); got.LeaderChanges != 1 || got.Epoch != 8 || !got.LastLeaderChange.Equal(now) {
		t.Errorf("a new epoch during a rollout gives %+v, want one change", got)
	}
	o.Memory = Memory{}
	if got := Remember(o); got.LeaderChanges != 0 || got.Epoch != 8 {
		t.Errorf("the first look gives %+v, want no change", got)
	}
	o = quiet(func(o *Observation) { o.Memory.LeaderChanges = 2 })
	if got := Remember(o); got.LeaderChanges != 0 {
		t.Errorf("a finished rollout leaves %d changes, want 0", got.LeaderChanges)
	}
	o = quiet(upgrade(1000), func(o *Observation) { o.Memory.LeaderChanges, o.Memory.Revision = 4, "orders-bad" })
	if got := Remember(o); got.LeaderChanges != 0 || Next(o).Reason == v1alpha1.ReasonLeadershipUnstable {
		t.Errorf("a new spec leaves %d changes and step %s, want a new start", got.LeaderChanges, Next(o).Reason)
	}
	o = quiet(func(o *Observation) { o.Handoff = &Handoff{ID: "7/2", Reason: "target too slow"} })
	once := Remember(o)
	o.Memory = once
	if again := Remember(o); once.HandoffFailures != 1 || again.HandoffFailures != 1 {
		t.Errorf("one failure counts %d, then %d, want 1 and 1", once.HandoffFailures, again.HandoffFailures)
	}
}

// The same resource always gets the same object names and IDs, and another resource gets different
// ones. IDs have Kafka's format.
func TestDerivedNames(t *testing.T) {
	seen := map[string]string{}
	for i := range 2000 {
		uid := types.UID(fmt.Sprintf("uid-%d", i))
		for _, what := range []string{"cluster", "directory/0", "directory/1"} {
			id := deriveUUID(uid, what)
			if b, err := base64.RawURLEncoding.Strict().DecodeString(id); err != nil || len(b) != 16 || strings.HasPrefix(id, "-") {
				t.Fatalf("%s of %s is %q: want 22 characters of base64url that begin with none of '-'", what, uid, id)
			}
			if other, dup := seen[id]; dup {
				t.Fatalf("%s of %s is that of %s", what, uid, other)
			}
			seen[id] = fmt.Sprintf("%s of %s", what, uid)
			if deriveUUID(uid, what) != id {
				t.Fatalf("%s of %s differs the second time", what, uid)
			}
		}
	}
	if a, b := claimName("orders", "u", 0, 0), claimName("orders", "v", 0, 0); a == b {
		t.Errorf("two resources give one PVC name %s", a)
	}
}

// A member that has crashed before must run for a while before the next one is restarted, because a
// memory limit that is too low may take that long to kill it.
func TestCrashLoopingMember(t *testing.T) {
	for uptime, reason := range map[time.Duration]string{10 * time.Second: v1alpha1.ReasonSettling, time.Minute: v1alpha1.ReasonReplacing} {
		o := build(3, 0, upgrade(2), pods(func(p *Pod) { p.Restarts = 1 }, 2), func(o *Observation) {
			o.View.Uptime = map[int32]time.Duration{2: uptime}
		})
		if s := Next(o); s.Reason != reason {
			t.Errorf("after %s: %s: %s, want %s", uptime, s.Reason, s.Message, reason)
		}
	}
}

func TestMemberThatCrashesRepeatedly(t *testing.T) {
	o := build(3, 0, upgrade(2), pods(func(p *Pod) { p.Restarts = 3 }, 2), func(o *Observation) { o.View.Uptime = map[int32]time.Duration{2: time.Minute} })
	if s := Next(o); !s.Stalled || len(s.Actions) > 0 || !strings.Contains(s.Message, "has exited 3 times; the next member is restarted when it has run for 1m20s") {
		t.Errorf("got %+v, want a rollout that is stalled and says why", s)
	}
}

// A node whose clock is ahead reports a start time in the future.
func TestClocksOfOtherMachines(t *testing.T) {
	o := build(3, 0, upgrade(2), pods(func(p *Pod) { p.Started = now.Add(time.Hour) }, 2), func(o *Observation) {
		o.View.Uptime = map[int32]time.Duration{2: time.Minute}
	})
	if !CaughtUp(o, 2) {
		t.Error("voter 2 has run for a minute and is caught up, but does not contribute")
	}
}

// Voter 2 became ready one second after it started.
func TestSettlingOnANodeWithAnotherClock(t *testing.T) {
	for _, ahead := range []time.Duration{-time.Hour, 0, time.Hour} {
		for uptime, want := range map[time.Duration]string{5 * time.Second: v1alpha1.ReasonSettling, 12 * time.Second: ""} {
			started := now.Add(ahead - uptime)
			o := build(3, 0, pods(func(p *Pod) { p.Started, p.ReadySince = started, started.Add(time.Second) }, 2), func(o *Observation) {
				o.Want.MinReady, o.View.Uptime = 10*time.Second, map[int32]time.Duration{2: uptime}
			})
			if got := settled(o, voterSet(o)[2]); got.Reason != want {
				t.Errorf("%s after its start, on a node that is %s ahead: got %+v, want reason %q", uptime, ahead, got, want)
			}
		}
	}
}
