package server

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Clients are not sent to a voter that has not fetched for 30 s, Kafka's replica.lag.time.max.ms.
// Peers keep its address, and it reappears with its next Fetch.
func TestSilentVotersAreNotShownToClients(t *testing.T) {
	member := func(id raft.NodeID) wire.Member {
		return wire.Member{Key: raft.ReplicaKey{ID: id, DirectoryID: raft.UUID{15: byte(id)}}, Listeners: []raft.Endpoint{
			{Name: config.Client, Host: "q", Port: 9092}, {Name: config.Controller, Host: "q", Port: 9093},
		}}
	}
	var voters raft.VoterSet
	m := newMembers(member(0))
	m.lead(0, 1)
	for id := range raft.NodeID(3) {
		e := member(id)
		voters = append(voters, raft.Voter{Key: e.Key, Endpoints: e.Listeners})
		m.recordFetch(0, 1, e.Key, &wire.FetchTag{Listeners: e.Listeners}, nil)
	}
	see := func(what string, clients, peers int) {
		t.Helper()
		table := m.table(voters)
		if c, p := len((&view{Table: table}).Nodes(config.Client)), len((&view{Table: table}).Nodes(config.Controller)); c != clients || p != peers {
			t.Errorf("%s: clients see %d members and peers %d, want %d and %d", what, c, p, clients, peers)
		}
	}
	see("all fetch", 3, 3)
	later := raft.Instant(forgetAfter + time.Second)
	m.recordFetch(later, 1, member(1).Key, &wire.FetchTag{Listeners: member(1).Listeners}, nil)
	before := m.version
	m.prune(later, 1, voters)
	see("one is silent", 2, 3)
	if m.version == before {
		t.Error("the other members do not hear of it")
	}
	before = m.version
	m.prune(later, 1, voters)
	if m.version != before {
		t.Error("the table changes again though nothing has happened")
	}
	m.recordFetch(later, 1, member(2).Key, &wire.FetchTag{Listeners: member(2).Listeners}, nil)
	see("it is back", 3, 3)
	m.prune(2*later, 1, voters)
	m.prune(2*later, 1, voters[:1])
	voters = voters[:1]
	see("the silent ones are removed", 1, 1)
}
