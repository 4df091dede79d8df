//go:build interop

package interop

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func findCoordinator(group string) kmsg.Request {
	return &kmsg.FindCoordinatorRequest{CoordinatorKey: group, CoordinatorKeys: []string{group}}
}

func (p *pair) commit(group, member string, generation int32) *kmsg.OffsetCommitRequest {
	partition := kmsg.OffsetCommitRequestTopicPartition{Offset: 3, LeaderEpoch: p.epoch(), Metadata: new("m")}
	return &kmsg.OffsetCommitRequest{
		Group: group, MemberID: member, Generation: generation, RetentionTimeMillis: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: p.topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{partition}}},
	}
}

func (p *pair) committed(group string) kmsg.Request {
	return &kmsg.OffsetFetchRequest{
		Group: group, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: p.topic, Partitions: []int32{0}}},
		Groups: []kmsg.OffsetFetchRequestGroup{{
			Group: group, MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: p.topic, Partitions: []int32{0}}},
		}},
	}
}

func (p *pair) join(group, member string) *kmsg.JoinGroupRequest {
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{p.topic}}
	return &kmsg.JoinGroupRequest{
		Group: group, MemberID: member, ProtocolType: "consumer", SessionTimeoutMillis: 120_000, RebalanceTimeoutMillis: 120_000,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
	}
}

func leave(group, member string) kmsg.Request {
	return &kmsg.LeaveGroupRequest{Group: group, MemberID: member, Members: []kmsg.LeaveGroupRequestMember{{MemberID: member}}}
}

// askGroups uses one group at a time, and deletes it afterwards.
func (p *pair) askGroups() {
	p.await("the coordinator", func() bool {
		r, err := exchange(p.leader, 7, p.committed("g"))
		return err == nil && r.(*kmsg.OffsetFetchResponse).ErrorCode == 0
	})
	p.ask("group", findCoordinator("g"))
	p.askWithoutMembers("g")
	for _, version := range []int16{0, 5, 9} {
		p.askClassic("g", version)
	}
	p.askConsumer("g")
}

// describeGroup asks for the group in every way.
func (p *pair) describeGroup(state, group string) {
	p.ask(state, &kmsg.ListGroupsRequest{})
	p.askSince(5, state+"-by-type", &kmsg.ListGroupsRequest{TypesFilter: []string{"consumer"}})
	p.ask(state, &kmsg.DescribeGroupsRequest{Groups: []string{group}, IncludeAuthorizedOperations: true})
	p.ask(state, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}, IncludeAuthorizedOperations: true})
	p.ask(state, p.committed(group))
}

func (p *pair) askWithoutMembers(group string) {
	remove := &kmsg.DeleteGroupsRequest{Groups: []string{group}}
	p.describeGroup("unknown-group", group)
	for _, request := range []kmsg.Request{
		remove, p.commit(group, "one", 1), p.join(group, "one"), leave(group, "one"),
		&kmsg.HeartbeatRequest{Group: group, MemberID: "one", Generation: 1}, &kmsg.SyncGroupRequest{Group: group, MemberID: "one", Generation: 1},
	} {
		p.ask("unknown-group", request)
	}
	p.ask("without-members", p.commit(group, "", -1))
	large := p.commit(group, "", -1)
	large.Topics[0].Partitions[0].Metadata = new(strings.Repeat("m", 5000))
	p.ask("large-metadata", large)
	p.describeGroup("only-an-offset", group)
	p.ask("offset", &kmsg.OffsetDeleteRequest{Group: group, Topics: []kmsg.OffsetDeleteRequestTopic{{
		Topic: p.topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}},
	}}})
	p.ask("deleted-offset", p.committed(group))
	p.ask("empty", remove)
}

// askClassic runs a classic group whose member joins in the given version.
func (p *pair) askClassic(group string, version int16) {
	name := func(step string) string { return fmt.Sprint("classic-", version, "-", step) }
	join := func(step, member string) *kmsg.JoinGroupResponse {
		response, _ := p.askAt(p.leader, name(step), version, p.join(group, member))
		return response.(*kmsg.JoinGroupResponse)
	}
	joined := join("first", "")
	if joined.ErrorCode != 0 {
		joined = join("with-id", joined.MemberID)
	}
	member, generation := joined.MemberID, joined.Generation
	p.ask(name("before-sync"), p.commit(group, member, generation))
	p.ask(name("assign"), &kmsg.SyncGroupRequest{
		Group: group, MemberID: member, Generation: generation, ProtocolType: new("consumer"), Protocol: new("range"),
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: member, MemberAssignment: []byte{1}}},
	})
	for step, generation := range map[string]int32{"stable": generation, "wrong-generation": generation + 1} {
		p.ask(name(step), &kmsg.HeartbeatRequest{Group: group, MemberID: member, Generation: generation})
		p.ask(name(step), p.commit(group, member, generation))
	}
	p.ask(name("outsider"), p.commit(group, "", -1))
	p.ask(name("in-use"), &kmsg.DeleteGroupsRequest{Groups: []string{group}})
	other := p.join(group, "")
	other.Protocols[0].Name = "sticky"
	p.ask(name("other-protocol"), other)
	p.describeGroup(name("stable"), group)
	p.askAt(p.leader, name("member"), min(version, 5), leave(group, member))
	p.describeGroup(name("left"), group)
	p.ask(name("left"), &kmsg.DeleteGroupsRequest{Groups: []string{group}})
}

func (p *pair) askConsumer(group string) {
	type heartbeat = kmsg.ConsumerGroupHeartbeatRequest
	owned := []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: p.topicID, Partitions: []int32{0}}}
	beat := func(step string, r heartbeat) int32 {
		r.Group, r.MemberID, r.RebalanceTimeoutMillis = group, "one", -1
		if r.MemberEpoch == 0 {
			r.RebalanceTimeoutMillis, r.Topics = 120_000, owned[:0]
		}
		response, _ := p.askAt(p.leader, step, 1, &r)
		return response.(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch
	}
	beat("unknown-assignor", heartbeat{SubscribedTopicNames: []string{p.topic}, ServerAssignor: new("sticky")})
	first := beat("join", heartbeat{SubscribedTopicNames: []string{p.topic, otherTopic}})
	beat("acknowledge", heartbeat{MemberEpoch: first, Topics: owned})
	beat("steady", heartbeat{MemberEpoch: first})
	beat("newer-epoch", heartbeat{MemberEpoch: first + 5})
	second := beat("new-subscription", heartbeat{MemberEpoch: first, SubscribedTopicNames: []string{p.topic}})
	for step, epoch := range map[string]int32{"previous-epoch": first, "current-epoch": second, "newer-epoch": second + 1} {
		p.ask("consumer-"+step, p.commit(group, "one", epoch))
	}
	p.describeGroup("consumer-stable", group)
	beat("leave", heartbeat{MemberEpoch: -1})
	p.describeGroup("consumer-left", group)
	p.ask("consumer-left", &kmsg.DeleteGroupsRequest{Groups: []string{group}})
}
