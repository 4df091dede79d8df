package server

import (
	"cmp"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// members is this member's copy of the member table: the address and zone of every member.
//
// The leader maintains the table. It learns each replica's listeners from that replica's Fetch (see
// wire.FetchTag), and returns the table to replicas whose copy is older. A new leader continues from
// its own copy. The upper 32 bits of the table's version are the epoch, so a new leader's versions
// exceed all earlier ones.
//
// Every member answers Metadata requests from its copy. The leader marks a member as silent when it stops fetching,
// so that no member sends clients to it.
type members struct {
	self    wire.Member
	version int64
	byID    map[raft.NodeID]member
}

type member struct {
	wire.Member
	lastFetch raft.Instant // leader only: time of the last Fetch, or of the start of this leadership
	conn      uint64       // leader only: ID of the connection of the last Fetch
}

// forgetAfter is how long the leader keeps an observer that has stopped fetching.
const forgetAfter = 30 * time.Second

func newMembers(self wire.Member) *members {
	return &members{self: self, byID: map[raft.NodeID]member{self.Key.ID: {Member: self}}}
}

// lead takes over the table when this member becomes leader.
func (m *members) lead(now raft.Instant, epoch raft.Epoch) {
	m.bump(epoch)
	for id, e := range m.byID {
		e.lastFetch, e.conn = now, 0
		m.byID[id] = e
	}
}

func (m *members) bump(epoch raft.Epoch) {
	m.version = max(m.version, int64(epoch)<<32) + 1
}

// recordFetch stores what a replica reported about itself in a Fetch.
func (m *members) recordFetch(now raft.Instant, epoch raft.Epoch, key raft.ReplicaKey, tag *wire.FetchTag, conn *transport.Conn) {
	next := wire.Member{Key: key, Listeners: tag.Listeners, Rack: tag.Rack, BelowReserve: tag.BelowReserve}
	if from := conn.From.Load(); from != nil && from.Key == key {
		next.Address = from.Address
	}
	before, known := m.byID[key.ID]
	if !known || !same(before.Member, next) {
		m.bump(epoch)
	}
	m.byID[key.ID] = member{Member: next, lastFetch: now, conn: conn.ID}
}

// setSelf updates the leader's own entry.
func (m *members) setSelf(now raft.Instant, epoch raft.Epoch, belowReserve bool) {
	m.self.BelowReserve = belowReserve
	before := m.byID[m.self.Key.ID]
	if !same(before.Member, m.self) {
		m.bump(epoch)
	}
	m.byID[m.self.Key.ID] = member{Member: m.self, lastFetch: now}
}

// fetchingOn returns the member whose last Fetch arrived on a connection.
func (m *members) fetchingOn(conn uint64) (raft.NodeID, bool) {
	for id, e := range m.byID {
		if e.conn == conn {
			return id, true
		}
	}
	return raft.None, false
}

// silence hides a member from clients until its next Fetch. A majority of the voters always stays visible: this leader
// may be the one that is cut off, and its clients must be able to find the next leader.
func (m *members) silence(id raft.NodeID, epoch raft.Epoch, voters raft.VoterSet) {
	others := 0
	for _, v := range voters {
		if v.Key.ID != id && !m.byID[v.Key.ID].Silent {
			others++
		}
	}
	e := m.byID[id]
	_, servesClients := raft.Find(e.Listeners, config.Client)
	_, votes := voters.ByID(id)
	if e.Silent || !servesClients || votes && others < voters.Majority() {
		return
	}
	e.Silent = true
	m.byID[id] = e
	m.bump(epoch)
}

// prune silences the members that have not fetched within the timeout, and later removes those that are not voters.
// Only the leader calls it.
func (m *members) prune(now raft.Instant, epoch raft.Epoch, voters raft.VoterSet, timeout time.Duration) {
	for id, e := range m.byID {
		idle := time.Duration(now - e.lastFetch)
		if id == m.self.Key.ID || idle <= timeout {
			continue
		}
		m.silence(id, epoch, voters)
		if _, votes := voters.ByID(id); !votes && idle > forgetAfter {
			delete(m.byID, id)
			m.bump(epoch)
		}
	}
}

// learn replaces the table with the leader's.
func (m *members) learn(table *wire.MemberTable) {
	m.version = table.Version
	m.byID = make(map[raft.NodeID]member, len(table.Members)+1)
	for _, e := range table.Members {
		m.byID[e.Key.ID] = member{Member: e}
	}
	m.byID[m.self.Key.ID] = member{Member: m.self} // our own entry is authoritative
}

// located returns the addresses from which the leader has seen the members connect.
func located(table *wire.MemberTable) (found raft.Located) {
	for _, e := range table.Members {
		if e.Address.Host != "" {
			found.Members = append(found.Members, raft.Peer{Key: e.Key, Address: e.Address})
		}
	}
	return found
}

// table returns a copy sorted by ID. Voters that have not fetched yet appear with their endpoints from
// the voter set.
func (m *members) table(voters raft.VoterSet) *wire.MemberTable {
	t := &wire.MemberTable{Version: m.version}
	for _, e := range m.byID {
		t.Members = append(t.Members, e.Member)
	}
	for _, v := range voters {
		if _, known := m.byID[v.Key.ID]; !known {
			t.Members = append(t.Members, wire.Member{Key: v.Key, Listeners: v.Endpoints})
		}
	}
	slices.SortFunc(t.Members, func(a, b wire.Member) int { return cmp.Compare(a.Key.ID, b.Key.ID) })
	return t
}

func same(a, b wire.Member) bool {
	return a.Key == b.Key && a.Rack == b.Rack && a.BelowReserve == b.BelowReserve && a.Silent == b.Silent && a.Address == b.Address &&
		slices.Equal(a.Listeners, b.Listeners)
}
