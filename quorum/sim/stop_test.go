package sim

import (
	"cmp"
	"testing"
	"time"
)

// TestStopOfAllMembers runs only the end of a run, which few runs with faults reach.
func TestStopOfAllMembers(t *testing.T) {
	first, seeds := firstSeed(), cmp.Or(*flagSeeds, 20)
	if *flagSeed != 0 {
		first, seeds = *flagSeed, 1
	}
	total := runAll(t, func(i int) (plan, bool) {
		p := draw(first + uint64(i))
		onlyStopOfAll(&p)
		return p, i < seeds
	})
	if n := total.counts.coverage[allStopped]; n < seeds/2 {
		t.Errorf("all members stopped in %d of %d runs", n, seeds)
	}
}

func onlyStopOfAll(p *plan) {
	p.every = [faultKinds]time.Duration{}
	p.chaos = time.Second
	p.observers = max(p.observers, 1)
	p.healsAll = true
	p.wire, p.misnamed, p.degrades = false, false, false
}

func frequentStops(p *plan) {
	p.voters, p.wire = 3, false
	p.every = [faultKinds]time.Duration{stop: time.Second, handoff: time.Second}
}

var stopBugs = []planted{
	{
		name: "a leader that could lead on hands off to a stopping voter", within: 100, finds: []string{"SuccessorKeepsRunning"},
		edits: []edit{
			{"raft/handoff.go", "case p.stopping && !n.leaving():", "case p.stopping && !n.leaving() && !BUG:"},
			{"raft/handoff.go", "return n.leaving() && (why", "return (n.leaving() || BUG) && (why"},
		},
		arrange: frequentStops,
	},
	{
		name: "a stopping voter is as good a successor as any", within: 100, finds: []string{"SuccessorKeepsRunning"},
		edits:   []edit{{"raft/handoff.go", "case a.stopping != b.stopping:", "case a.stopping != b.stopping && !BUG:"}},
		arrange: frequentStops,
	},
	{
		name: "a handoff goes on after its target has announced its stop", within: 200, finds: []string{"SuccessorKeepsRunning"},
		edits:   []edit{{"raft/handoff.go", "if p.stopping && !l.needs", "if !BUG && p.stopping && !l.needs"}},
		arrange: frequentStops,
	},
	{
		name: "the wait for Tables has no limit", within: 300, finds: []string{"StopsInTime"},
		edits:   []edit{{"replica/stop.go", "s.began.Add(tableDrainTime)):", "s.began.Add(tableDrainTime)) && !BUG:"}},
		arrange: onlyStopOfAll,
	},
	{
		name: "an explicit timeout leaves out the wait for Tables", within: 100, finds: []string{"StopsInTime"},
		edits:   []edit{{"replica/stop.go", "if e.TimeoutIncludesDrain {", "if e.TimeoutIncludesDrain && !BUG {"}},
		arrange: frequentStops,
	},
	{
		name: "a leader shuts its core down to hand off during its delay", within: 100, finds: []string{"RunsDuringDelay"},
		edits:   []edit{{"replica/stop.go", "if e.Delay == 0 && (", "if (BUG || e.Delay == 0) && ("}},
		arrange: frequentStops,
	},
	{
		name: "a former leader does not serve its last records to observers", within: 200, finds: []string{"ObserverHasAllAcked"},
		edits:   []edit{{"raft/drain.go", "if l == nil ||", "if BUG || l == nil ||"}},
		arrange: onlyStopOfAll,
	},
}
