package server

import (
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// This file has workarounds for two clients that keep using a preferred read replica after it has
// gone. franz-go keeps it for 30 minutes unless the leader changes, and kafkajs for 5 minutes. kafkajs
// also stalls if its metadata lacks the replica.

func (r *request) isFranzGo() bool { return r.conn.Software == "kgo" }

// maybeKafkaJS recognizes kafkajs, which sends no software name, by the versions of its requests. The workarounds do no
// harm to another client that matches.
func (r *request) maybeKafkaJS() bool {
	return r.conn.Software == "" && (r.Key == wire.Metadata && r.Version == 6 || r.Key == wire.Fetch && r.Version == 11)
}

// addStandIns frees franz-go and kafkajs from a preferred read replica that no longer serves readers.
// It lists each such member in the metadata with the leader's address (a stand-in). The client's next
// Fetch for that member then arrives at the leader, which redirects it. Other clients get the true
// list. If this member has stopped replicating, it adds no stand-ins, because its information is
// outdated.
func (s *server) addStandIns(r *request, m *wire.MetadataResponse) {
	i := slices.IndexFunc(m.Brokers, func(n wire.Node) bool { return n.ID == m.Leader })
	if i < 0 || s.view.Load().Stalled() || !r.isFranzGo() && !r.maybeKafkaJS() {
		return
	}
	standIn := m.Brokers[i]
	for _, id := range s.readers.Departed() {
		standIn.ID = id
		m.Brokers = append(slices.DeleteFunc(m.Brokers, func(n wire.Node) bool { return n.ID == id }), standIn)
	}
}
