package wire

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/group"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Groups have one coordinator, whatever their names. Transactions have none.
func TestFindCoordinator(t *testing.T) {
	versions(t, Clients, FindCoordinator, func(t *testing.T, version int16) {
		found := func(response *FindCoordinatorResponse, kind int8) kmsg.FindCoordinatorResponseCoordinator {
			req := kmsg.NewPtrFindCoordinatorRequest()
			req.CoordinatorKey, req.CoordinatorKeys, req.CoordinatorType = "a", []string{"a", "b"}, kind
			var body any
			if response != nil {
				body = response
			}
			_, resp := answer(t, clientCodec(), req, version, body, Extra{})
			got := resp.(*kmsg.FindCoordinatorResponse)
			if version < 4 {
				return kmsg.FindCoordinatorResponseCoordinator{NodeID: got.NodeID, Host: got.Host, Port: got.Port, ErrorCode: got.ErrorCode}
			}
			if len(got.Coordinators) != 2 || got.Coordinators[0].Key != "a" || got.Coordinators[1].Key != "b" {
				t.Errorf("coordinators %+v", got.Coordinators)
			}
			return got.Coordinators[1]
		}
		if c := found(&FindCoordinatorResponse{Coordinator: Node{ID: 2, Host: "q-2", Port: 9092}}, 0); c.NodeID != 2 || c.Host != "q-2" || c.Port != 9092 || c.ErrorCode != 0 {
			t.Errorf("of a group: %+v", c)
		}
		if version >= 1 {
			if c := found(nil, 1); c.NodeID != -1 || c.ErrorCode != int16(raft.ClusterAuthorization) {
				t.Errorf("of transactions: %+v", c)
			}
		}
	})
}

