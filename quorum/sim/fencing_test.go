package sim

import (
	"testing"
	"time"
)

// fencingBugs remove the protection against cloned disks.
var fencingBugs = []planted{
	{
		name: "a voter that starts does not hold its elections", within: 20, finds: []string{"ClonesAreFenced"},
		edits: []edit{{"raft/node.go", "cfg.HoldElections &&", "!BUG && cfg.HoldElections &&"}},
		plant: cloner, arrange: clonePlan,
	},
	{
		name: "a leader serves the clone of a follower", within: 20, finds: []string{"ClonesAreFenced", "RollbackIsReported"},
		edits: []edit{{"internal/fencing/sessions.go", "		if older == nil {", "		if older == nil || BUG {"}},
		plant: cloner, arrange: clonePlan,
	},
	{
		name: "one duplicate error makes a member exit", within: 40, finds: []string{"OnlyClonesAreFenced"},
		edits: []edit{{"internal/fencing/clone.go", "c.isClone = c.isClone ||", "c.isClone = BUG || c.isClone ||"}},
		arrange: func(p *plan) { // a leader that restarts before its followers have noticed
			p.voters, p.wire, p.fencing, p.down, p.every[powerCut] = 3, false, true, 20*time.Millisecond, time.Second
		},
	},
}

// TestClonesExitWithoutDisturbingTheQuorum starts a copy of a running voter's disk on another machine. The copy is of the
// leader or of a follower, is recent or old, and may be unable to reach its original.
func TestClonesExitWithoutDisturbingTheQuorum(t *testing.T) {
	seeds := 8
	if *flagLong {
		seeds = 100
	}
	for seed := range uint64(seeds) {
		p := plan{seed: seed}
		clonePlan(&p)
		w := newWorld(p, cloner(), nil)
		w.boot()
		w.startChaos()
		w.until(p.chaos)
		w.holds(t)
		if clone := w.members[p.voters]; !clone.clone || w.counts.elections != 1 {
			t.Errorf("seed %d: clone started %t, %d elections; want a clone and only the first election", seed, clone.clone, w.counts.elections)
		}
	}
}

// clonePlan is a quorum without faults, and a spare machine for the clone.
func clonePlan(p *plan) {
	*p = quiet(p.seed, 3+2*int(p.seed%2))
	p.spares, p.fencing, p.chaos, p.operations, p.think = 1, true, 14*time.Second, 200, 50*time.Millisecond
}

func cloner() *plant { return &plant{script: startClone} }

func startClone(w *world) {
	d := newDice(w.plan.seed, "clone")
	clone := w.members[w.plan.voters]
	clone.barred = true
	w.in(4*time.Second, func() {
		original := oneOf(d, w.leader(), w.follower())
		copied := original.disk.mem.CrashClone(d.Rand, 0)
		if d.chance(0.5) {
			w.net.cut(clone.host, original.host, time.Hour)
			w.net.cut(original.host, clone.host, time.Hour)
		}
		w.in(d.between(0, 2*time.Second), func() {
			clone.id, clone.key, clone.says, clone.founder = original.id, original.key, original.says, true
			clone.disk.mem, clone.disk.FS, clone.clone, clone.barred = copied, copied, true, false
			clone.disk.rescan()
			clone.start()
			w.in(7*time.Second, func() {
				if clone.up {
					w.violate("ClonesAreFenced", "the clone of node %d still runs after 7s", clone.id)
				}
			})
		})
	})
}
