package wire

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// echo holds the parts of a request that its response repeats, for the requests that need something
// other than Request.topics. It is allocated separately, so that a Produce or a Fetch stays small.
type echo struct {
	metadataTopics    []metadataEcho
	coordinatorKeys   []string
	offsetFetchGroups []offsetFetchEcho
	deleteGroups      []string
	describeConfigs   *kmsg.DescribeConfigsRequest
}

// topicEcho is a topic of a client's request, to be repeated in the response.
type topicEcho struct {
	name       string
	id         raft.UUID
	partitions []partitionEcho
}

type partitionEcho struct {
	index int32
	ours  bool
}

// metadataEcho is a topic that a Metadata request names, by name or ID. The response repeats it.
type metadataEcho struct {
	name *string
	id   raft.UUID
	ours bool
}

// offsetFetchEcho is one group of an OffsetFetch with the requested topics. Nil topics means all that
// the group has committed.
type offsetFetchEcho struct {
	group  string
	topics []topicEcho
}
