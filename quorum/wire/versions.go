package wire

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Serves says which requests a listener answers.
type Serves uint8

// The two listeners that speak Kafka's protocol.
const (
	Peers   Serves = iota // CONTROLLER: members, the operator, Kafka's quorum tools
	Clients               // CLIENT: producers, consumers, admin clients
)

// Range is an inclusive range of versions of one request.
type Range struct{ Min, Max int16 }

type offer struct {
	key int16
	Range
}

// offers lists the requests and versions that each listener serves, as ApiVersions reports them. Other
// versions close the connection.
//
// Fetch starts at version 13 on the controller listener, because older versions carry the topic name
// and only the topic ID can be checked.
//
// Produce and FindCoordinator start at version 0 on the client listener, although Produce below
// version 3 is not served. librdkafka infers features from the ranges, and silently disables
// compression unless it sees these (KAFKA-18659).
var offers = [...][]offer{
	Peers: {
		{Fetch, Range{13, 18}},
		{ApiVersions, Range{0, 5}},
		{Vote, Range{0, 2}},
		{BeginQuorumEpoch, Range{0, 1}},
		{EndQuorumEpoch, Range{0, 1}},
		{DescribeQuorum, Range{0, 2}},
		{UpdateFeatures, Range{0, 2}},
		{FetchSnapshot, Range{0, 1}},
		{DescribeCluster, Range{0, 2}},
		{AddRaftVoter, Range{0, 1}},
		{RemoveRaftVoter, Range{0, 0}},
		{UpdateRaftVoter, Range{0, 0}},
	},
	Clients: {
		{Produce, Range{0, 13}},
		{Fetch, Range{4, 18}},
		{ListOffsets, Range{1, 11}},
		{Metadata, Range{0, 13}},
		{OffsetCommit, Range{2, 9}}, // 10 names topics by id alone
		{OffsetFetch, Range{1, 9}},
		{FindCoordinator, Range{0, 6}},
		{JoinGroup, Range{0, 9}},
		{Heartbeat, Range{0, 4}},
		{LeaveGroup, Range{0, 5}},
		{SyncGroup, Range{0, 5}},
		{DescribeGroups, Range{0, 6}},
		{ListGroups, Range{0, 5}},
		{ApiVersions, Range{0, 4}},
		{CreateTopics, Range{2, 7}},
		{DeleteTopics, Range{1, 6}},
		{InitProducerID, Range{0, 5}},
		{OffsetForLeaderEpoch, Range{2, 4}},
		{DescribeACLs, Range{1, 3}},
		{CreateACLs, Range{1, 3}},
		{DeleteACLs, Range{1, 3}},
		{DescribeConfigs, Range{1, 4}},
		{AlterConfigs, Range{0, 2}},
		{DescribeLogDirs, Range{1, 4}},
		{CreatePartitions, Range{0, 3}},
		{DeleteGroups, Range{0, 2}},
		{AlterConfigsByKey, Range{0, 1}},
		{OffsetDelete, Range{0, 0}},
		{DescribeQuorum, Range{0, 2}},
		{UpdateFeatures, Range{0, 2}},
		{DescribeCluster, Range{0, 2}},
		{ConsumerGroupHeartbeat, Range{0, 1}},
		{ConsumerGroupDescribe, Range{0, 1}},
		{AddRaftVoter, Range{0, 1}},
		{RemoveRaftVoter, Range{0, 0}},
	},
}

// produceMin is the oldest Produce that is served: version 3 is the first with record batches v2.
const produceMin = 3

func (s Serves) find(key int16) (Range, bool) { return find(offers[s], key) }

func find(among []offer, key int16) (Range, bool) {
	for _, o := range among {
		if o.key == key {
			return o.Range, true
		}
	}
	return Range{}, false
}

// find looks up what is offered.
func (c *Codec) find(key int16) (Range, bool) {
	r, ok := c.Serves.find(key)
	if !ok && c.SASL {
		return find(saslOffers, key)
	}
	return r, ok
}

// KeyName is Kafka's name of a request.
func KeyName(key int16) string { return kmsg.NameForKey(key) }

// Versions is what a peer answered to ApiVersions.
type Versions struct {
	ranges map[int16]Range
	// KRaft is the range of kraft.version the peer supports, nil if it does not offer the feature.
	KRaft *raft.VersionRange
	// Level is the kraft.version of the peer's log, or 0 if not reported.
	Level int16
	// Conditions reports that the listener checks conditional writes. An older release ignores their headers.
	Conditions bool
	// Peer is the responder's introduction. It is nil for Apache Kafka.
	Peer *Introduction
}

// Of returns the peer's range for a request.
func (v Versions) Of(key int16) (Range, bool) {
	r, ok := v.ranges[key]
	return r, ok
}

// Pick returns the newest version both sides speak, not below lowest nor above highest.
func (v Versions) Pick(key, lowest, highest int16) (int16, bool) {
	r, ok := v.ranges[key]
	version := min(highest, r.Max)
	return version, ok && version >= max(lowest, r.Min)
}

// VersionFor returns the version in which r can be sent to the peer. False: it speaks none that can carry r.
func (v Versions) VersionFor(r raft.Request) (int16, bool) {
	lowest, highest := carries(r)
	return v.Pick(KeyOf(r), lowest, highest)
}

// carries returns the range of versions that can encode all relevant fields of r.
func carries(r raft.Request) (lowest, highest int16) {
	switch r := r.(type) {
	case raft.VoteRequest:
		if r.PreVote {
			return 2, 2
		}
		return 0, 2
	case raft.FetchRequest:
		return 13, 18
	case raft.AddRaftVoterRequest:
		if !r.AckWhenCommitted {
			return 1, 1
		}
		return 0, 1
	case raft.BeginQuorumEpochRequest, raft.EndQuorumEpochRequest, raft.FetchSnapshotRequest:
		return 0, 1
	case raft.DescribeQuorumRequest:
		return 0, 2
	case raft.ApiVersionsRequest:
		return 0, probeVersion
	default:
		return 0, 0
	}
}

// KeyOf returns the key of a request between replicas.
func KeyOf(r raft.Request) int16 {
	switch r.(type) {
	case raft.VoteRequest:
		return Vote
	case raft.BeginQuorumEpochRequest:
		return BeginQuorumEpoch
	case raft.EndQuorumEpochRequest:
		return EndQuorumEpoch
	case raft.FetchRequest:
		return Fetch
	case raft.FetchSnapshotRequest:
		return FetchSnapshot
	case raft.UpdateRaftVoterRequest:
		return UpdateRaftVoter
	case raft.AddRaftVoterRequest:
		return AddRaftVoter
	case raft.RemoveRaftVoterRequest:
		return RemoveRaftVoter
	case raft.ApiVersionsRequest:
		return ApiVersions
	case raft.DescribeQuorumRequest:
		return DescribeQuorum
	default:
		panic(fmt.Sprintf("wire: no key for %T", r))
	}
}
