package server

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/kraft-operator/kraft-operator/quorum/server/internal/fetch"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// This file adapts responses, mostly redirects, to the client libraries that mishandle them. It looks only at the connection of the
// request, so a member remembers nothing about clients. See docs/adr/0041-redirect-only-clients-that-come-back.md.

// redirectableClients are prefixes of the software names of libraries that return to the leader if their metadata
// lacks their preferred read replica. make interop-versions tests each of them.
var redirectableClients = []string{"kraft-operator", "apache-kafka-java", "librdkafka", "confluent-kafka", "sarama"}

const franzGo = "kgo" // its software name

// mayStall reports whether the client may stop fetching after a redirect to a member that its metadata lacks, as
// kafkajs and franz-go 1.20.4 to 1.21.3 do. A client without a known name may be one of them: kafkajs sends no
// name, franz-go before 1.21 sends it only on its first connection to a member, and applications can change it.
func mayStall(software, version string) bool {
	if software != franzGo {
		return !slices.ContainsFunc(redirectableClients, func(prefix string) bool { return strings.HasPrefix(software, prefix) })
	}
	var major, minor, patch int
	_, err := fmt.Sscanf(version, "v%d.%d.%d", &major, &minor, &patch)
	return err != nil || slices.Compare([]int{major, minor, patch}, []int{1, 21, 4}) < 0
}

// kafkaJSMetadata is the Metadata version of kafkajs. librdkafka used older versions while it sent no software name.
const kafkaJSMetadata = 6

// standInHost returns the host under which the client gets stand-ins, given the leader's, or "" if it gets none. They are for
// kafkajs and franz-go before 1.22.4, which keep their preferred read replica after it has left the metadata. Other clients get none,
// because tools would list them as brokers, and older versions of librdkafka take two brokers with one address for the same broker.
func standInHost(software string, metadataVersion int16, leaderHost string) string {
	switch {
	case software == franzGo, software == "" && metadataVersion > kafkaJSMetadata:
		return leaderHost
	case software == "" && metadataVersion == kafkaJSMetadata:
		// kafkajs gives its bootstrap connection the ID of every broker whose address is spelled the same. If the leader's
		// connection gets a stand-in's ID, the producer leaves all records out of its requests, and reports success.
		return otherSpelling(leaderHost)
	default:
		return ""
	}
}

// otherSpelling returns a DNS name in another case, which DNS and TLS ignore. For an IP address it returns "".
func otherSpelling(host string) string {
	if _, err := netip.ParseAddr(host); err == nil {
		return ""
	}
	for _, other := range []string{strings.ToUpper(host), strings.ToLower(host)} {
		if other != host {
			return other
		}
	}
	return ""
}

// addStandIns lists each silent member of the table with the leader's address (a stand-in), if the client needs that. Its next
// Fetch for that member then arrives at the leader, which serves or redirects it.
func addStandIns(m *wire.MetadataResponse, table *wire.MemberTable, software string, metadataVersion int16) {
	i := slices.IndexFunc(m.Brokers, func(n wire.Node) bool { return n.ID == m.Leader })
	if i < 0 {
		return
	}
	standIn := m.Brokers[i]
	if standIn.Host = standInHost(software, metadataVersion, standIn.Host); standIn.Host == "" {
		return
	}
	for _, e := range table.Members {
		if e.Silent {
			standIn.ID = e.Key.ID
			m.Brokers = append(m.Brokers, standIn)
		}
	}
}

// skipsControlSince is the first Fetch version whose clients all skip control batches and empty batches between records.
const skipsControlSince = 11

// fetchForm chooses the form in which a consumer gets the log.
func (r *request) fetchForm() fetch.Form {
	switch {
	case r.isOwnClient() && r.Version >= skipsControlSince:
		return fetch.AsStored
	case r.isOwnClient():
		return fetch.WithoutGaps
	case r.Version >= skipsControlSince:
		return fetch.WithRecord
	case r.mayBeKafkaGo():
		return fetch.NeverEmpty
	default:
		return fetch.OnlyRecords
	}
}

// isOwnClient reports whether the request is from quorum/client, which has sent this client ID in every release.
func (r *request) isOwnClient() bool { return r.ClientID == "quorum" }

// mayBeKafkaGo reports whether a Fetch may be from the Reader of segmentio/kafka-go. After a response without a record, it
// goes back to offset 1 unless the high watermark is its own offset.
func (r *request) mayBeKafkaGo() bool { return r.Version == 10 && !r.named }
