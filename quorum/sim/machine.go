package sim

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
)

// machineHandshakes is transport's constant of that name.
const machineHandshakes = 5

// machineCheck imitates transport/machine.go for one Fetch of a voter. A paused process completes handshakes. A machine without power, or
// behind a cut link, does not.
type machineCheck struct {
	m                  *member
	x                  *exchange
	peer               raft.NodeID
	patience, interval time.Duration
	overdue            time.Duration // when the handshakes begin, unless the response makes progress
	roundTrip          time.Duration
}

// newMachineCheck returns nil if the member does not check the machine that a request goes to.
func (m *member) newMachineCheck(s raft.Send, x *exchange) *machineCheck {
	p := &m.w.plan
	wait := p.fetchTimeout / 4
	switch r := s.Request.(type) {
	case raft.FetchRequest:
		wait = max(wait, r.MaxWait)
	case raft.FetchSnapshotRequest:
	default:
		return nil
	}
	if !p.checksMachines || s.To.ID < 0 || !m.replica.Status().IsVoter {
		return nil
	}
	interval := max(p.fetchTimeout/20, 100*time.Millisecond)
	return &machineCheck{m: m, x: x, peer: s.To.ID, patience: wait + interval/2, interval: interval}
}

// start is called when the request is sent.
func (c *machineCheck) start() {
	w, to := c.m.w, c.x.conn.listener.host
	c.roundTrip = 2 * (w.plan.delayMin + w.plan.delayMean + w.net.links[c.m.host][to].distance)
	c.progressed()
	c.awaitOverdue()
}

func (c *machineCheck) progressed() { c.overdue = c.m.w.now + c.patience + c.roundTrip }

// after runs f in the member's process, if the request is still open by then.
func (c *machineCheck) after(d time.Duration, f func()) {
	waits := func() bool { return c.x.open && !c.x.conn.caller.dead }
	c.m.w.in(d, func() {
		if !waits() {
			return
		}
		c.m.whenAwake(func() {
			if waits() {
				f()
			}
		})
	})
}

func (c *machineCheck) awaitOverdue() {
	c.after(c.overdue-c.m.w.now, func() { c.step(0, new(bool)) })
}

// step starts the next handshake, or reports the machine as dead once all have had their time.
func (c *machineCheck) step(started int, responded *bool) {
	switch {
	case c.m.w.now < c.overdue:
		c.awaitOverdue()
	case *responded:
		c.progressed()
		c.awaitOverdue()
	case started == machineHandshakes:
		c.m.step(replica.Core{Event: raft.ConnectionLost{Peer: c.peer, Refused: true}}, "the machine of %d is silent", c.peer)
	default:
		c.m.w.net.handshake(c.m.host, c.x.conn.listener, func() { *responded = true })
		wait := c.interval
		if started == machineHandshakes-1 {
			wait = wait/2 + 2*c.roundTrip
		}
		c.after(wait, func() { c.step(started+1, responded) })
	}
}

// handshake calls done when the kernel of a member has responded to a SYN, whether or not the member runs.
func (n *network) handshake(from int, to *member, done func()) {
	if n.isCut(from, to.host) {
		return
	}
	n.w.in(n.delay(from, to.host), func() {
		if to.powered && !n.isCut(to.host, from) {
			n.w.in(n.delay(to.host, from), done)
		}
	})
}
