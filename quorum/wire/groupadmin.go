package wire

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/group"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func (c *Codec) decodeConsumerHeartbeat(r *Request, req *kmsg.ConsumerGroupHeartbeatRequest) {
	beat := group.ConsumerHeartbeat{
		Group: req.Group, Member: req.MemberID, Epoch: req.MemberEpoch, Instance: deref(req.InstanceID),
		RebalanceTimeout: max(milliseconds(req.RebalanceTimeoutMillis), 0),
		Topics:           req.SubscribedTopicNames, Regex: req.SubscribedTopicRegex, Assignor: deref(req.ServerAssignor),
	}
	if req.Topics != nil {
		beat.Has = new(false)
		for _, t := range req.Topics {
			*beat.Has = *beat.Has || t.TopicID == c.TopicID && len(t.Partitions) > 0
		}
	}
	r.Body = beat
}

func listOf(req *kmsg.ListGroupsRequest) group.List {
	return group.List{States: req.StatesFilter, Types: req.TypesFilter}
}

func (*Codec) decodeDescribeGroups(r *Request, req *kmsg.DescribeGroupsRequest) {
	r.Body, r.operations = group.Describe{Groups: deduplicate(req.Groups, itself)}, req.IncludeAuthorizedOperations
}

func (*Codec) decodeConsumerDescribe(r *Request, req *kmsg.ConsumerGroupDescribeRequest) {
	r.Body, r.operations = group.Describe{Groups: deduplicate(req.Groups, itself), Consumer: true}, req.IncludeAuthorizedOperations
}

func (*Codec) decodeDeleteGroups(r *Request, req *kmsg.DeleteGroupsRequest) {
	r.Body = group.Delete{Groups: req.Groups}
	r.echo = &echo{deleteGroups: req.Groups}
}

func (c *Codec) decodeOffsetDelete(r *Request, req *kmsg.OffsetDeleteRequest) {
	for _, t := range req.Topics {
		e := topicEcho{name: t.Topic}
		for _, p := range t.Partitions {
			ours := c.named(t.Topic, p.Partition)
			if ours {
				r.Body = group.Delete{Groups: []string{req.Group}, OffsetsOnly: true}
			}
			e.partitions = append(e.partitions, partitionEcho{p.Partition, ours})
		}
		r.topics = append(r.topics, e)
	}
	if r.Body == nil {
		r.Answer = responseFrame(r.Header, offsetDeleteResponse(r, raft.NoError))
	}
}

// encodeGroupAdmin encodes the responses to group administration requests and to KIP-848 heartbeats.
func (c *Codec) encodeGroupAdmin(r *Request, response group.Response) Frame {
	switch resp := response.(type) {
	case group.ConsumerBeat:
		out := kmsg.NewPtrConsumerGroupHeartbeatResponse()
		out.ErrorCode = int16(resp.Error)
		out.ErrorMessage = message(resp.Message)
		out.MemberID = message(resp.Member)
		out.MemberEpoch = resp.Epoch
		out.HeartbeatIntervalMillis = int32(resp.Interval.Milliseconds())
		if resp.Has != nil {
			out.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
			if *resp.Has {
				out.Assignment.Topics = []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{{TopicID: c.TopicID, Partitions: []int32{0}}}
			}
		}
		return responseFrame(r.Header, out)
	case group.Listed:
		out := kmsg.NewPtrListGroupsResponse()
		out.ErrorCode = int16(resp.Error)
		for _, g := range resp.Groups {
			out.Groups = append(out.Groups, kmsg.ListGroupsResponseGroup{Group: g.Group, ProtocolType: g.ProtocolType, GroupState: g.State, GroupType: g.Type})
		}
		return responseFrame(r.Header, out)
	case group.Described:
		if r.Key == ConsumerGroupDescribe {
			return responseFrame(r.Header, c.consumerDescribeResponse(r, resp))
		}
		return responseFrame(r.Header, describeGroupsResponse(r, resp))
	case group.Deleted:
		if r.Key == OffsetDelete {
			return responseFrame(r.Header, offsetDeleteResponse(r, resp.Errors[0]))
		}
		out := kmsg.NewPtrDeleteGroupsResponse()
		for i, name := range r.echo.deleteGroups {
			out.Groups = append(out.Groups, kmsg.DeleteGroupsResponseGroup{Group: name, ErrorCode: int16(resp.Errors[i])})
		}
		return responseFrame(r.Header, out)
	// encodeGroup encodes these, so they never get here.
	case group.Joined, group.Synced, group.Beat, group.Left, group.Committed, group.Fetched:
	}
	panic(fmt.Sprintf("wire: cannot encode %T", response))
}

