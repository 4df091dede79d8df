package wire

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/group"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// No input may crash a member, or make it allocate much more than was sent. Every accepted request can
// be answered.
func FuzzDecodeRequest(f *testing.F) {
	for _, file := range []string{"dynamic.jsonl", "static.jsonl"} {
		for _, r := range recordedFrames(f, file) {
			if r.Direction == "request" {
				f.Add(true, r.raw)
			}
		}
	}
	c := clientCodec()
	for _, key := range []int16{
		Produce, Fetch, ListOffsets, Metadata, FindCoordinator, InitProducerID, OffsetForLeaderEpoch, DescribeCluster,
		OffsetCommit, OffsetFetch, JoinGroup, SyncGroup, Heartbeat, LeaveGroup, DescribeGroups, ListGroups, DeleteGroups,
		OffsetDelete, ConsumerGroupHeartbeat, ConsumerGroupDescribe,
	} {
		offered, _ := c.Serves.find(key)
		for version := offered.Min; version <= offered.Max; version++ {
			f.Add(false, frameOf(sampleRequest(key, c), version))
		}
	}
	for version := range int16(3) {
		f.Add(true, frameOf(kraftUpgrade(), version))
	}
	f.Fuzz(func(t *testing.T, peers bool, frame []byte) {
		c := clientCodec()
		if peers {
			c = peerCodec()
		}
		r, err := c.Decode(frame)
		if err != nil || r.Body == nil {
			return
		}
		var f Frame
		switch body := r.Body.(type) {
		case group.Request:
			f = c.Encode(r, group.Refuse(body, raft.NoError), Extra{})
		case kmsg.Request:
			f = c.Encode(r, body.ResponseKind(), Extra{})
		case *DescribeConfigsRequest:
			f = c.Encode(r, &DescribeConfigsResponse{}, Extra{})
		case *FindCoordinatorRequest:
			f = c.Encode(r, &FindCoordinatorResponse{}, Extra{})
		case *DescribeClusterRequest:
			f = c.Encode(r, &DescribeClusterResponse{}, Extra{})
		case *UpdateFeaturesRequest:
			f = c.Encode(r, &UpdateFeaturesResponse{}, Extra{})
		case *ProduceRequest:
			f = c.Encode(r, &ProduceResponse{}, Extra{})
		case *ClientFetchRequest:
			f = c.Encode(r, &ClientFetchResponse{}, Extra{Records: [][]byte{[]byte("r")}})
		case *ListOffsetsRequest:
			f = c.Encode(r, &ListOffsetsResponse{}, Extra{})
		case *MetadataRequest:
			f = c.Encode(r, &MetadataResponse{}, Extra{})
		case *InitProducerIDRequest:
			f = c.Encode(r, &InitProducerIDResponse{}, Extra{})
		case *OffsetForLeaderEpochRequest:
			f = c.Encode(r, &OffsetForLeaderEpochResponse{}, Extra{})
		case raft.DescribeQuorumRequest:
			f = c.Encode(r, raft.DescribeQuorumResponse{}, Extra{})
		case raft.AddRaftVoterRequest:
			f = c.Encode(r, raft.AddRaftVoterResponse{Error: raft.RequestTimedOut, Message: "why"}, Extra{})
		case raft.RemoveRaftVoterRequest:
			f = c.Encode(r, raft.RemoveRaftVoterResponse{}, Extra{})
		case raft.UpdateRaftVoterRequest:
			f = c.Encode(r, raft.UpdateRaftVoterResponse{}, Extra{})
		case raft.FetchRequest:
			f = c.Encode(r, raft.FetchResponse{}, Extra{Records: [][]byte{[]byte("r")}})
		default:
			f = c.Encode(r, topLevel(r.Key, raft.InvalidRequest), Extra{})
		}
		if len(f) == 0 {
			t.Fatalf("%v has no answer", r.Header)
		}
	})
}

