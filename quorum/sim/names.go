package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
)

// names leads from addresses to who is there, as resolvers, routes, port mappings and people's configuration do together.
//
// Each member has two names, q-… and b-…, as one with two networks has: where a plan says so, the bootstrap servers are
// known by the second. Localhost is the dialer itself, and any other name is nobody's. A detour lets a name lead elsewhere
// for a while: for everybody, or for one host whose resolver or route is at fault.
type names struct {
	w       *world
	detours []detour
}

type detour struct {
	name  string
	from  int // host of the dialer that it is for; everybody: for all
	since time.Duration
	until time.Duration
	to    site
	used  time.Duration // when a request last came there: a connection outlasts the detour that it was made by
}

const everybody = -1

// site is what answers at an address.
type site struct {
	m    *member // whose machine it is; nil: nobody's
	kind listenerKind
}

// listenerKind is what a dialer finds at a machine.
type listenerKind int

const (
	controller listenerKind = iota // the listener on which members speak with each other
	clients                        // the same member's listener for clients: Kafka's protocol, but no votes
	guarded                        // a listener of some Kafka that authorizes nobody
	foreign                        // a member of another quorum, which has another cluster id
	shut                           // nothing listens there: refused
	silent                         // packets are swallowed
	unknown                        // the name cannot be resolved
)

func (d listenerKind) String() string {
	return [...]string{"its member", "its member's clients", "a guarded listener", "another quorum", "a closed port", "a black hole", "no address"}[d]
}

func (p site) String() string {
	if p.m != nil {
		return fmt.Sprintf("%v %d", p.kind, p.m.id)
	}
	return p.kind.String()
}

// find resolves a name as that host sees it.
func (n *names) find(from int, name string) site {
	for i := len(n.detours) - 1; i >= 0; i-- {
		if d := &n.detours[i]; d.name == name && d.until > n.w.now && (d.from == from || d.from == everybody) {
			return d.to
		}
	}
	return n.home(from, name)
}

// home is where a name leads when nothing is wrong.
func (n *names) home(from int, name string) site {
	if name == "localhost" && from < len(n.w.members) {
		return site{m: n.w.members[from]}
	}
	for _, m := range n.w.members {
		if m.name == name || m.otherName() == name || m.address() == name {
			return site{m: m}
		}
	}
	if strings.HasPrefix(name, "dark-") {
		return site{kind: silent}
	}
	return site{kind: unknown}
}

// detour lets a name lead elsewhere.
func (n *names) detour(d dice, name string, long time.Duration, to site) {
	from := everybody
	if d.chance(0.5) {
		from = d.IntN(len(n.w.members))
	}
	n.detours = append(n.detours, detour{name: name, from: from, since: n.w.now, until: n.w.now + long, to: to})
	n.w.trace.note(n.w, "%s leads to %v for %v, for host %d", name, to, long, from)
}

// otherName is a second way to a member.
func (m *member) otherName() string { return "b" + m.name[1:] }

// address is where a member's connections come from.
func (m *member) address() string { return "ip" + m.name[1:] }

// owns reports whether an address is that member's, for others than itself.
func (w *world) owns(m *member, e raft.Endpoint) bool {
	return e.Port == port && (e.Host == m.name || e.Host == m.otherName())
}

// readdress is a name that a member's configuration may come to advertise: its own, another of its own, one of nobody, or
// another member's.
func (m *member) readdress(d dice) string {
	other := m.w.members[d.IntN(len(m.w.members))]
	if l := m.w.leader(); l != nil && d.chance(0.5) {
		other = l
	}
	names := []string{m.name, m.otherName(), m.otherName(), "typo-" + m.name, "dark-" + m.name}
	if m.w.allIdentify() {
		names = append(names, "localhost", other.name)
	}
	return oneOf(d, names...)
}

// allIdentify reports whether all members say who they are. One that does not may be taken for another for good.
func (w *world) allIdentify() bool {
	return !slices.ContainsFunc(w.members, func(m *member) bool { return m.release < ours })
}

