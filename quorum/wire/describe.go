package wire

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// kafkaMetadataTopic is the name by which Kafka's tools ask for any quorum, whatever the name of its topic.
const kafkaMetadataTopic = "__cluster_metadata"

// decodeDescribeQuorum decodes a DescribeQuorum request. Unless it names exactly the quorum's
// partition, it is answered here with an error for each partition.
func (c *Codec) decodeDescribeQuorum(r *Request, body []byte) error {
	req := kmsg.NewPtrDescribeQuorumRequest()
	if err := read(r.Header, body, req); err != nil {
		return err
	}
	if len(req.Topics) == 1 && len(req.Topics[0].Partitions) == 1 && req.Topics[0].Partitions[0].Partition == 0 {
		if name := req.Topics[0].Topic; name == c.Topic || name == kafkaMetadataTopic {
			r.Body = raft.DescribeQuorumRequest{}
			r.topics = []topicEcho{{name: name}}
			return nil
		}
	}
	resp := kmsg.NewPtrDescribeQuorumResponse()
	for _, t := range req.Topics {
		topic := kmsg.DescribeQuorumResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out := kmsg.NewDescribeQuorumResponseTopicPartition()
			out.Partition, out.ErrorCode = p.Partition, int16(raft.UnknownTopicOrPartition)
			out.ErrorMessage = new(fmt.Sprintf("this quorum keeps partition 0 of topic %s", c.Topic))
			topic.Partitions = append(topic.Partitions, out)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	r.Answer = responseFrame(r.Header, resp)
	return nil
}

func describeQuorum(r *Request, d raft.DescribeQuorumResponse, x Extra) kmsg.Response {
	resp := kmsg.NewPtrDescribeQuorumResponse()
	p := kmsg.NewDescribeQuorumResponseTopicPartition()
	p.ErrorCode = int16(d.Error)
	p.LeaderID = int32(d.Leader)
	p.LeaderEpoch = int32(d.Epoch)
	p.HighWatermark = d.HighWatermark
	p.CurrentVoters, p.Observers = replicaStates(d.Voters, x), replicaStates(d.Observers, x)
	resp.Topics = []kmsg.DescribeQuorumResponseTopic{{Topic: r.topics[0].name, Partitions: []kmsg.DescribeQuorumResponseTopicPartition{p}}}
	for _, v := range d.Nodes {
		node := kmsg.DescribeQuorumResponseNode{NodeID: int32(v.Key.ID)}
		for _, e := range v.Endpoints {
			node.Listeners = append(node.Listeners, kmsg.DescribeQuorumResponseNodeListener{Name: e.Name, Host: e.Host, Port: e.Port})
		}
		resp.Nodes = append(resp.Nodes, node)
	}
	return resp
}

func replicaStates(progress []raft.ReplicaProgress, x Extra) []kmsg.DescribeQuorumResponseTopicPartitionReplicaState {
	out := make([]kmsg.DescribeQuorumResponseTopicPartitionReplicaState, 0, len(progress))
	for _, p := range progress {
		out = append(out, kmsg.DescribeQuorumResponseTopicPartitionReplicaState{
			ReplicaID: int32(p.Key.ID), ReplicaDirectoryID: p.Key.DirectoryID, LogEndOffset: p.LogEnd,
			LastFetchTimestamp: wallMillis(p.LastFetch, x), LastCaughtUpTimestamp: wallMillis(p.LastCaughtUp, x),
		})
	}
	return out
}

// wallMillis converts the Raft core's monotonic time to Unix milliseconds. It never returns a time in
// the future, because Kafka's quorum tool rejects that.
func wallMillis(at raft.Instant, x Extra) int64 {
	if at < 0 {
		return -1
	}
	return x.Wall.Add(-max(time.Duration(x.Now-at), 0)).UnixMilli()
}

// decodeDescribeCluster decodes the request for the members' addresses. Following KIP-919, the
// controller listener describes controllers and the client listener describes brokers.
func (c *Codec) decodeDescribeCluster(r *Request, body []byte) error {
	req := kmsg.NewPtrDescribeClusterRequest()
	if err := read(r.Header, body, req); err != nil {
		return err
	}
	own, other := c.endpointType(), EndpointBrokers+EndpointControllers-c.endpointType()
	resp := kmsg.NewPtrDescribeClusterResponse()
	resp.ClusterID = c.ClusterID
	resp.ControllerID = -1
	resp.EndpointType = req.EndpointType
	switch {
	case r.Version == 0 && c.Serves == Peers:
		resp.ErrorCode = int16(raft.InvalidRequest)
		resp.ErrorMessage = new("controllers are described from version 1 on")
	case req.EndpointType == own:
		r.Body, r.clusterOperations = &DescribeClusterRequest{}, req.IncludeClusterAuthorizedOperations
		return nil
	case req.EndpointType == other:
		resp.ErrorCode = int16(MismatchedEndpointType)
		resp.ErrorMessage = new(fmt.Sprintf("listener %s describes endpoints of type %d", c.Listener, own))
	default:
		resp.ErrorCode = int16(UnsupportedEndpointType)
		resp.ErrorMessage = new(fmt.Sprintf("endpoint type %d is not known", req.EndpointType))
	}
	r.Answer = responseFrame(r.Header, resp)
	return nil
}

func (c *Codec) endpointType() int8 {
	if c.Serves == Peers {
		return EndpointControllers
	}
	return EndpointBrokers
}

func (c *Codec) describeCluster(r *Request, d *DescribeClusterResponse) kmsg.Response {
	resp := kmsg.NewPtrDescribeClusterResponse()
	resp.EndpointType = c.endpointType()
	resp.ClusterID = c.ClusterID
	resp.ControllerID = -1
	resp.ErrorCode = int16(d.Error)
	resp.ClusterAuthorizedOperations = onCluster.authorized(r.Sender, r.clusterOperations && d.Error == raft.NoError)
	for _, n := range d.Nodes {
		resp.Brokers = append(resp.Brokers, kmsg.DescribeClusterResponseBroker{NodeID: int32(n.ID), Host: n.Host, Port: int32(n.Port), Rack: message(n.Rack)})
		if n.ID == d.Controller {
			resp.ControllerID = int32(n.ID)
		}
	}
	return resp
}

// DescribeQuorumFrame builds the request that forwards a client's DescribeQuorum. It keeps the
// client's version, correlation ID and topic name, so that the response can be relayed unchanged.
func DescribeQuorumFrame(r *Request, clientID string) []byte {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: r.topics[0].name, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	h := r.Header
	h.ClientID = clientID
	return requestFrame(h, req)
}

// Relay adds the length prefix to a response frame.
func Relay(response []byte) Frame {
	return Frame{binary.BigEndian.AppendUint32(nil, uint32(len(response))), response}
}
