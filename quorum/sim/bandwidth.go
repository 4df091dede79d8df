package sim

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/replica"
)

// The simulation's records are about a hundred times smaller than large real ones, and so are these sizes and rates.
const (
	headerBytes       = 40  // of every message
	segmentBytes      = 400 // what a connection sends in one turn
	minBytesPerSecond = 160 // transport.MinBytesPerSecond
)

// uplink is a host's sending interface. Its connections take turns, so a small message does not wait for all of a large one.
type uplink struct {
	bytesPerSecond int     // 0: no limit
	flows          []*flow // those with unsent messages; the first has the turn
}

// flow is one direction of a connection.
type flow struct {
	conn      *conn
	direction int
	unsent    []*message
}

// message is a request, a response or a reset.
type message struct {
	bytes   int             // not yet sent
	deliver func()          // called when all of it has arrived
	part    func(bytes int) // if not nil, called when an earlier segment has arrived
}

// sizeOf returns the size of a request or response on the wire. Only the records that members send to each other count.
func sizeOf(payload any) int {
	switch r := payload.(type) {
	case replica.FetchResult:
		return headerBytes + len(r.Records)
	case replica.SnapshotResult:
		return headerBytes + len(r.Data)
	}
	return headerBytes
}

// drawLinks gives each member a sending rate, and each pair of hosts a distance, within the limits of the plan.
func (n *network) drawLinks() {
	p, d := &n.w.plan, newDice(n.w.plan.seed, "links")
	for host := range p.voters + p.observers + p.spares {
		n.uplinks[host].bytesPerSecond = p.bytesPerSecond * oneOf(d, 1, 1, 4)
	}
	for a := range n.links {
		for b := range a {
			distance := oneOf(d, 0, p.distance/10, p.distance)
			n.links[a][b].distance, n.links[b][a].distance = distance, distance
		}
	}
}

// transmit sends a message once the sender's uplink has room for it.
func (n *network) transmit(c *conn, direction int, m *message) {
	from, _ := c.ends(direction)
	u := &n.uplinks[from]
	if u.bytesPerSecond == 0 {
		n.depart(c, direction, m.deliver)
		return
	}
	for _, f := range u.flows {
		if f.conn == c && f.direction == direction {
			f.unsent = append(f.unsent, m)
			return
		}
	}
	u.flows = append(u.flows, &flow{conn: c, direction: direction, unsent: []*message{m}})
	if len(u.flows) == 1 {
		n.takeTurn(u)
	}
}

// takeTurn sends one segment of the first flow, and then goes on with the next flow.
func (n *network) takeTurn(u *uplink) {
	f := u.flows[0]
	m := f.unsent[0]
	bytes := min(m.bytes, segmentBytes)
	n.w.in(time.Duration(bytes)*time.Second/time.Duration(u.bytesPerSecond), func() {
		if u.bytesPerSecond == 0 {
			return // liftRates has sent everything
		}
		m.bytes -= bytes
		if m.bytes == 0 {
			f.unsent = f.unsent[1:]
			n.depart(f.conn, f.direction, m.deliver)
		} else {
			n.departPart(f, m, bytes)
		}
		u.flows = u.flows[1:]
		unwanted := f.conn.closed && f.direction == toDialer
		if len(f.unsent) > 0 && !unwanted {
			u.flows = append(u.flows, f)
		}
		if len(u.flows) > 0 {
			n.takeTurn(u)
		}
	})
}

// departPart shows the receiver that a message is on its way, unless the link is cut.
func (n *network) departPart(f *flow, m *message, bytes int) {
	from, to := f.conn.ends(f.direction)
	if m.part != nil && !n.isCut(from, to) && !f.conn.lost[f.direction] {
		n.w.in(n.w.plan.delayMin+n.links[from][to].distance, func() { m.part(bytes) })
	}
}

// liftRates removes all limits, and sends what was waiting.
func (n *network) liftRates() {
	for host, u := range n.uplinks {
		n.uplinks[host] = uplink{}
		for _, f := range u.flows {
			for _, m := range f.unsent {
				n.depart(f.conn, f.direction, m.deliver)
			}
		}
	}
}

// inTransit reports whether a message of the host has not arrived yet.
func (n *network) inTransit(host int) bool {
	return n.sent[host] > n.w.now || len(n.uplinks[host].flows) > 0
}

// received extends the deadline of a request for a part of its response, as package transport does.
func (k *caller) received(x *exchange, bytes int) {
	now := k.n.w.now
	if !x.open || k.dead {
		return
	}
	x.deadline = min(x.deadline+time.Duration(bytes)*time.Second/minBytesPerSecond, now+k.timeout)
	if x.check != nil {
		x.check.progressed()
	}
	if x.progress != nil && now-x.reported >= k.timeout/4 {
		x.reported = now
		x.progress()
	}
}
