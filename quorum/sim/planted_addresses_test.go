package sim

import (
	"testing"
	"time"
)

// addressBugs remove the protections against wrong addresses.
var addressBugs = []planted{
	{
		name: "a new leader writes down an address that nobody has tried", within: 40, finds: []string{"VotersCanBeReached"},
		edits:   []edit{{"raft/voters.go", "	own := n.entryInPlaceOf(old)\n", "	own := n.entryInPlaceOf(old)\n	if BUG {\n		own = n.ownEntry()\n	}\n"}},
		arrange: misnamed,
	},
	{
		name: "any process at an address is taken for the voter", within: 40, finds: []string{"VotersCanBeReached"}, ignored: []string{"PreVotesFirst"},
		plant:   func() *plant { return &plant{trusting: true} },
		edits:   []edit{{"raft/membership.go", "	case who != nil && who.Key != key:", "	case !BUG && who != nil && who.Key != key:"}},
		arrange: misnamed,
	},
	{
		name: "members are asked only where they are said to be", within: 400, finds: []string{"CommitsAfterHealing", "ValuesNotStuck", "ReconfigurationNotStuck"},
		edits:   []edit{{"raft/discovery.go", "	return Endpoint{Name: advertised.Name,", "	if BUG {\n		return advertised\n	}\n	return Endpoint{Name: advertised.Name,"}},
		arrange: misnamed,
	},
	{
		name: "any server's refusal makes a member exit", within: 100, finds: []string{"NoIllegalState"},
		edits:   []edit{{"raft/conn.go", "	if c.id != n.state.Leader {\n", "	if BUG {\n		n.fatal(reason, \"node %d\", c.id)\n	}\n	if c.id != n.state.Leader {\n"}},
		arrange: misnamed,
	},
	{
		name: "a wrong port is taken for a voter without pre-vote", within: 100, finds: []string{"PreVotesFirst"},
		plant:   func() *plant { return &plant{trusting: true} },
		arrange: misnamed,
	},
	{
		name: "a second leader of an epoch is fatal", within: 40, finds: []string{"NoIllegalState"},
		edits:   []edit{{"raft/roles.go", "	case n.state.Leader != leader:\n", "	case n.state.Leader != leader:\n		if BUG {\n			n.fatal(InconsistentState, \"two leaders\")\n		}\n"}},
		arrange: func(p *plan) { p.voters, p.every[falseClaim] = 3, 500*time.Millisecond },
	},
	{
		name: "who leads answers first and looks at its time then", within: 200, finds: []string{"CheckQuorum"},
		edits:   []edit{{"raft/node.go", "n.now > n.leader.checkQuorum {", "n.now > n.leader.checkQuorum && !BUG {"}},
		arrange: func(p *plan) { p.voters, p.every[pause], p.every[slowDisks] = 3, time.Second, 0 },
	},
	{
		name: "one voter of many keeps a leader leading", within: 200, finds: []string{"CheckQuorum"},
		edits:   []edit{{"raft/replicate.go", "	p.heard = n.now\n", "	p.heard = n.now\n	if BUG {\n		l.resetCheckQuorum(n)\n	}\n"}},
		arrange: func(p *plan) { p.voters, p.every[split], p.every[slowDisks] = 5, time.Second, 0 },
	},
	{
		name: "a Fetch counts for two windows", within: 400, finds: []string{"CheckQuorum"},
		edits: []edit{{
			"raft/replicate.go", "		l.checkQuorum = max(l.checkQuorum, since.Add(l.window(n)))\n",
			"		if BUG && since.Add(l.window(n)) > l.checkQuorum {\n			l.resetCheckQuorum(n)\n		}\n		l.checkQuorum = max(l.checkQuorum, since.Add(l.window(n)))\n",
		}},
		arrange: func(p *plan) { p.voters, p.every[split], p.every[slowDisks] = 5, time.Second, 0 },
	},
	{
		name: "a client finds a leader whose time is over", within: 400, finds: []string{"CheckQuorum"},
		edits: []edit{{"replica/replica.go", "r.leads && now > r.node.Deadline() {", "r.leads && now > r.node.Deadline() && !BUG {"}},
		arrange: func(p *plan) {
			p.voters, p.every[pause], p.every[slowDisks], p.think = 3, 500*time.Millisecond, 0, 10*time.Millisecond
		},
	},
	{
		name: "disk rollbacks are not detected", within: 40, finds: []string{"RollbackIsReported"},
		edits:   []edit{{"raft/rollback.go", "	if offset >= p.maxAcked {", "	if offset >= p.maxAcked || BUG {"}},
		arrange: func(p *plan) { p.voters, p.every[rollBack] = 3, 500*time.Millisecond },
	},
	{
		name: "who lacks what is committed votes and campaigns", within: 100, finds: []string{"LeaderHasAllAckedValues", "NoLogDivergence", "NoTruncationBelowHW"},
		edits: []edit{
			{"raft/election.go", "r.Last.Compare(n.missingCommitted) >= 0", "(BUG || r.Last.Compare(n.missingCommitted) >= 0)"},
			{"raft/node.go", "n.reaches(n.missingCommitted)", "(BUG || n.reaches(n.missingCommitted))"},
		},
		plant:   func() *plant { return &plant{script: rollbackThenLeaderDies} },
		arrange: rollbackPlan,
	},
	{
		name: "a restart forgets what the log lacks", within: 100, finds: []string{"LeaderHasAllAckedValues", "NoLogDivergence", "NoTruncationBelowHW"},
		edits:   []edit{{"replica/replica.go", "	if rd.Lacks != nil {", "	if rd.Lacks != nil && !BUG {"}},
		plant:   func() *plant { return &plant{script: rollbackThenLeaderDies} },
		arrange: rollbackPlan,
	},
	{
		name: "a late Fetch is taken for a disk that has gone back", within: 40, finds: []string{"RollbackIsReported"},
		edits: []edit{{"raft/rollback.go", "d.conn == conn &&", "(d.conn == conn || BUG) &&"}},
	},
}

