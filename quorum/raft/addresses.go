package raft

import (
	"fmt"
	"slices"
	"strings"
)

// Ways are the addresses at which this replica may reach the others. What a voter set or a message says of an address is a
// claim: names are mistyped, resolvers are behind the times, and one network works where another does not. So a request goes
// where its receiver was last found, and when nothing answers there, to the next address that is known.

// way is one address of a member.
type way struct {
	id   NodeID
	host string
	port uint16
	// seen orders the ways to a member by the newest sign that it is there: it answered, it came from there, or it was said
	// to be there for the first time.
	seen     uint64
	answered bool
	named    bool   // an answer from there has come with the name of this member
	missed   uint64 // orders them by when a request last came to nothing there; 0: it has been answered since, or never failed
	misses   int    // how many have, in a row
	refused  bool   // … the last one because nothing listened there
}

// maxWays bounds the addresses that are remembered of one member.
const maxWays = 6

func (w *way) at(e Endpoint) bool { return w.host == e.Host && w.port == e.Port }

// wayTo finds an address of a member; nil if it is not known.
func (n *Node) wayTo(id NodeID, e Endpoint) *way {
	i := slices.IndexFunc(n.ways, func(w way) bool { return w.id == id && w.at(e) })
	if i < 0 {
		return nil
	}
	return &n.ways[i]
}

// hear notes that a member is said to be at an address. Only the first time that is news.
func (n *Node) hear(id NodeID, e Endpoint) *way {
	if w := n.wayTo(id, e); w != nil {
		return w
	}
	oldest, known := -1, 0
	for i, w := range n.ways {
		if w.id == id {
			if known++; oldest < 0 || w.seen < n.ways[oldest].seen {
				oldest = i
			}
		}
	}
	if known >= maxWays {
		n.ways = slices.Delete(n.ways, oldest, oldest+1)
	}
	n.sign++
	n.ways = append(n.ways, way{id: id, host: e.Host, port: e.Port, seen: n.sign})
	return &n.ways[len(n.ways)-1]
}

// announced notes where a new leader says that it is. That is no reason to leave an address where it answers.
func (n *Node) announced(id NodeID, endpoints []Endpoint) {
	answers := slices.ContainsFunc(n.ways, func(w way) bool { return w.id == id && w.answered && w.missed == 0 })
	e, ok := Find(endpoints, n.cfg.Listener)
	switch w := n.wayTo(id, e); {
	case ok && answers && w == nil:
		n.hear(id, e).seen = 0
	case !answers && w != nil && w.refused:
		// That may have been before it restarted. Until it is tried again, a refusal elsewhere must not pass for its end.
		w.answered, w.missed, w.refused = false, 0, false
	}
}

// found notes that a member is at an address: it answered there or, which is no proof that it can be reached there, it has
// just come from there.
func (n *Node) found(id NodeID, e Endpoint, answered bool) {
	w := n.hear(id, e)
	n.sign++
	w.seen = n.sign
	if !answered {
		return
	}
	w.answered, w.missed, w.misses, w.refused = true, 0, 0, false
	// What it was asked elsewhere will hardly be answered.
	if c := n.conn(id); c.correlation != 0 && !c.to.same(e) {
		switch c.request.(type) {
		case VoteRequest, BeginQuorumEpochRequest, EndQuorumEpochRequest:
			c.correlation, c.request, c.notBefore = 0, nil, n.now
		default: // the others are asked again elsewhere by their own timers
		}
	}
}

// reach is the address at which a member is asked next: where it was last found, unless it has failed to answer there since.
// If it fails everywhere the addresses take turns.
func (n *Node) reach(id NodeID, said Endpoint) Endpoint {
	if entry, ok := Find(n.endpointsOf(id), n.cfg.Listener); ok {
		n.hear(id, entry)
	}
	best := n.hear(id, said)
	for i := range n.ways {
		w := &n.ways[i]
		if w.id != id {
			continue
		}
		switch {
		case w.missed == 0 && (best.missed != 0 || w.seen > best.seen):
			best = w
		case w.missed != 0 && w.missed < best.missed:
			best = w
		}
	}
	return Endpoint{Name: said.Name, Host: best.host, Port: best.port}
}

// proven reports whether a member answers at an address. If it says who it is elsewhere, it must have said so there.
func (n *Node) proven(id NodeID, e Endpoint) bool {
	w := n.wayTo(id, e)
	return w != nil && w.answered && w.missed == 0 && (w.named || !slices.ContainsFunc(n.ways, func(w way) bool { return w.id == id && w.named }))
}

// only reports whether no other address of that member than the one last tried is known to work.
func (n *Node) only(c *conn) bool {
	return !slices.ContainsFunc(n.ways, func(w way) bool { return w.id == c.id && w.missed == 0 && !w.at(c.to) })
}

// elsewhere reports whether a member that was not found at an address is to be asked at another one at once. That costs no
// time where the failure came at once. Each address has one such turn until it answers again.
func (n *Node) elsewhere(c *conn, f Failure) bool {
	return (f == Refused || f == Misdirected) && !n.only(c)
}

// lost reports whether a member has been asked in vain twice or more in a row at each of its addresses.
func (n *Node) lost(id NodeID) bool {
	known, found := 0, 0
	for _, w := range n.ways {
		if w.id == id {
			known++
			if w.misses < 2 {
				found++
			}
		}
	}
	return known > 0 && found == 0
}

// addressesOf lists where a member is said to be, for people.
func (n *Node) addressesOf(id NodeID) string {
	var all []string
	for _, w := range n.ways {
		if w.id == id {
			all = append(all, fmt.Sprintf("%s:%d", w.host, w.port))
		}
	}
	return strings.Join(all, ", ")
}

// onLocated learns where others are from somebody who has seen them.
func (n *Node) onLocated(l Located) {
	for _, p := range l.Members {
		// Our voter set may lack the leader: it can be old, or one that was never committed.
		sought := p.Key.ID == n.state.Leader && n.endpointsOf(p.Key.ID) == nil && n.lost(p.Key.ID)
		if p.Key.ID != n.cfg.Self.ID && (sought || n.voters.current().Contains(p.Key)) {
			n.found(p.Key.ID, p.Address, false)
		}
	}
}

// missed notes that a request to a member came to nothing, at the address that it went to.
func (n *Node) missed(c *conn) {
	if c.id == n.state.Leader {
		n.refusedSince = Instant(Unknown) // who has refused before may have been a stranger
	}
	n.avoid(c)
}

// avoid lets the other addresses of a member go before the one that the last request went to.
func (n *Node) avoid(c *conn) {
	if w := n.wayTo(c.id, c.to); w != nil {
		n.sign++
		w.missed = n.sign
		w.misses, w.refused = w.misses+1, false
	}
}

// forgetConns forgets all requests in flight. One that should have been answered by now was sent the wrong way.
func (n *Node) forgetConns() {
	for i := range n.conns {
		c := &n.conns[i]
		if c.correlation == 0 {
			continue
		}
		patience := n.cfg.ElectionTimeout / 2
		if f, ok := c.request.(FetchRequest); ok {
			patience += f.MaxWait
		}
		if n.now >= c.sent.Add(patience) {
			n.missed(c)
		}
	}
	clear(n.conns)
	n.conns = n.conns[:0]
}

func (e Endpoint) same(o Endpoint) bool { return e.Host == o.Host && e.Port == o.Port }
