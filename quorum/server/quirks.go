package server

import (
	"slices"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// This file has workarounds for clients that mishandle a preferred read replica. Some stall if their metadata
// lacks the replica. Two keep using it after it has gone: franz-go for 30 minutes unless the leader changes,
// and kafkajs for 5 minutes.

func (r *request) isFranzGo() bool { return r.conn.Software == "kgo" }
func (r *request) isJava() bool    { return r.conn.Software == "apache-kafka-java" }

// maybeKafkaJS recognizes kafkajs, which sends no software name, by the versions of its requests. The workarounds do no
// harm to another client that matches.
func (r *request) maybeKafkaJS() bool {
	return r.conn.Software == "" && (r.Key == wire.Metadata && r.Version == 6 || r.Key == wire.Fetch && r.Version == 11)
}

// backgroundRefreshTime is how long franz-go may need to refresh its metadata while it continues to fetch. It
// covers its default timeouts at two silent members.
const backgroundRefreshTime = 30 * time.Second

// sightedClients are prefixes of the software names of clients that look up an unknown preferred read replica.
var sightedClients = []string{"kraft-operator", "apache-kafka-java", "librdkafka", "confluent-kafka", "sarama", "kafka-python"}

// blindness reports whether the client may stall on a redirect to a member that its metadata lacks, and how long it
// needs for a refresh. franz-go 1.20.4 to 1.21.3 never fetches again. Applications can change its software name and
// version, so an unfamiliar one counts as blind too, which only delays its move.
func (r *request) blindness() (blind bool, refreshTime time.Duration) {
	name, version := r.conn.Software, r.conn.SoftwareVersion
	switch {
	case name == "":
		return r.maybeKafkaJS(), 0
	case r.isFranzGo():
		blind = !strings.HasPrefix(version, "v1.") || strings.HasPrefix(version, "v1.20.") || strings.HasPrefix(version, "v1.21.")
	default:
		blind = !slices.ContainsFunc(sightedClients, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	}
	return blind, backgroundRefreshTime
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