// misnamed returns a plan in which addresses keep resolving wrongly.
func misnamed(p *plan) {
	p.misnamed, p.apart, p.wire, p.kraftVersion, p.voters = true, true, false, 1, 3
	p.every[upgrade] = 0
	p.every[misroute], p.every[readdress] = 700*time.Millisecond, 700*time.Millisecond
}

// rollbackPlan and rollbackThenLeaderDies roll a disk back while another voter is partitioned. Then
// the leader, which alone has all records, dies. With every second seed, the rolled-back member also
// loses power.
func rollbackPlan(p *plan) {
	p.voters, p.spares, p.observers, p.kraftVersion, p.wire, p.misnamed = 3, 0, 0, 1, false, false
	p.every = [faultKinds]time.Duration{}
	p.delayMean, p.loss, p.driftPPM, p.fetchMaxBytes = 10*time.Millisecond, 0, 0, 300
	p.flushMean, p.flushLate, p.think, p.operations, p.window = time.Millisecond, 0, 10*time.Millisecond, 400, 5
}

func rollbackThenLeaderDies(w *world) {
	var again func()
	again = func() {
		l := w.leader()
		if !w.chaotic || l == nil || w.rollback != nil {
			w.in(time.Second, again)
			return
		}
		back, away := w.members[(l.host+1)%3], w.members[(l.host+2)%3]
		w.net.cut(l.host, away.host, 1200*time.Millisecond)
		w.net.cut(away.host, l.host, 1200*time.Millisecond)
		w.backUp(back, 700*time.Millisecond)
		var look func()
		look = func() {
			if b := w.rollback; w.chaotic && b != nil && b.heard > 0 && l.up {
				l.die(true)
				w.in(5*time.Second, l.start)
				if b.told && w.plan.seed%2 == 1 {
					b.m.die(true)
					b.m.start()
				}
				return
			}
			w.in(time.Millisecond, look)
		}
		w.in(700*time.Millisecond, look)
		w.in(8*time.Second, again)
	}
	w.in(time.Second, again)
}

// Without a planted bug, that scenario loses no record.
func TestDiskRollbackFollowedByLeaderCrash(t *testing.T) {
	story := planted{within: 4, plant: func() *plant { return &plant{script: rollbackThenLeaderDies} }, arrange: rollbackPlan}
	if f := story.find(); f.Seeds > 0 {
		t.Errorf("%+v", f)
	}
}