// unknownGroupSince is the first version of DescribeGroups with an error code for an unknown group.
// Earlier versions report the state Dead.
const unknownGroupSince = 6

func describeGroupsResponse(r *Request, d group.Described) kmsg.Response {
	out := kmsg.NewPtrDescribeGroupsResponse()
	for _, g := range d.Groups {
		each := kmsg.NewDescribeGroupsResponseGroup()
		each.ErrorCode = int16(g.Error)
		each.ErrorMessage = message(g.Message)
		each.Group = g.Group
		each.State = g.State
		each.ProtocolType = g.ProtocolType
		each.Protocol = g.Protocol
		if g.Error == group.GroupIDNotFound && r.Version < unknownGroupSince {
			each.ErrorCode = 0
		}
		each.AuthorizedOperations = onGroup.authorized(r.Sender, r.operations && each.ErrorCode == 0)
		for _, m := range g.Members {
			each.Members = append(each.Members, kmsg.DescribeGroupsResponseGroupMember{
				MemberID: m.Member, InstanceID: message(m.Instance), ClientID: m.Client.ID, ClientHost: m.Client.Host,
				ProtocolMetadata: m.Metadata, MemberAssignment: m.Assignment,
			})
		}
		out.Groups = append(out.Groups, each)
	}
	return out
}

func (c *Codec) consumerDescribeResponse(r *Request, d group.Described) kmsg.Response {
	out := kmsg.NewPtrConsumerGroupDescribeResponse()
	for _, g := range d.Groups {
		each := kmsg.NewConsumerGroupDescribeResponseGroup()
		each.ErrorCode = int16(g.Error)
		each.ErrorMessage = message(g.Message)
		each.Group = g.Group
		each.State = g.State
		each.Epoch = g.Epoch
		each.AssignmentEpoch = g.Epoch
		each.AssignorName = "uniform"
		each.AuthorizedOperations = onGroup.authorized(r.Sender, r.operations && g.Error == raft.NoError)
		for _, m := range g.Members {
			member := kmsg.NewConsumerGroupDescribeResponseGroupMember()
			member.MemberID = m.Member
			member.InstanceID = message(m.Instance)
			member.MemberEpoch = m.Epoch
			member.ClientID, member.ClientHost = m.Client.ID, m.Client.Host
			member.SubscribedTopics, member.SubscribedTopicRegex = m.Topics, message(m.Regex)
			member.Assignment, member.TargetAssignment = c.assignment(m.Has), c.assignment(m.Target)
			member.MemberType = newerMember
			each.Members = append(each.Members, member)
		}
		out.Groups = append(out.Groups, each)
	}
	return out
}

// newerMember is the member type of the KIP-848 consumer protocol.
const newerMember = 1

// assignment returns an assignment of the quorum's only partition if has is true, and an empty one
// otherwise.
func (c *Codec) assignment(has bool) kmsg.Assignment {
	if !has {
		return kmsg.Assignment{}
	}
	return kmsg.Assignment{TopicPartitions: []kmsg.AssignmentTopicPartition{{TopicID: c.TopicID, Topic: c.Topic, Partitions: []int32{0}}}}
}

// offsetDeleteResponse reports GROUP_SUBSCRIBED_TO_TOPIC and unknown partitions per partition, and all
// other errors at the top level.
func offsetDeleteResponse(r *Request, code raft.ErrorCode) kmsg.Response {
	out := kmsg.NewPtrOffsetDeleteResponse()
	if code != raft.NoError && code != group.GroupSubscribedToTopic {
		out.ErrorCode = int16(code)
		return out
	}
	for _, t := range r.topics {
		topic := kmsg.OffsetDeleteResponseTopic{Topic: t.name}
		for _, e := range t.partitions {
			p := kmsg.OffsetDeleteResponseTopicPartition{Partition: e.index, ErrorCode: int16(code)}
			if !e.ours {
				p.ErrorCode = int16(raft.UnknownTopicOrPartition)
			}
			topic.Partitions = append(topic.Partitions, p)
		}
		out.Topics = append(out.Topics, topic)
	}
	return out
}