// Group requests and responses are the same in all versions, except for the fields that a version
// lacks.
func TestMembersOfGroups(t *testing.T) {
	c := clientCodec()
	instance := "i"
	t.Run("JoinGroup", func(t *testing.T) {
		versions(t, Clients, JoinGroup, func(t *testing.T, version int16) {
			req := kmsg.NewPtrJoinGroupRequest()
			req.Group, req.MemberID, req.InstanceID, req.ProtocolType = "g", "m", &instance, "consumer"
			req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = 45000, 300000
			req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: []byte("topics")}}
			joined := group.Joined{
				Member: "m", Generation: 7, ProtocolType: "consumer", Protocol: "range", Leader: "m",
				Members: []group.JoinedMember{{Member: "m", Instance: "i", Metadata: []byte("topics")}},
			}
			r, resp := answer(t, c, req, version, joined, Extra{})
			want := group.Join{
				Group: "g", Member: "m", Instance: "i", ProtocolType: "consumer", SessionTimeout: 45 * time.Second, RebalanceTimeout: 5 * time.Minute,
				Protocols: []group.Protocol{{Name: "range", Metadata: []byte("topics")}}, WantsMemberIDOnly: version >= 4,
			}
			if version < 5 {
				want.Instance = ""
			}
			if version < 1 {
				want.RebalanceTimeout = want.SessionTimeout
			}
			if diff := cmp.Diff(want, r.Body); diff != "" {
				t.Errorf("request (-want +got)\n%s", diff)
			}
			got := resp.(*kmsg.JoinGroupResponse)
			if got.Generation != 7 || *got.Protocol != "range" || got.LeaderID != "m" || got.MemberID != "m" || len(got.Members) != 1 || string(got.Members[0].ProtocolMetadata) != "topics" {
				t.Errorf("response %+v", got)
			}
		})
	})
	t.Run("SyncGroup", func(t *testing.T) {
		versions(t, Clients, SyncGroup, func(t *testing.T, version int16) {
			req := kmsg.NewPtrSyncGroupRequest()
			req.Group, req.MemberID, req.Generation, req.ProtocolType = "g", "m", 7, new("consumer")
			req.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: "m", MemberAssignment: []byte("all")}}
			r, resp := answer(t, c, req, version, group.Synced{ProtocolType: "consumer", Protocol: "range", Assignment: []byte("all")}, Extra{})
			want := group.Sync{Group: "g", Member: "m", Generation: 7, Assignments: []group.Assignment{{Member: "m", Assignment: []byte("all")}}}
			if version >= 5 {
				want.ProtocolType = "consumer"
			}
			if diff := cmp.Diff(want, r.Body); diff != "" {
				t.Errorf("request (-want +got)\n%s", diff)
			}
			if got := resp.(*kmsg.SyncGroupResponse); string(got.MemberAssignment) != "all" {
				t.Errorf("response %+v", got)
			}
		})
	})
	t.Run("Heartbeat", func(t *testing.T) {
		versions(t, Clients, Heartbeat, func(t *testing.T, version int16) {
			req := kmsg.NewPtrHeartbeatRequest()
			req.Group, req.MemberID, req.Generation = "g", "m", 7
			r, resp := answer(t, c, req, version, group.Beat{Error: group.RebalanceInProgress}, Extra{})
			if diff := cmp.Diff(group.Heartbeat{Group: "g", Member: "m", Generation: 7}, r.Body); diff != "" {
				t.Errorf("request (-want +got)\n%s", diff)
			}
			if got := resp.(*kmsg.HeartbeatResponse); got.ErrorCode != 27 {
				t.Errorf("response %+v", got)
			}
		})
	})
	t.Run("LeaveGroup", func(t *testing.T) {
		versions(t, Clients, LeaveGroup, func(t *testing.T, version int16) {
			req := kmsg.NewPtrLeaveGroupRequest()
			req.Group, req.MemberID = "g", "m"
			req.Members = []kmsg.LeaveGroupRequestMember{{MemberID: "m"}}
			r, resp := answer(t, c, req, version, group.Left{Members: []group.Leaver{{Member: "m", Error: group.UnknownMemberID}}}, Extra{})
			if diff := cmp.Diff(group.Leave{Group: "g", Members: []group.Leaver{{Member: "m"}}}, r.Body); diff != "" {
				t.Errorf("request (-want +got)\n%s", diff)
			}
			got := resp.(*kmsg.LeaveGroupResponse)
			code := got.ErrorCode
			if version >= 3 && code == 0 {
				code = got.Members[0].ErrorCode
			}
			if code != 25 {
				t.Errorf("response %+v", got)
			}
		})
	})
}

