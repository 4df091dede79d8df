//go:build interop

package interop

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

var (
	auditSeeds   = flag.Uint64("seeds", 20, "the number of seeds of TestVersionsPassTheAudit")
	auditFrom    = flag.Uint64("from", 1, "its first seed")
	auditsAtOnce = flag.Int("at-once", 2, "how many of its seeds run at the same time")
	auditCommit  = flag.String("commit", "", "audit the quorum of this commit, and not that of the working tree")
)

// TestAudit is the short audit, with the current version of each library. Its outages are fixed.
// If a stopped member is listed at another's address, kafkajs loses writes in the first, and
// kafka-python 2 hangs after the second.
func TestAudit(t *testing.T) {
	libraries, binary := currentLibraries(t), auditedBinary(t)
	inTurn(t, asking)
	var table auditTable
	auditPlan{outages: []outage{
		{of: aFollower, clientsStart: true, handoffMeanwhile: true},
		{of: aFollower, handoffAfterwards: true},
		{of: anObserver, crash: true},
		{of: theLeader, crash: true, brief: true},
	}}.run(t, binary, libraries, &table)
	t.Logf("interop: audit\n%s", &table)
}

// TestVersionsPassTheAudit is the long audit. Consecutive seeds take turns with the versions of each
// library. A seed fixes the deployment and the outages, but not the clients' timing.
func TestVersionsPassTheAudit(t *testing.T) {
	all, binary := needVersions(t), auditedBinary(t)
	var table auditTable
	t.Cleanup(func() { t.Logf("interop: audit\n%s", &table) })

	turns := make(chan struct{}, *auditsAtOnce)
	for seed := *auditFrom; seed < *auditFrom+*auditSeeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			inTurn(t, turns)
			var libraries []library
			for _, choices := range all {
				libraries = append(libraries, choices[seed%uint64(len(choices))])
			}
			libraries = append(libraries, kafkajsWithSettings)
			drawPlan(rand.New(rand.NewPCG(seed, 0))).run(t, binary, libraries, &table)
		})
	}
}

func TestAuditNoticesEachKindOfFault(t *testing.T) {
	a, b, c, d := entry{key: "a", offset: 2}, entry{key: "b", offset: 5}, entry{key: "c", offset: 6}, entry{key: "d", offset: 7}
	for want, s := range map[string]stream{
		"lost 1 of 2":      {role: writing, entries: []entry{a, {key: "x"}}},
		"skipped offset 2": {role: reading, entries: []entry{b, c}},
		"skipped offset 5": {role: grouped, entries: []entry{a, a, c}},
		"skipped offset 6": {role: grouped, start: 6, entries: []entry{d}},
		"had committed 3":  {role: grouped, start: 3, entries: []entry{a, b}},
		"offset 2 twice":   {role: reading, entries: []entry{a, b, a}},
		"x at offset 5":    {role: reading, entries: []entry{a, {key: "x", offset: 5}}},
		"has ended":        {role: reading, entries: []entry{a}, failures: []string{"an exception"}},
	} {
		if got := s.fault([]entry{a, b, c, d}); !strings.Contains(got, want) {
			t.Errorf("got the fault %q, want %q", got, want)
		}
	}
}

func auditedBinary(t *testing.T) program {
	t.Helper()
	if *auditCommit == "" {
		return quorum()
	}
	return released(t, *auditCommit)
}

type auditPlan struct {
	deployment
	acquainted bool // see CLIENT_ACQUAINTED
	timed      bool // check guaranteedDelay, which needs a machine without other load
	outages    []outage
}

// outage takes one member down, and brings it back.
type outage struct {
	of           memberRole
	which        int // of the two followers or observers
	crash        bool
	applications activity // what they do when the member goes down

	clientsStart     bool // while the member is down
	handoffMeanwhile bool
	brief            bool // the member returns without waiting for the clients to recover

	replaced          bool // an observer is removed, and a new one is added
	handoffAfterwards bool // to the first voter that has returned in this audit
}

type memberRole string

const (
	theLeader  memberRole = "leader"
	aFollower  memberRole = "follower"
	anObserver memberRole = "observer"
)

type activity string

const (
	busy   activity = ""
	idle   activity = "idle"   // the producers write nothing
	paused activity = "paused" // the consumers do not poll
	slow   activity = "slow"   // the members of groups take time for each record
)

