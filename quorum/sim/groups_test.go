package sim

import (
	"bytes"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/group"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
)

// TestGroupsUnderFaults runs random plans with a consumer group. Under any faults, each generation has
// one owner of the partition, no consumer resumes before an acknowledged commit, and member ids are
// unique.
func TestGroupsUnderFaults(t *testing.T) {
	need.Long(t)
	seeds := 16
	if *flagLong {
		seeds = 40
	}
	if !*flagLong && *flagSeeds > 0 {
		seeds = *flagSeeds
	}
	first := firstSeed()
	if *flagSeed != 0 {
		first, seeds = *flagSeed, 1
	}
	commits, moves := 0, 0
	for i := range seeds {
		team := watchTeam(t, draw(first+uint64(i)))
		commits += team.commits
		moves += team.moves
	}
	t.Logf("%d seeds from %d: %d commits, and the partition was given out %d times", seeds, first, commits, moves)
	if commits < 10*seeds || moves < 2*seeds {
		t.Errorf("%d commits and %d moves in %d worlds: the groups did next to nothing", commits, moves, seeds)
	}
}

// watchTeam runs a plan with a consumer group, and reports a failure with its trace.
func watchTeam(t *testing.T, p plan) *team {
	t.Helper()
	team, v := playTeam(p, nil, nil)
	if v != nil {
		var trace bytes.Buffer
		_, _ = playTeam(p, nil, newTrace(&trace)) // run it again with a trace
		t.Fatalf("seed %d: %v\n%v\n%s%s", p.seed, v, team.w.plan, traceHead, trace.Bytes()[max(0, trace.Len()-6000):])
	}
	return team
}

func playTeam(p plan, bug *plant, trace *trace) (*team, *violation) {
	p.consumers = 2 + int(p.seed%4)
	p.chaos = 40 * time.Second // a session timeout is six seconds
	for kind := range p.every {
		p.every[kind] *= 3
	}
	w := newWorld(p, bug, trace)
	team := newTeam(w, p.consumers)
	w.boot()
	w.startChaos()
	w.until(p.chaos)
	team.close()
	w.heal()
	if w.failure == nil {
		w.history.check(w)
	}
	return team, w.failure
}

// TestPlantedGroupBugs checks that TestGroupsUnderFaults finds deliberate bugs.
func TestPlantedGroupBugs(t *testing.T) {
	needs(t, flagBugs, "make sim-bugs")
	for what, test := range map[string]struct {
		invariant string
		answer    func(group.Request) group.Response // replaces the coordinator's response; nil: the real response
	}{
		"a commit is acknowledged and not written": {"CommittedOffset", func(r group.Request) group.Response {
			if _, ok := r.(group.Commit); ok {
				return group.Committed{}
			}
			return nil
		}},
		"every commit is accepted": {"OldCommit", func(r group.Request) group.Response {
			if _, ok := r.(group.Commit); ok {
				return group.Committed{}
			}
			return nil
		}},
		"all members are named alike": {"OneName", func(r group.Request) group.Response {
			if join, ok := r.(group.Join); ok && join.Member == "" {
				return group.Joined{Error: group.MemberIDRequired, Member: "somebody"}
			}
			return nil
		}},
		"every member is told to read": {"OneOwner", func(r group.Request) group.Response {
			if _, ok := r.(group.Sync); ok {
				return group.Synced{Assignment: []byte("everything")}
			}
			return nil
		}},
	} {
		t.Run(what, func(t *testing.T) {
			bug := &plant{clientAnswer: func(m *member, e replica.Event) any {
				asked, ok := e.(replica.Group)
				if leads, _ := m.replica.Leads(); !ok || !leads {
					return nil
				}
				if made := test.answer(asked.Request); made != nil {
					return made
				}
				return nil
			}}
			for seed := range uint64(40) {
				if _, v := playTeam(draw(seed), bug, nil); v != nil && v.invariant == test.invariant {
					return
				}
			}
			t.Errorf("40 seeds have not found that %s", what)
		})
	}
}
