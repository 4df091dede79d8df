package sim

import (
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// network carries requests and responses over simulated TCP connections between hosts. Hosts are
// numbered: members come first, then clients.
//
// As in TCP, a connection never loses, duplicates or reorders messages. A lost packet delays its
// message and all later ones. Messages on different connections may be reordered. A cut link either
// delays messages until it heals or drops them permanently, and neither side is notified. bandwidth.go
// limits what a host sends.
type network struct {
	w       *world
	dice    dice
	links   [][]link        // indexed by sender, then receiver
	sent    []time.Duration // by sending host: the arrival time of the last message that it has sent
	uplinks []uplink        // by sending host
	conns   []*conn
	last    raft.ConnID
}

// link is one direction between two hosts.
type link struct {
	cutUntil  time.Duration
	slowUntil time.Duration
	slowBy    time.Duration // mean extra delay
	distance  time.Duration // fixed extra delay
}

func newNetwork(w *world, hosts int) *network {
	n := &network{w: w, dice: newDice(w.plan.seed, "network")}
	for range hosts {
		n.links = append(n.links, make([]link, hosts))
	}
	n.sent = make([]time.Duration, hosts)
	n.uplinks = make([]uplink, hosts)
	n.drawLinks()
	return n
}

func (n *network) cut(from, to int, d time.Duration) {
	l := &n.links[from][to]
	l.cutUntil = max(l.cutUntil, n.w.now+d)
}

func (n *network) isCut(from, to int) bool { return n.links[from][to].cutUntil > n.w.now }

// heal repairs every link between the chosen hosts.
func (n *network) heal(chosen func(host int) bool) {
	for from := range n.links {
		for to := range n.links[from] {
			if chosen(from) && chosen(to) {
				n.links[from][to] = link{}
			}
		}
	}
}

// delay draws the transit time of one message, ignoring cuts.
func (n *network) delay(from, to int) time.Duration {
	p, l := &n.w.plan, &n.links[from][to]
	d := p.delayMin + l.distance + n.dice.about(p.delayMean)
	if l.slowUntil > n.w.now {
		d += n.dice.about(l.slowBy)
	}
	for again := 200 * time.Millisecond; again < 2*time.Second && n.dice.chance(n.w.loss); again *= 2 {
		d += again
	}
	return d
}

// conn is one TCP connection.
type conn struct {
	id       raft.ConnID
	dialer   int // the host that opened the connection
	dialed   time.Duration
	caller   *caller
	listener *member
	kind     listenerKind
	life     int // which of the listener's processes accepted it (member.life)
	closed   bool
	arrives  [2]time.Duration // when the last message of each direction arrives
	lost     [2]bool          // a message in this direction was dropped, so no later one arrives either
	lossy    bool             // requests that are still in flight when the connection closes are dropped
	queue    []*exchange      // requests that have arrived and await their response, oldest first
	asked    int              // the number of requests whose response the dialer has not received
}

// The directions of a conn.
const (
	toListener = 0
	toDialer   = 1
)

// ends returns the sending and the receiving host of a direction.
func (c *conn) ends(direction int) (from, to int) {
	if direction == toDialer {
		return c.listener.host, c.dialer
	}
	return c.dialer, c.listener.host
}

// depart calls deliver when a message whose last byte leaves now arrives, unless it is dropped.
func (n *network) depart(c *conn, direction int, deliver func()) {
	from, to := c.ends(direction)
	at := n.w.now + n.delay(from, to)
	if l := n.links[from][to]; l.cutUntil > n.w.now {
		if n.dice.chance(0.3) {
			c.lost[direction] = true
		}
		at = l.cutUntil + n.dice.about(300*time.Millisecond)
	}
	if c.lost[direction] {
		return
	}
	at = max(at, c.arrives[direction])
	c.arrives[direction], n.sent[from] = at, max(n.sent[from], at)
	n.w.at(at, deliver)
}

// dial tries to connect, and calls done with the connection or the failure. If the machine is off or
// unreachable, done is never called.
func (n *network) dial(k *caller, done func(*conn, raft.Failure)) {
	from := k.from
	at := k.site()
	dialed := n.w.now
	to := at.m
	switch {
	case at.kind == unknown:
		n.w.in(n.w.plan.delayMin, func() { done(nil, raft.Disconnected) })
		return
	case at.kind == silent || n.isCut(from, to.host):
		return
	}
	n.w.in(n.delay(from, to.host), func() {
		if !to.powered || n.isCut(to.host, from) {
			return
		}
		back := n.delay(to.host, from)
		if !to.up || at.kind == shut {
			n.w.in(back, func() { done(nil, raft.Refused) })
			return
		}
		n.last++
		c := &conn{id: n.last, dialer: from, dialed: dialed, caller: k, listener: to, kind: at.kind, life: to.life, lossy: n.dice.chance(0.5)}
		n.conns = append(n.conns, c)
		n.w.in(back, func() { done(c, raft.NoFailure) })
	})
}

// gone closes the connections of a process that has exited. Peers that had dialed it get a reset,
// unless its machine has lost power.
func (n *network) gone(m *member) {
	kept := n.conns[:0]
	for _, c := range n.conns {
		switch {
		case c.closed:
		case c.dialer == m.host:
			c.closed = true
		case c.listener == m && m.powered:
			n.reset(c)
		case c.listener == m:
		default:
			kept = append(kept, c)
		}
	}
	clear(n.conns[len(kept):])
	n.conns = kept
}

// reset closes a connection. The dialer is notified unless the link is cut.
func (n *network) reset(c *conn) {
	if !n.isCut(c.listener.host, c.dialer) {
		n.transmit(c, toDialer, &message{bytes: headerBytes, deliver: func() { n.ended(c) }})
	}
}

func (n *network) ended(c *conn) {
	if c.closed {
		return
	}
	c.closed = true
	c.caller.ended(c)
}

// exchange is one request and its response.
type exchange struct {
	conn     *conn
	payload  any
	tag      *wire.FetchTag // the extra field of a Fetch request; set only if plan.fencing is true
	stopping bool           // the sender has announced its stop, which a real Fetch does in its tag
	spoken   *spoken        // set if the request went through the wire encoding, as its response must
	served   time.Duration  // when the listener received it
	open     bool           // the dialer waits for the outcome
	done     bool           // the listener has responded
	waited   bool           // the response was not immediate
	answer   any
	outcome  func(answer any, f raft.Failure)

	deadline time.Duration
	progress func()        // if not nil, called now and then while the response arrives
	reported time.Duration // when progress was last called, or else when the request was made
	check    *machineCheck // nil if the listener's machine is not checked
}

// caller is a host's client for one address, with at most one connection. It dials on first use. If
// the field lost is set, it also redials once when the other side closes the connection.
type caller struct {
	n       *network
	from    int
	to      *member          // the member to dial; if nil, the caller uses address
	address raft.Destination // resolved again on each dial
	conn    *conn
	dialing bool
	open    []*exchange
	timeout time.Duration
	// lost, if not nil, is called after the other side has closed the connection and the caller has
	// redialed. refused is true if that dial was refused, which means that the process is gone.
	lost func(refused bool)
	// single allows only one request in flight (rule 6 in raft/doc.go). If an earlier request is still
	// open, the caller closes the connection and fails that request before it sends the next.
	single bool
	dead   bool // the process that owns the caller has exited
}

// site returns the other end of the connection, or where a new connection would lead.
func (k *caller) site() site {
	switch {
	case k.to != nil:
		return site{m: k.to}
	case k.conn != nil:
		return site{m: k.conn.listener, kind: k.conn.kind}
	}
	return k.n.w.names.find(k.from, k.address.Host)
}

// call sends a request. It calls outcome exactly once, with the response or the failure, unless the
// caller's process exits first.
func (k *caller) call(payload any, outcome func(answer any, f raft.Failure)) {
	k.exchange(&exchange{payload: payload, outcome: outcome})
}

func (k *caller) exchange(x *exchange) {
	if k.single && len(k.open) > 0 {
		k.close()
		k.fail(raft.Disconnected)
	}
	if k.address.ID < 0 && k.n.w.plan.release >= ours {
		// A negative id is a bootstrap server. Reconnect for each request: its name may resolve to many
		// members, and the next one may know the leader.
		k.close()
	}
	x.open = true
	k.open = append(k.open, x)
	x.deadline, x.reported = k.n.w.now+k.timeout, k.n.w.now
	k.watch(x)
	if k.conn != nil {
		k.transmit(x)
		return
	}
	k.dial(nil)
}

// watch closes the connection if a request is still open at its deadline.
func (k *caller) watch(x *exchange) {
	k.n.w.at(x.deadline, func() {
		switch {
		case !x.open || k.dead:
		case k.n.w.now < x.deadline:
			k.watch(x)
		default:
			k.close()
			k.fail(raft.Disconnected)
		}
	})
}

func (k *caller) dial(done func(refused bool)) {
	if k.dialing {
		return
	}
	k.dialing = true
	attempt := true
	finish := func(c *conn, why raft.Failure) {
		if !attempt || k.dead {
			if c != nil {
				c.closed = true
			}
			return
		}
		attempt, k.dialing = false, false
		if done != nil {
			// Call done last, so that any request that it sends uses the new connection, or dials again if this dial
			// failed.
			defer done(why == raft.Refused)
		}
		if c == nil {
			k.fail(why)
			return
		}
		if k.misdirected(c) {
			c.closed = true
			k.fail(raft.Misdirected)
			return
		}
		k.conn = c
		if c.closed { // the other side is gone already
			k.ended(c)
			return
		}
		for _, x := range slices.Clone(k.open) {
			k.transmit(x)
		}
	}
	k.n.dial(k, finish)
	k.n.w.in(k.timeout, func() { finish(nil, raft.Disconnected) })
}

// misdirected reports whether a connection has reached the wrong member or the wrong listener. Package
// transport detects that in the handshake and closes the connection.
func (k *caller) misdirected(c *conn) bool {
	if b := k.n.w.plant; k.to != nil || k.n.w.plan.release < ours || b != nil && b.trusting {
		return false
	}
	if c.kind == clients {
		return true
	}
	who := c.listener.introduced(k.n.w.members[k.from])
	return c.kind == controller && k.address.ID >= 0 && who != nil && who.Key.ID != k.address.ID
}

// transmit sends a request on the connection. It may also send a duplicate on another connection,
// whose response is dropped.
func (k *caller) transmit(x *exchange) {
	c := k.conn
	x.conn = c
	if r, ok := x.payload.(raft.Request); ok && !c.kind.serves(r) {
		k.open = slices.DeleteFunc(k.open, func(o *exchange) bool { return o == x })
		x.open = false
		k.n.w.in(0, func() { x.outcome(nil, raft.UnsupportedByPeer) })
		return
	}
	if x.check != nil {
		x.check.start()
	}
	c.asked++
	if c.asked > 1 && k.single {
		k.n.w.violate("OneRequestAConnection", "%d has %d requests without an answer on connection %d", k.n.w.hostName(k.from), c.asked, c.id)
	}
	k.n.transmit(c, toListener, &message{bytes: sizeOf(x.payload), deliver: func() { c.arrived(x) }})
	if _, peer := x.payload.(raft.Request); peer && k.n.dice.chance(k.n.w.duplicate) {
		again := &conn{dialer: c.dialer, listener: c.listener, kind: c.kind, life: c.life, closed: true}
		k.n.last++
		again.id = k.n.last
		copied := &exchange{conn: again, payload: x.payload, tag: x.tag, stopping: x.stopping, spoken: x.spoken}
		k.n.w.in(k.n.delay(c.dialer, c.listener.host)+k.n.dice.about(500*time.Millisecond), func() { again.arrived(copied) })
	}
}

// arrived handles a request that has reached the listener.
func (c *conn) arrived(x *exchange) {
	m := c.listener
	if c.closed && c.lossy {
		return
	}
	if !m.up || m.life != c.life {
		// The process that accepted the connection has exited. If the machine is on, it sends a reset.
		if m.powered {
			m.w.net.reset(c)
		}
		return
	}
	c.queue = append(c.queue, x)
	if r, ok := x.payload.(raft.Request); ok && c.kind != controller {
		m.w.names.recordWrongListener(c)
		x.spoken = nil
		x.reply(c.kind.answer(r))
		return
	}
	m.whenAwake(func() { m.serve(x) })
}

// reply queues the listener's response. Responses leave in the order of the requests.
func (x *exchange) reply(answer any) {
	if x.spoken != nil {
		answer = x.spoken.answer(x.conn.listener.w, answer)
	}
	x.done, x.answer = true, answer
	c := x.conn
	for len(c.queue) > 0 && c.queue[0].done {
		first := c.queue[0]
		c.queue = c.queue[1:]
		m := &message{bytes: sizeOf(first.answer)}
		m.deliver = func() {
			if !c.closed {
				c.asked--
				c.caller.answered(first)
			}
		}
		m.part = func(bytes int) {
			if !c.closed {
				c.caller.received(first, bytes)
			}
		}
		c.listener.w.net.transmit(c, toDialer, m)
	}
}

// close ends the connection from the dialer's side.
func (k *caller) close() {
	if k.conn != nil {
		k.conn.closed = true
		k.conn = nil
	}
}

// fail fails all open requests. Each outcome is a separate event, so that it is not delivered in the
// middle of a step.
func (k *caller) fail(f raft.Failure) {
	for _, x := range k.open {
		x.open = false
		k.n.w.in(0, func() { x.outcome(nil, f) })
	}
	k.open = nil
}

// ended handles a connection that the other side closed. It fails the open requests. If k.lost is set,
// it redials once to find out whether the other process is gone.
func (k *caller) ended(c *conn) {
	if k.conn != c || k.dead {
		return
	}
	k.conn = nil
	k.fail(raft.Disconnected)
	if k.lost != nil {
		k.dial(k.lost)
	}
}

// bare returns a Fetch or FetchSnapshot response without its records or snapshot bytes. It returns
// other responses as they are.
func bare(answer any) any {
	switch r := answer.(type) {
	case replica.FetchResult:
		return r.FetchResponse
	case replica.SnapshotResult:
		return r.FetchSnapshotResponse
	}
	return answer
}

// answered delivers a response.
func (k *caller) answered(x *exchange) {
	kept := k.open[:0]
	for _, o := range k.open {
		if o != x {
			kept = append(kept, o)
		}
	}
	clear(k.open[len(kept):])
	k.open = kept
	if x.open {
		x.open = false
		x.outcome(x.answer, raft.NoFailure)
		if r, ok := bare(x.answer).(raft.Response); ok && k.to == nil && (raft.Outcome{Response: r}).Stranger() {
			k.close()
		}
	}
}
