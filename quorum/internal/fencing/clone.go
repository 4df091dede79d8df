package fencing

import (
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// A starting voter cannot tell from its disk whether it is a clone of a member that runs elsewhere,
// called the original. If both took part in elections, their votes would count as one voter's, and two
// majorities could have no process in common. So the voter first probes the address of every voter,
// including its own, and every bootstrap server. Meanwhile it fetches, but takes no part in elections.

// roundInterval is the pause between two rounds of probes.
const roundInterval = 200 * time.Millisecond

// ProbeResult is what one probe shows about whether this process is a clone of another one, the
// original. The result of a round of probes is the largest of their values.
type ProbeResult uint8

// The results of a probe.
const (
	NoResponse    ProbeResult = iota
	NoOriginal                // the peer knows no other process with this directory id
	Undecided                 // the peer cannot tell until it has contacted its leader
	OriginalKnown             // the peer has recently heard from another process with this directory id
	OriginalFound             // the peer is itself a process with this directory id
)

// ResultOf interprets the error code that AnswerProbe returned at a peer. sameKey says that the peer has this replica's key.
func ResultOf(code raft.ErrorCode, sameKey bool) ProbeResult {
	switch {
	case code == raft.DuplicateVoter && sameKey:
		return OriginalFound
	case code == raft.DuplicateVoter:
		return OriginalKnown
	case code == raft.BrokerNotAvailable:
		return Undecided
	case sameKey:
		return NoResponse // this process has reached itself
	}
	return NoOriginal
}

// cloneCheck is the state of a voter's search for its original.
type cloneCheck struct {
	targets []raft.Peer
	hold    raft.Hold // the restrictions that raft.Node should be under
	told    raft.Hold // the restrictions that Guard.Hold last returned
	isClone bool

	nextRound raft.Instant
	pending   int         // number of probes in the current round that have no result yet
	result    ProbeResult // the largest result in the current round so far
	contact   bool        // another member has been heard from, so the network is up

	// Peers have rejected this process as a duplicate from rejectedSince to rejectedLast. Both are 0 if no
	// peer rejects it.
	rejectedSince, rejectedLast raft.Instant
}

func newCloneCheck(st raft.Status, cfg raft.Config) cloneCheck {
	c := cloneCheck{hold: st.Hold, told: st.Hold}
	add := func(id raft.NodeID, host string, port uint16) {
		at := raft.Endpoint{Host: host, Port: port}
		if !slices.ContainsFunc(c.targets, func(p raft.Peer) bool { return p.Address == at }) {
			c.targets = append(c.targets, raft.Peer{Key: raft.ReplicaKey{ID: id}, Address: at})
		}
	}
	for _, v := range st.Voters {
		if e, ok := raft.Find(v.Endpoints, cfg.Listener); ok {
			add(v.Key.ID, e.Host, e.Port)
		}
	}
	for _, d := range cfg.Bootstrap {
		add(d.ID, d.Host, d.Port)
	}
	return c
}

// Hold returns the restrictions that the driver must pass to raft.Node, and whether they have changed
// since the last call.
func (g *Guard) Hold() (hold raft.Hold, changed bool) {
	c := &g.check
	changed, c.told = c.hold != c.told, c.hold
	return c.hold, changed
}

// IsClone reports whether the process must exit because another one runs with its directory id.
func (g *Guard) IsClone() bool { return g.check.isClone }

// Deadline returns when the next round of probes is due, or raft.Never.
func (g *Guard) Deadline() raft.Instant {
	if c := &g.check; c.hold.Elections && c.pending == 0 && !c.isClone && len(c.targets) > 0 {
		return c.nextRound
	}
	return raft.Never
}

// ProbeTimeout is how long the driver waits for a probe before it reports NoResponse.
func (g *Guard) ProbeTimeout() time.Duration { return g.fetchTimeout / 2 }

// StartRound returns the addresses to probe, or nil if no round is due.
func (g *Guard) StartRound(now raft.Instant) []raft.Peer {
	if now < g.Deadline() {
		return nil
	}
	c := &g.check
	c.pending = len(c.targets)
	c.result = NoResponse
	c.nextRound = raft.Never
	if c.contact {
		// The network is known to be up, so a round without any response means that there is no original.
		c.result = NoOriginal
	}
	return c.targets
}

// OnProbe records the result of one probe.
func (g *Guard) OnProbe(now raft.Instant, result ProbeResult) {
	c := &g.check
	if result == OriginalFound {
		// Stop all raft requests at once, but finish the round: its probes let the leader report the clone.
		c.hold = raft.Hold{Elections: true, Requests: true}
	}
	c.result = max(c.result, result)
	c.pending--
	if c.pending > 0 {
		return
	}
	c.nextRound = min(c.nextRound, now.Add(roundInterval))
	switch c.result {
	case OriginalFound:
		c.isClone = true
	case OriginalKnown: // peers may mean this disk's previous process, which they soon forget
		if leads, _ := g.member.Leads(); !leads {
			c.onDuplicateError(now, g.fetchTimeout)
		}
	case NoOriginal:
		c.release()
	case NoResponse, Undecided:
	}
}

// AnswerProbe responds to the probe of another process that is starting.
func (g *Guard) AnswerProbe(now raft.Instant, c Caller) Verdict {
	switch leads, epoch := g.member.Leads(); {
	case c.From == nil:
	case c.From.Key == g.self, c.From.Key == g.leader.serving && g.leaderIsActive(now, epoch):
		return Verdict{Code: raft.DuplicateVoter}
	case leads:
		return g.checkDuplicate(now, c)
	case g.leader.triedEpoch < epoch && g.member.Status().Role == raft.Follower:
		return Verdict{Code: raft.BrokerNotAvailable}
	}
	return Verdict{}
}

// onContact records that another member was heard from, so the network is up. The first contact makes
// the next round of probes due at once.
func (c *cloneCheck) onContact(now raft.Instant) {
	if !c.contact {
		c.contact, c.nextRound = true, now
	}
}

// onServed is called when the leader has served a Fetch. That ends the clone check, because the leader
// accepts this process as the member.
func (c *cloneCheck) onServed() {
	c.rejectedLast = 0
	c.release()
}

func (c *cloneCheck) release() { c.hold.Elections = c.hold.Requests }

// onDuplicateError records that a peer knows another process with this directory id. Peers forget a
// process soon after it has exited. So if they keep reporting one for two fetch timeouts, both
// processes are running and this one is the newer. It has to exit, because it could vote in an epoch
// in which the other has voted.
func (c *cloneCheck) onDuplicateError(now raft.Instant, fetchTimeout time.Duration) {
	if c.rejectedLast == 0 || now > c.rejectedLast.Add(fetchTimeout) {
		c.rejectedSince = now
	}
	c.rejectedLast = now
	c.isClone = c.isClone || now > c.rejectedSince.Add(2*fetchTimeout)
}