// Offsets are committed and fetched for the quorum's partition. Other partitions have none, and a
// commit for them fails.
func TestOffsets(t *testing.T) {
	c := clientCodec()
	t.Run("OffsetCommit", func(t *testing.T) {
		versions(t, Clients, OffsetCommit, func(t *testing.T, version int16) {
			req := kmsg.NewPtrOffsetCommitRequest()
			req.Group, req.MemberID, req.Generation = "g", "m", 7
			req.Topics = []kmsg.OffsetCommitRequestTopic{
				{Topic: "foreign", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}},
				{Topic: c.Topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 42, LeaderEpoch: 3, Metadata: new("note")}}},
			}
			r, resp := answer(t, c, req, version, group.Committed{}, Extra{})
			want := group.Commit{Group: "g", Member: "m", Generation: 7, Position: group.Position{Offset: 42, Epoch: 3, Metadata: "note"}, OldVersion: version < 9}
			if version < 6 {
				want.Position.Epoch = -1
			}
			if diff := cmp.Diff(want, r.Body); diff != "" {
				t.Errorf("request (-want +got)\n%s", diff)
			}
			got := resp.(*kmsg.OffsetCommitResponse)
			if got.Topics[0].Partitions[0].ErrorCode != 3 || got.Topics[1].Partitions[0].ErrorCode != 0 {
				t.Errorf("response %+v", got)
			}
			req.Topics = req.Topics[:1]
			if _, resp := answer(t, c, req, version, nil, Extra{}); resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode != 3 {
				t.Errorf("another topic alone: %+v", resp)
			}
		})
	})
	t.Run("OffsetFetch", func(t *testing.T) {
		versions(t, Clients, OffsetFetch, func(t *testing.T, version int16) {
			at := group.Position{Offset: 42, Epoch: 3, Metadata: "note"}
			ask := func(found group.FetchedGroup, topics ...string) []kmsg.OffsetFetchResponseGroupTopic {
				t.Helper()
				req := kmsg.NewPtrOffsetFetchRequest()
				req.Group = "g"
				one := kmsg.NewOffsetFetchRequestGroup()
				one.Group = "g"
				for _, topic := range topics {
					req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: topic, Partitions: []int32{0}})
					one.Topics = append(one.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic, Partitions: []int32{0}})
				}
				req.Groups = []kmsg.OffsetFetchRequestGroup{one}
				r, resp := answer(t, c, req, version, group.Fetched{Groups: []group.FetchedGroup{found}}, Extra{})
				if diff := cmp.Diff(group.Fetch{Groups: []group.FetchGroup{{Group: "g", Epoch: -1}}}, r.Body); diff != "" {
					t.Errorf("request (-want +got)\n%s", diff)
				}
				got := resp.(*kmsg.OffsetFetchResponse)
				if version >= 8 {
					return got.Groups[0].Topics
				}
				var all []kmsg.OffsetFetchResponseGroupTopic
				for _, topic := range got.Topics {
					one := kmsg.OffsetFetchResponseGroupTopic{Topic: topic.Topic}
					for _, p := range topic.Partitions {
						one.Partitions = append(one.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition(p))
					}
					all = append(all, one)
				}
				return all
			}
			got := ask(group.FetchedGroup{Position: at}, "foreign", c.Topic)
			if p := got[0].Partitions[0]; p.Offset != -1 || p.ErrorCode != 0 {
				t.Errorf("foreign partition %+v", p)
			}
			if p := got[1].Partitions[0]; p.Offset != 42 || *p.Metadata != "note" || version >= 5 && p.LeaderEpoch != 3 {
				t.Errorf("own partition %+v", p)
			}
			if version < 2 {
				return // this version has no null, so it cannot ask for all topics
			}
			if got := ask(group.FetchedGroup{Position: at}); len(got) != 1 || got[0].Topic != c.Topic || got[0].Partitions[0].Offset != 42 {
				t.Errorf("all that is committed: %+v", got)
			}
			if got := ask(group.FetchedGroup{Position: group.NoPosition}); len(got) != 0 {
				t.Errorf("all, of a group that has committed nothing: %+v", got)
			}
		})
	})
}

// Deleting an offset of an unknown topic fails with an error that the tool displays.
func TestOffsetDeleteOfForeignTopics(t *testing.T) {
	c := clientCodec()
	req := kmsg.NewPtrOffsetDeleteRequest()
	ask := func(response any, topics ...string) (codes []int16) {
		req.Topics = nil
		for _, name := range topics {
			req.Topics = append(req.Topics, kmsg.OffsetDeleteRequestTopic{Topic: name, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}})
		}
		_, resp := answer(t, c, req, 0, response, Extra{})
		for _, topic := range resp.(*kmsg.OffsetDeleteResponse).Topics {
			codes = append(codes, topic.Partitions[0].ErrorCode)
		}
		return codes
	}
	if got := ask(nil, "foreign"); !slices.Equal(got, []int16{int16(raft.UnknownTopicOrPartition)}) {
		t.Errorf("a foreign topic alone: %v", got)
	}
	if got := ask(group.Deleted{Errors: []raft.ErrorCode{0}}, "foreign", c.Topic); !slices.Equal(got, []int16{int16(raft.UnknownTopicOrPartition), 0}) {
		t.Errorf("a foreign topic and ours: %v", got)
	}
}

