package wire

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// TestDescribeQuorum: C-223. Each version carries its own fields; what it does not know is left out.
func TestDescribeQuorum(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	x := Extra{Now: raft.Instant(10 * time.Second), Wall: now}
	response := raft.DescribeQuorumResponse{
		Leader: 1, Epoch: 7, HighWatermark: 40,
		Voters: []raft.ReplicaProgress{
			{Key: raft.ReplicaKey{ID: 1, DirectoryID: d1}, LogEnd: 42, LastFetch: x.Now, LastCaughtUp: x.Now},
			{Key: raft.ReplicaKey{ID: 2, DirectoryID: d2}, LogEnd: 41, LastFetch: raft.Instant(8 * time.Second), LastCaughtUp: raft.Instant(20 * time.Second)},
		},
		Observers: []raft.ReplicaProgress{{Key: raft.ReplicaKey{ID: 1000}, LogEnd: -1, LastFetch: -1, LastCaughtUp: -1}},
		Nodes:     []raft.Voter{{Key: raft.ReplicaKey{ID: 1}, Endpoints: q1}},
	}
	for _, c := range []*Codec{peerCodec(), clientCodec()} {
		versions(t, c.Serves, DescribeQuorum, func(t *testing.T, version int16) {
			req := kmsg.NewPtrDescribeQuorumRequest()
			req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: c.Topic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
			_, resp := answer(t, c, req, version, response, x)
			got := resp.(*kmsg.DescribeQuorumResponse)
			p := got.Topics[0].Partitions[0]
			if p.LeaderID != 1 || p.HighWatermark != 40 || len(p.CurrentVoters) != 2 || len(p.Observers) != 1 {
				t.Errorf("response %+v", p)
			}
			if version >= 1 {
				// Never in the future: Kafka's tool refuses that.
				times := []int64{p.CurrentVoters[0].LastFetchTimestamp, p.CurrentVoters[1].LastFetchTimestamp, p.CurrentVoters[1].LastCaughtUpTimestamp, p.Observers[0].LastFetchTimestamp}
				if want := []int64{1_000_000, 998_000, 1_000_000, -1}; !slices.Equal(times, want) {
					t.Errorf("times %v, want %v", times, want)
				}
			}
			// The times came with version 1; directories, listeners and messages with version 2.
			for _, r := range slices.Concat(p.CurrentVoters, p.Observers) {
				if version < 1 && (r.LastFetchTimestamp != -1 || r.LastCaughtUpTimestamp != -1) {
					t.Errorf("replica %d has times %d and %d", r.ReplicaID, r.LastFetchTimestamp, r.LastCaughtUpTimestamp)
				}
				if version < 2 && r.ReplicaDirectoryID != ([16]byte{}) {
					t.Errorf("replica %d has directory %v", r.ReplicaID, r.ReplicaDirectoryID)
				}
			}
			if version < 2 && (len(got.Nodes) != 0 || got.ErrorMessage != nil || p.ErrorMessage != nil) {
				t.Errorf("nodes %+v, messages %v and %v", got.Nodes, got.ErrorMessage, p.ErrorMessage)
			}
			if version >= 2 && (len(got.Nodes) != 1 || got.Nodes[0].Listeners[0].Host != "q-1" || p.CurrentVoters[1].ReplicaDirectoryID != d2) {
				t.Errorf("nodes %+v", got.Nodes)
			}
			_, resp = answer(t, c, req, version, raft.DescribeQuorumResponse{Error: raft.NotLeaderOrFollower, Leader: -1}, x)
			if got := resp.(*kmsg.DescribeQuorumResponse); got.ErrorCode != 0 || got.Topics[0].Partitions[0].ErrorCode != 6 {
				t.Errorf("not the leader: %+v", got)
			}
			req.Topics[0].Topic = "t"
			_, resp = answer(t, c, req, version, nil, x)
			if got := resp.(*kmsg.DescribeQuorumResponse); got.Topics[0].Partitions[0].ErrorCode != 3 {
				t.Errorf("another topic: %+v", got)
			}
		})
	}
}

// TestDescribeCluster: each listener answers for its own kind and says which (KIP-919).
func TestDescribeCluster(t *testing.T) {
	response := &DescribeClusterResponse{Controller: 1, Nodes: []Node{{ID: 1, Host: "q-1", Port: 9093}}}
	for _, test := range []struct {
		codec     *Codec
		version   int16
		kind      int8
		wantError raft.ErrorCode
	}{
		{peerCodec(), 1, EndpointControllers, 0},
		{peerCodec(), 2, EndpointControllers, 0},
		{peerCodec(), 2, EndpointBrokers, MismatchedEndpointType},
		{peerCodec(), 2, 3, UnsupportedEndpointType},
		{peerCodec(), 0, EndpointBrokers, raft.InvalidRequest},
		{clientCodec(), 0, EndpointBrokers, 0},
		{clientCodec(), 2, EndpointBrokers, 0},
		{clientCodec(), 2, EndpointControllers, MismatchedEndpointType},
		{clientCodec(), 2, 3, UnsupportedEndpointType},
	} {
		t.Run(fmt.Sprintf("%s v%d type %d", test.codec.Listener, test.version, test.kind), func(t *testing.T) {
			req := kmsg.NewPtrDescribeClusterRequest()
			req.EndpointType = test.kind
			var body any
			if test.wantError == 0 {
				body = response
			}
			_, resp := answer(t, test.codec, req, test.version, body, Extra{})
			got := resp.(*kmsg.DescribeClusterResponse)
			if got.ErrorCode != int16(test.wantError) {
				t.Fatalf("error %d, want %d", got.ErrorCode, test.wantError)
			}
			if test.wantError == 0 && (got.ControllerID != 1 || len(got.Brokers) != 1 || got.ClusterID != "clusterA" || test.version >= 1 && got.EndpointType != test.kind) {
				t.Errorf("response %+v", got)
			}
		})
	}
	// A leader that is not in the list is not named, because clients could not find it.
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType = EndpointControllers
	_, resp := answer(t, peerCodec(), req, 2, &DescribeClusterResponse{Controller: 7, Nodes: response.Nodes}, Extra{})
	if got := resp.(*kmsg.DescribeClusterResponse).ControllerID; got != -1 {
		t.Errorf("controller %d, want -1", got)
	}
}