// elsewhere is where a name may lead by mistake.
func (w *world) elsewhere(d dice, m *member) site {
	other := w.members[d.IntN(len(w.members))]
	sites := []site{{m: m, kind: shut}, {m: m, kind: silent}, {kind: unknown}, {m: m, kind: clients}, {m: m, kind: guarded}}
	if w.allIdentify() {
		sites = append(sites, site{m: other}, site{m: other})
	}
	if w.plan.neighbours {
		sites = append(sites, site{m: m, kind: foreign}, site{m: other, kind: foreign})
	}
	return oneOf(d, sites...)
}

// serves reports whether a listener knows such a request at all.
func (d listenerKind) serves(r raft.Request) bool { return d == controller || d.answer(r) != nil }

// refuses reports whether a listener turns down all of a member's requests that name a cluster.
func (d listenerKind) refuses() bool { return d == foreign || d == guarded }

// answer is what a listener that is not a member's own says to a member's request; nil: it does not know such a request.
func (d listenerKind) answer(r raft.Request) any {
	top := raft.Header{TopError: raft.ClusterAuthorization, Leader: raft.None}
	if d == clients {
		top.TopError = raft.InvalidRequest // a replica has no business there
	}
	if d == foreign {
		top.TopError = raft.InconsistentClusterID
	}
	switch r.(type) {
	case raft.FetchRequest:
		return replica.FetchResult{FetchResponse: raft.FetchResponse{Header: top, HighWatermark: raft.Unknown}}
	case raft.ApiVersionsRequest:
		return raft.ApiVersionsResponse{KRaft: &raft.VersionRange{Max: 1}}
	default:
	}
	if d == clients {
		return nil
	}
	switch r.(type) {
	case raft.VoteRequest:
		return raft.VoteResponse{Header: top}
	case raft.BeginQuorumEpochRequest:
		return raft.BeginQuorumEpochResponse{Header: top}
	case raft.EndQuorumEpochRequest:
		return raft.EndQuorumEpochResponse{Header: top}
	case raft.FetchSnapshotRequest:
		return replica.SnapshotResult{FetchSnapshotResponse: raft.FetchSnapshotResponse{Header: top}}
	case raft.UpdateRaftVoterRequest:
		return raft.UpdateRaftVoterResponse{Header: top}
	case raft.AddRaftVoterRequest:
		return raft.AddRaftVoterResponse{Error: top.TopError}
	case raft.RemoveRaftVoterRequest:
		return raft.RemoveRaftVoterResponse{Error: top.TopError}
	default:
		return nil
	}
}

// guarded reports whether a member has come to a guarded listener for a fetch timeout, by its own clock, whenever it asked for
// its leader by name. What that listener says then is all that it can know. The name may be another member's, if the leader
// advertises that.
func (n *names) guarded(m *member, leader raft.NodeID) bool {
	since := n.w.now - n.w.plan.fetchTimeout*3/4
	return slices.ContainsFunc(n.detours, func(d detour) bool {
		asked := m.peers[leader] != nil && m.peers[leader].address.Host == d.name
		return d.to.kind == guarded && (asked || d.to.m.id == leader) && d.since <= since && max(d.until, d.used) > n.w.now-n.w.plan.requestTimeout && (d.from == m.host || d.from == everybody)
	})
}

// strayed notes a request that has come to another listener than a member's own.
func (n *names) strayed(c *conn) {
	for i := range n.detours {
		if d := &n.detours[i]; d.to == (site{c.listener, c.kind}) && d.since <= c.dialed && c.dialed < d.until {
			d.used = n.w.now
		}
	}
}

// led reports whether a name has ever led to that member by a detour.
func (n *names) led(name string, m *member) bool {
	return slices.ContainsFunc(n.detours, func(d detour) bool { return d.name == name && d.to == site{m: m} })
}

// heal ends all detours. In half of the worlds people also correct what members advertise; in the others the bootstrap
// servers have to do.
func (n *names) heal(d dice) {
	if !n.w.plan.misnamed {
		return
	}
	for i := range n.detours {
		n.detours[i].until = n.w.now
	}
	if !d.chance(0.5) {
		return
	}
	for _, m := range n.w.members {
		if m.says != m.name && m.says != m.otherName() {
			m.says = m.name
			m.die(false) // started again with the others
		}
	}
}