// A faulty peer must not crash this member.
func FuzzDecodeResponse(f *testing.F) {
	for _, file := range []string{"dynamic.jsonl", "static.jsonl"} {
		for _, r := range recordedFrames(f, file) {
			if r.Direction == "response" && r.Key != ApiVersions {
				f.Add(r.Key, r.Version, r.raw)
			}
		}
	}
	c := peerCodec()
	f.Add(Fetch, int16(18), slices.Concat(c.Encode(&Request{Header: Header{Key: Fetch, Version: 18}}, raft.FetchResponse{}, Extra{Table: &MemberTable{Members: []Member{{Listeners: q1}}}})...)[4:])
	f.Fuzz(func(t *testing.T, key, version int16, frame []byte) {
		if version < 0 || version > 18 {
			return // we only send versions that we know
		}
		_, _ = c.DecodeResponse(Header{Key: key, Version: version}, frame)
	})
}

// sampleRequest is a client's request that names our partition.
func sampleRequest(key int16, c *Codec) kmsg.Request {
	req := kmsg.RequestForKey(key)
	switch req := req.(type) {
	case *kmsg.ProduceRequest:
		req.Acks = -1
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: c.Topic, TopicID: c.TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: []byte("records")}}}}
	case *kmsg.FetchRequest:
		return fetchRequest(c)
	case *kmsg.ListOffsetsRequest:
		req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: c.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: -2}}}}
	case *kmsg.MetadataRequest:
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: &c.Topic}}
	case *kmsg.FindCoordinatorRequest:
		req.CoordinatorKeys = []string{"g"}
	case *kmsg.JoinGroupRequest:
		req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: []byte("topics")}}
	case *kmsg.SyncGroupRequest:
		req.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: "m", MemberAssignment: []byte("all")}}
	case *kmsg.LeaveGroupRequest:
		req.Members = []kmsg.LeaveGroupRequestMember{{MemberID: "m"}}
	case *kmsg.OffsetCommitRequest:
		req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: c.Topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 42}}}}
	case *kmsg.DescribeGroupsRequest:
		req.Groups = []string{"g"}
	case *kmsg.DeleteGroupsRequest:
		req.Groups = []string{"g"}
	case *kmsg.ConsumerGroupDescribeRequest:
		req.Groups = []string{"g"}
	case *kmsg.OffsetDeleteRequest:
		req.Group, req.Topics = "g", []kmsg.OffsetDeleteRequestTopic{{Topic: c.Topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}}}
	case *kmsg.ConsumerGroupHeartbeatRequest:
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: c.TopicID, Partitions: []int32{0}}}
	case *kmsg.OffsetFetchRequest:
		req.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: c.Topic, Partitions: []int32{0}}}
		req.Groups = []kmsg.OffsetFetchRequestGroup{{Group: "g", Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: c.Topic, Partitions: []int32{0}}}}}
	case *kmsg.OffsetForLeaderEpochRequest:
		req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: c.Topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{LeaderEpoch: 1}}}}
	case *kmsg.DescribeClusterRequest:
		req.EndpointType = EndpointBrokers
	}
	return req
}

// FuzzDecodeLogin covers what a client can send on a TLS connection before it has authenticated.
func FuzzDecodeLogin(f *testing.F) {
	for version := range int16(2) {
		f.Add(frameOf(&kmsg.SASLHandshakeRequest{Mechanism: "SCRAM-SHA-512"}, version))
	}
	for version := range int16(3) {
		f.Add(frameOf(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("n,,n=user,r=nonce")}, version))
	}
	f.Add(frameOf(kmsg.NewPtrApiVersionsRequest(), 3))
	c := clientCodec()
	c.SASL = true
	f.Fuzz(func(t *testing.T, frame []byte) {
		r, err := c.Decode(frame)
		if err != nil {
			return
		}
		var response any
		switch body := r.Body.(type) {
		case *SaslHandshakeRequest:
			response = &SaslHandshakeResponse{Mechanisms: []string{body.Mechanism}}
		case *SaslAuthenticateRequest:
			response = &SaslAuthenticateResponse{Token: body.Token}
		default:
			return
		}
		if len(c.Encode(r, response, Extra{})) == 0 {
			t.Fatalf("%v has no response", r.Header)
		}
	})
}