// An error for the whole request reaches the client, in whichever field the version has for it.
func TestRefusedGroups(t *testing.T) {
	c := clientCodec()
	for _, key := range []int16{
		JoinGroup, SyncGroup, Heartbeat, LeaveGroup, OffsetCommit, OffsetFetch,
		ListGroups, DescribeGroups, DeleteGroups, OffsetDelete, ConsumerGroupHeartbeat, ConsumerGroupDescribe,
	} {
		t.Run(KeyName(key), func(t *testing.T) {
			versions(t, Clients, key, func(t *testing.T, version int16) {
				req := sampleRequest(key, c)
				r, err := c.Decode(frameOf(req, version))
				if err != nil {
					t.Fatal(err)
				}
				_, resp := answer(t, c, req, version, group.Refuse(r.Body.(group.Request), raft.UnsupportedVersion), Extra{})
				if code := errorIn(resp); code != int16(raft.UnsupportedVersion) {
					t.Errorf("error %d in %+v", code, resp)
				}
			})
		})
	}
}

func errorIn(resp kmsg.Response) int16 {
	switch resp := resp.(type) {
	case *kmsg.JoinGroupResponse:
		return resp.ErrorCode
	case *kmsg.SyncGroupResponse:
		return resp.ErrorCode
	case *kmsg.HeartbeatResponse:
		return resp.ErrorCode
	case *kmsg.LeaveGroupResponse:
		return resp.ErrorCode
	case *kmsg.OffsetCommitResponse:
		return resp.Topics[0].Partitions[0].ErrorCode
	case *kmsg.OffsetFetchResponse:
		switch {
		case resp.Version >= 8:
			return resp.Groups[0].ErrorCode
		case resp.Version >= 2:
			return resp.ErrorCode
		}
		return resp.Topics[0].Partitions[0].ErrorCode
	case *kmsg.ListGroupsResponse:
		return resp.ErrorCode
	case *kmsg.DescribeGroupsResponse:
		return resp.Groups[0].ErrorCode
	case *kmsg.DeleteGroupsResponse:
		return resp.Groups[0].ErrorCode
	case *kmsg.OffsetDeleteResponse:
		return resp.ErrorCode
	case *kmsg.ConsumerGroupHeartbeatResponse:
		return resp.ErrorCode
	case *kmsg.ConsumerGroupDescribeResponse:
		return resp.Groups[0].ErrorCode
	}
	return 0
}

// The consumer protocol (KIP-848) identifies topics by id. Fields that a member omits stay unchanged.
func TestConsumerGroupHeartbeat(t *testing.T) {
	c := clientCodec()
	versions(t, Clients, ConsumerGroupHeartbeat, func(t *testing.T, version int16) {
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Group, req.MemberID, req.MemberEpoch, req.RebalanceTimeoutMillis = "g", "m", 4, -1
		r, resp := answer(t, c, req, version, group.ConsumerBeat{Member: "m", Epoch: 5, Interval: time.Second}, Extra{})
		if diff := cmp.Diff(group.ConsumerHeartbeat{Group: "g", Member: "m", Epoch: 4}, r.Body); diff != "" {
			t.Errorf("without news (-want +got)\n%s", diff)
		}
		got := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
		if got.Assignment != nil || got.MemberEpoch != 5 || got.HeartbeatIntervalMillis != 1000 || *got.MemberID != "m" {
			t.Errorf("response %+v", got)
		}
		for _, has := range []bool{true, false} {
			req.Topics, req.SubscribedTopicNames = []kmsg.ConsumerGroupHeartbeatRequestTopic{}, []string{"t"}
			if has {
				req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: c.TopicID, Partitions: []int32{0}}}
			}
			r, resp := answer(t, c, req, version, group.ConsumerBeat{Has: &has}, Extra{})
			if diff := cmp.Diff(group.ConsumerHeartbeat{Group: "g", Member: "m", Epoch: 4, Topics: []string{"t"}, Has: &has}, r.Body); diff != "" {
				t.Errorf("has it: %v (-want +got)\n%s", has, diff)
			}
			if got := resp.(*kmsg.ConsumerGroupHeartbeatResponse).Assignment; got == nil || has != (len(got.Topics) == 1 && got.Topics[0].TopicID == c.TopicID) {
				t.Errorf("shall have it: %v, response %+v", has, got)
			}
		}
	})
}
