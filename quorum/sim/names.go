package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
)

// names resolves addresses. It models DNS, routes, port mappings and configuration mistakes together.
//
// Each member has two host names, q-ID and b-ID, as if it were on two networks. Some plans use the
// second for bootstrap servers. The name localhost resolves to the member that dials it, and other
// names do not resolve. A detour is an injected fault that makes a name resolve wrongly for a while,
// on one host or on all.
type names struct {
	w       *world
	detours []detour
}

type detour struct {
	name  string
	from  int // the dialing host that it affects, or allHosts
	since time.Duration
	until time.Duration
	to    site
	used  time.Duration // when a request last arrived through it; a connection can outlast the detour
}

const allHosts = -1

// site is the destination to which an address resolves.
type site struct {
	m    *member // the machine; nil if there is none
	kind listenerKind
}

// listenerKind is what a dialer finds at a site.
type listenerKind int

const (
	controller listenerKind = iota // the listener for requests between members
	clients                        // a member's client listener, which speaks Kafka's protocol but serves no Vote
	guarded                        // a Kafka listener that denies all access
	foreign                        // a member of another quorum, which has another cluster id
	shut                           // no listener: the connection is refused
	silent                         // packets are dropped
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

// find resolves a name on the given host.
func (n *names) find(from int, name string) site {
	for i := len(n.detours) - 1; i >= 0; i-- {
		if d := &n.detours[i]; d.name == name && d.until > n.w.now && (d.from == from || d.from == allHosts) {
			return d.to
		}
	}
	return n.home(from, name)
}

// home resolves a name without detours.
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

// detour makes a name resolve to another site.
func (n *names) detour(d dice, name string, long time.Duration, to site) {
	from := allHosts
	if d.chance(0.5) {
		from = d.IntN(len(n.w.members))
	}
	n.detours = append(n.detours, detour{name: name, from: from, since: n.w.now, until: n.w.now + long, to: to})
	n.w.trace.note(n.w, "%s leads to %v for %v, for host %d", name, to, long, from)
}

// otherName is a member's second host name.
func (m *member) otherName() string { return "b" + m.name[1:] }

// address is the source address of a member's connections.
func (m *member) address() string { return "ip" + m.name[1:] }

// owns reports whether other members reach m at an address.
func (w *world) owns(m *member, e raft.Endpoint) bool {
	return e.Port == port && (e.Host == m.name || e.Host == m.otherName())
}

// readdress draws a name for a member to advertise: one of its own, one that leads nowhere, or another
// member's.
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

// allIdentify reports whether all members identify themselves when they connect. A member that does
// not can be mistaken for another one permanently.
func (w *world) allIdentify() bool {
	return !slices.ContainsFunc(w.members, func(m *member) bool { return m.release < ours })
}

// elsewhere draws a wrong site for a member's name.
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

// serves reports whether a listener supports this type of request.
func (d listenerKind) serves(r raft.Request) bool { return d == controller || d.answer(r) != nil }

// refuses reports whether a listener rejects every request that carries this cluster's id.
func (d listenerKind) refuses() bool { return d == foreign || d == guarded }

// answer returns the response of a wrong listener to a member's request, or nil if it does not support
// the request.
func (d listenerKind) answer(r raft.Request) any {
	top := raft.Header{TopError: raft.ClusterAuthorization, Leader: raft.None}
	if d == clients {
		top.TopError = raft.InvalidRequest // replicas may not use the client listener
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

// guarded reports whether m's requests to its leader have reached a listener that denies access, for a
// whole fetch timeout by m's clock. In that case m may exit, because it cannot tell this from a
// rejection by the leader itself. The misrouted name may be another member's, if the leader advertises
// that name.
func (n *names) guarded(m *member, leader raft.NodeID) bool {
	since := n.w.now - n.w.plan.fetchTimeout*3/4
	return slices.ContainsFunc(n.detours, func(d detour) bool {
		asked := m.peers[leader] != nil && m.peers[leader].address.Host == d.name
		return d.to.kind == guarded && (asked || d.to.m.id == leader) && d.since <= since &&
			max(d.until, d.used) > n.w.now-n.w.plan.requestTimeout && (d.from == m.host || d.from == allHosts)
	})
}

// recordWrongListener records that a request reached a wrong listener.
func (n *names) recordWrongListener(c *conn) {
	for i := range n.detours {
		if d := &n.detours[i]; d.to == (site{c.listener, c.kind}) && d.since <= c.dialed && c.dialed < d.until {
			d.used = n.w.now
		}
	}
}

// everResolvedTo reports whether a detour has ever resolved a name to that member.
func (n *names) everResolvedTo(name string, m *member) bool {
	return slices.ContainsFunc(n.detours, func(d detour) bool { return d.name == name && d.to == site{m: m} })
}

// heal ends all detours, so that names resolve correctly again. In half of the runs it also corrects
// the addresses that members advertise. In the other half, members must find each other through the
// bootstrap servers.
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
			m.die(false) // world.heal restarts it, and it then advertises the correct name
		}
	}
}