// drawPlan draws an outage for each role, in a random order.
func drawPlan(r *rand.Rand) auditPlan {
	oneIn := func(n int) bool { return r.IntN(n) == 0 }
	p := auditPlan{deployment: deployment{names: oneIn(2), oneAddress: oneIn(2), tls: oneIn(2)}, acquainted: oneIn(2), timed: true}

	roles := []memberRole{theLeader, aFollower, anObserver}
	for _, i := range r.Perm(len(roles)) {
		o := outage{of: roles[i], which: r.IntN(2), crash: oneIn(2), handoffMeanwhile: oneIn(3), brief: oneIn(3)}
		if oneIn(3) {
			o.applications = []activity{idle, paused}[r.IntN(2)]
		}
		o.replaced = o.of == anObserver && oneIn(2)
		o.handoffAfterwards = o.of != anObserver && !oneIn(3)
		p.outages = append(p.outages, o)
	}
	p.outages[r.IntN(len(p.outages))].clientsStart = true
	return p
}

// groupsPerLibrary is more than one, so that the commits of other groups lie between the records
// that a member has fetched, even in an audit of one library.
const groupsPerLibrary = 2

func (p auditPlan) run(t *testing.T, binary program, libraries []library, table *auditTable) {
	t.Helper()
	t.Logf("%s %+v with %v", clock(), p.deployment, libraries)
	a := startAudit(startAuditedQuorum(t, binary, p.deployment), libraries, fmt.Sprint("CLIENT_ACQUAINTED=", p.acquainted))
	a.addObserver()
	a.addObserver()

	var groups []*stream
	for _, app := range a.applications {
		hangs := p.tls && app.name == "kafka-python 2" // see "kafka-python" in docs/clients.md
		if app.run == nil || hangs {                   // quorum/client has no groups
			continue
		}
		for range groupsPerLibrary {
			groups = append(groups, a.newGroup(app, fmt.Sprint("g", len(groups))))
		}
	}
	a.startCopies(observerRack)
	a.settleWithin(2*auditPatience, "the start") // all runtimes load at once
	a.startAdminClients(survivesRestarts)

	var orderly []interval
	for _, o := range p.outages {
		if during := a.inflict(o, groups); !o.crash && o.applications == busy {
			orderly = append(orderly, during)
		}
	}

	a.closeTwice(groups)
	a.settle("closing two members of each group")
	reported := a.compareWithLog()
	if p.timed {
		a.checkDelays(reported, p)
	}
	table.add(reported, orderly, disturbances{pauses: a.pauses})
}

// startCopies starts producers and consumers of every library.
func (a *audit) startCopies(rack string) {
	for _, app := range a.applications {
		for range max(app.copies, 1) {
			a.newStream(app, writing, "")
			a.newStream(app, reading, rack)
		}
	}
}

// inflict returns when the member is back, and all clients have caught up.
func (a *audit) inflict(o outage, groups []*stream) interval {
	a.t.Helper()
	busyUntil := time.Now()
	if o.applications != busy {
		a.check(os.WriteFile(a.fileFor(o.applications), nil, 0o600))
		time.Sleep(12 * time.Second) // members no longer count a paused reader
	}
	m := map[memberRole]*auditedMember{
		theLeader: a.leader(), aFollower: a.followers()[o.which], anObserver: running(a.observers)[o.which],
	}[o.of]
	signal := syscall.SIGTERM
	if o.crash {
		signal = syscall.SIGKILL
	}

	sleepUntilNextWrites() // so that some are in flight
	a.t.Logf("%s member %d: %+v", clock(), m.id, o)
	began := time.Now()
	a.stop(m, signal)
	if o.applications != busy {
		a.check(os.Remove(a.fileFor(o.applications)))
	}
	if o.applications == paused {
		a.pauses = append(a.pauses, interval{from: busyUntil, to: time.Now()})
	}
	if o.clientsStart {
		a.startCopies("")
		for _, g := range groups {
			a.startClient(g, "")
		}
	}
	if !o.brief {
		a.settle("the member's exit")
		a.compareWithLog()
		a.checkMetadata()
	}
	if o.handoffMeanwhile {
		a.handOff(a.followers()[0])
	}
	if o.handoffMeanwhile && !o.brief {
		a.settle("a handoff without the member")
	}

	if o.replaced {
		a.addObserver()
	} else {
		a.start(m)
	}
	if a.firstReturned == nil && !m.observer {
		a.firstReturned = m
	}
	if o.handoffAfterwards {
		a.handOff(a.firstReturned)
	}
	a.awaitAdminClients("the member's return")
	a.settle("the member's return")
	return interval{from: began, to: time.Now()}
}
