package wire

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kraft-operator/kraft-operator/quorum/group"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

var errorNames = map[raft.ErrorCode]string{
	raft.UnknownServerError: "UNKNOWN_SERVER_ERROR", raft.NoError: "NONE", raft.OffsetOutOfRange: "OFFSET_OUT_OF_RANGE",
	raft.CorruptMessage: "CORRUPT_MESSAGE", raft.UnknownTopicOrPartition: "UNKNOWN_TOPIC_OR_PARTITION",
	LeaderNotAvailable: "LEADER_NOT_AVAILABLE", raft.NotLeaderOrFollower: "NOT_LEADER_OR_FOLLOWER",
	raft.RequestTimedOut: "REQUEST_TIMED_OUT", raft.BrokerNotAvailable: "BROKER_NOT_AVAILABLE",
	CoordinatorLoadInProgress: "COORDINATOR_LOAD_IN_PROGRESS", CoordinatorNotAvailable: "COORDINATOR_NOT_AVAILABLE",
	raft.RecordBatchTooLarge:  "RECORD_LIST_TOO_LARGE",
	raft.NotEnoughReplicas:    "NOT_ENOUGH_REPLICAS",
	raft.ClusterAuthorization: "CLUSTER_AUTHORIZATION_FAILED", raft.UnsupportedVersion: "UNSUPPORTED_VERSION",
	raft.NotController: "NOT_CONTROLLER", raft.InvalidRequest: "INVALID_REQUEST",
	raft.OutOfOrderSequence: "OUT_OF_ORDER_SEQUENCE_NUMBER", raft.InvalidProducerEpoch: "INVALID_PRODUCER_EPOCH",
	raft.KafkaStorageError: "KAFKA_STORAGE_ERROR", raft.UnknownProducerID: "UNKNOWN_PRODUCER_ID",
	FetchSessionNotFound: "FETCH_SESSION_ID_NOT_FOUND", raft.FencedLeaderEpoch: "FENCED_LEADER_EPOCH",
	raft.UnknownLeaderEpoch: "UNKNOWN_LEADER_EPOCH", raft.OffsetNotAvailable: "OFFSET_NOT_AVAILABLE",
	raft.InvalidRecord: "INVALID_RECORD", raft.ThrottlingQuotaExceeded: "THROTTLING_QUOTA_EXCEEDED",
	raft.InvalidUpdateVersion: "INVALID_UPDATE_VERSION",
	raft.SnapshotNotFound:     "SNAPSHOT_NOT_FOUND", raft.PositionOutOfRange: "POSITION_OUT_OF_RANGE",
	raft.UnknownTopicID: "UNKNOWN_TOPIC_ID", raft.InconsistentClusterID: "INCONSISTENT_CLUSTER_ID",
	MismatchedEndpointType: "MISMATCHED_ENDPOINT_TYPE", UnsupportedEndpointType: "UNSUPPORTED_ENDPOINT_TYPE",
	raft.InvalidVoterKey: "INVALID_VOTER_KEY", raft.DuplicateVoter: "DUPLICATE_VOTER", raft.VoterNotFound: "VOTER_NOT_FOUND",
}

// ErrorName is Kafka's name of an error code.
func ErrorName(code raft.ErrorCode) string {
	if name, ok := errorNames[code]; ok {
		return name
	}
	if known := kerr.TypedErrorForCode(int16(code)); known != nil && known.Code == int16(code) {
		return known.Message // kerr has the names of the codes that errorNames lacks
	}
	return fmt.Sprintf("error %d", code)
}

// ErrorOf returns the error code of a client response: that of the quorum's partition, or the
// top-level one.
func ErrorOf(response any) raft.ErrorCode {
	switch r := response.(type) {
	case *ProduceResponse:
		return r.Error
	case *ClientFetchResponse:
		return r.Error
	case *ListOffsetsResponse:
		return r.Error
	case *MetadataResponse:
		return r.Error
	case *InitProducerIDResponse:
		return r.Error
	case *OffsetForLeaderEpochResponse:
		return r.Error
	case raft.DescribeQuorumResponse:
		return r.Error
	case *FindCoordinatorResponse:
		return r.Error
	case group.Response:
		return group.ErrorOf(r)
	default:
		return raft.NoError
	}
}
