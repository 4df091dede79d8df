package wire

import (
	"bytes"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/group"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// joinOf and syncOf copy the bytes that the coordinator keeps, which would otherwise keep the whole frame in memory.
func joinOf(req *kmsg.JoinGroupRequest) group.Join {
	join := group.Join{
		Group: req.Group, Member: req.MemberID, Instance: deref(req.InstanceID), ProtocolType: req.ProtocolType,
		SessionTimeout:   milliseconds(req.SessionTimeoutMillis),
		RebalanceTimeout: milliseconds(req.RebalanceTimeoutMillis),
		// From version 4, a new member's first JoinGroup only obtains a member ID, and its second one joins. A
		// client that times out and retries thus leaves no ghost member (KIP-394).
		WantsMemberIDOnly: req.Version >= 4,
	}
	if req.Version == 0 {
		join.RebalanceTimeout = join.SessionTimeout
	}
	for _, p := range req.Protocols {
		join.Protocols = append(join.Protocols, group.Protocol{Name: p.Name, Metadata: bytes.Clone(p.Metadata)})
	}
	return join
}

func syncOf(req *kmsg.SyncGroupRequest) group.Sync {
	sync := group.Sync{
		Group: req.Group, Member: req.MemberID, Instance: deref(req.InstanceID), Generation: req.Generation,
		ProtocolType: deref(req.ProtocolType), Protocol: deref(req.Protocol),
	}
	for _, a := range req.GroupAssignment {
		sync.Assignments = append(sync.Assignments, group.Assignment{Member: a.MemberID, Assignment: bytes.Clone(a.MemberAssignment)})
	}
	return sync
}

func heartbeatOf(req *kmsg.HeartbeatRequest) group.Heartbeat {
	return group.Heartbeat{Group: req.Group, Member: req.MemberID, Instance: deref(req.InstanceID), Generation: req.Generation}
}

func leaveOf(req *kmsg.LeaveGroupRequest) group.Leave {
	leave := group.Leave{Group: req.Group}
	for _, m := range req.Members {
		leave.Members = append(leave.Members, group.Leaver{Member: m.MemberID, Instance: deref(m.InstanceID)})
	}
	if req.Version < 3 {
		leave.Members = []group.Leaver{{Member: req.MemberID}}
	}
	return leave
}

func (c *Codec) decodeFindCoordinator(r *Request, req *kmsg.FindCoordinatorRequest) {
	if r.Version < 4 {
		req.CoordinatorKeys = []string{req.CoordinatorKey}
	}
	r.echo = &echo{coordinatorKeys: req.CoordinatorKeys}
	if req.CoordinatorType == coordinatesGroups {
		r.Body = &FindCoordinatorRequest{}
		return
	}
	r.Answer = c.Encode(r, &FindCoordinatorResponse{
		// All clients treat this error as fatal, and most display its message.
		Error: raft.ClusterAuthorization, Coordinator: Node{ID: raft.None},
		Message: "this quorum has no transactions: leave out transactional.id, the producer is idempotent without it",
	}, Extra{})
}

// coordinatesGroups is FindCoordinator's key type for consumer groups.
const coordinatesGroups = 0

// findCoordinatorResponse names the same coordinator for every group in the request.
func findCoordinatorResponse(r *Request, f *FindCoordinatorResponse) kmsg.Response {
	out := kmsg.NewPtrFindCoordinatorResponse()
	n, port := f.Coordinator, int32(f.Coordinator.Port)
	if f.Error != raft.NoError {
		port = -1
	}
	out.ErrorCode = int16(f.Error)
	out.ErrorMessage = message(f.Message)
	out.NodeID = int32(n.ID)
	out.Host = n.Host
	out.Port = port
	for _, key := range r.echo.coordinatorKeys {
		out.Coordinators = append(out.Coordinators, kmsg.FindCoordinatorResponseCoordinator{
			Key: key, NodeID: int32(n.ID), Host: n.Host, Port: port, ErrorCode: int16(f.Error), ErrorMessage: message(f.Message),
		})
	}
	return out
}

// encodeGroup encodes the response to a consumer group request.
func (c *Codec) encodeGroup(r *Request, response group.Response) Frame {
	switch resp := response.(type) {
	case group.Joined:
		out := kmsg.NewPtrJoinGroupResponse()
		out.ErrorCode = int16(resp.Error)
		out.Generation = resp.Generation
		out.LeaderID = resp.Leader
		out.MemberID = resp.Member
		out.ProtocolType, out.Protocol = &resp.ProtocolType, &resp.Protocol
		for _, m := range resp.Members {
			out.Members = append(out.Members, kmsg.JoinGroupResponseMember{MemberID: m.Member, InstanceID: message(m.Instance), ProtocolMetadata: m.Metadata})
		}
		return responseFrame(r.Header, out)
	case group.Synced:
		out := kmsg.NewPtrSyncGroupResponse()
		out.ErrorCode = int16(resp.Error)
		out.ProtocolType = &resp.ProtocolType
		out.Protocol = &resp.Protocol
		out.MemberAssignment = resp.Assignment
		return responseFrame(r.Header, out)
	case group.Beat:
		out := kmsg.NewPtrHeartbeatResponse()
		out.ErrorCode = int16(resp.Error)
		return responseFrame(r.Header, out)
	case group.Left:
		return responseFrame(r.Header, leaveResponse(r.Version, resp))
	case group.Committed:
		return responseFrame(r.Header, offsetCommitResponse(r, resp))
	case group.Fetched:
		return responseFrame(r.Header, c.offsetFetchResponse(r, resp))
	default:
		return c.encodeGroupAdmin(r, response)
	}
}

// leaveResponse lists the members from version 3 on. Older versions have a single member, whose error
// becomes the top-level error.
func leaveResponse(version int16, l group.Left) kmsg.Response {
	out := kmsg.NewPtrLeaveGroupResponse()
	out.ErrorCode = int16(l.Error)
	for _, m := range l.Members {
		if version < 3 && l.Error == raft.NoError {
			out.ErrorCode = int16(m.Error)
		}
		out.Members = append(out.Members, kmsg.LeaveGroupResponseMember{MemberID: m.Member, InstanceID: message(m.Instance), ErrorCode: int16(m.Error)})
	}
	return out
}

func (c *Codec) decodeOffsetCommit(r *Request, req *kmsg.OffsetCommitRequest) {
	for _, t := range req.Topics {
		e := topicEcho{name: t.Topic}
		for _, p := range t.Partitions {
			ours := r.Body == nil && c.named(t.Topic, p.Partition)
			if ours {
				r.Body = group.Commit{
					Group: req.Group, Member: req.MemberID, Instance: deref(req.InstanceID), Generation: req.Generation,
					Position:   group.Position{Offset: p.Offset, Epoch: raft.Epoch(p.LeaderEpoch), Metadata: deref(p.Metadata)},
					OldVersion: r.Version < 9,
				}
			}
			e.partitions = append(e.partitions, partitionEcho{p.Partition, ours})
		}
		r.topics = append(r.topics, e)
	}
	if r.Body == nil {
		r.Answer = responseFrame(r.Header, offsetCommitResponse(r, group.Committed{}))
	}
}

func offsetCommitResponse(r *Request, c group.Committed) kmsg.Response {
	out := kmsg.NewPtrOffsetCommitResponse()
	for _, t := range r.topics {
		topic := kmsg.OffsetCommitResponseTopic{Topic: t.name}
		for _, e := range t.partitions {
			code := c.Error
			if !e.ours && code == raft.NoError {
				code = raft.UnknownTopicOrPartition
			}
			topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: e.index, ErrorCode: int16(code)})
		}
		out.Topics = append(out.Topics, topic)
	}
	return out
}

func (c *Codec) decodeOffsetFetch(r *Request, req *kmsg.OffsetFetchRequest) {
	if r.Version < 8 { // convert the single group to the layout of later versions
		one := kmsg.OffsetFetchRequestGroup{Group: req.Group, MemberEpoch: -1}
		if req.Topics != nil {
			one.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
		}
		for _, t := range req.Topics {
			one.Topics = append(one.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
		}
		req.Groups = []kmsg.OffsetFetchRequestGroup{one}
	}
	var fetch group.Fetch
	var groups []offsetFetchEcho
	for _, g := range deduplicate(req.Groups, func(g kmsg.OffsetFetchRequestGroup) any { return g.Group }) {
		fetch.Groups = append(fetch.Groups, group.FetchGroup{Group: g.Group, Member: deref(g.MemberID), Epoch: g.MemberEpoch})
		e := offsetFetchEcho{group: g.Group}
		if g.Topics != nil {
			e.topics = []topicEcho{}
		}
		for _, t := range deduplicate(g.Topics, func(t kmsg.OffsetFetchRequestGroupTopic) any { return t.Topic }) {
			asked := topicEcho{name: t.Topic}
			for _, p := range deduplicate(t.Partitions, func(p int32) any { return p }) {
				asked.partitions = append(asked.partitions, partitionEcho{p, c.named(t.Topic, p)})
			}
			e.topics = append(e.topics, asked)
		}
		groups = append(groups, e)
	}
	r.Body = fetch
	r.echo = &echo{offsetFetchGroups: groups}
}

// offsetFetchResponse has an entry for each requested group and partition. Partitions other than the
// quorum's have no committed offset.
func (c *Codec) offsetFetchResponse(r *Request, f group.Fetched) kmsg.Response {
	out := kmsg.NewPtrOffsetFetchResponse()
	out.ErrorCode = int16(f.Error)
	for i, e := range r.echo.offsetFetchGroups {
		found := f.Groups[i]
		if e.topics == nil && found.Position.Offset >= 0 {
			e.topics = []topicEcho{{name: c.Topic, partitions: []partitionEcho{{0, true}}}}
		}
		g := kmsg.OffsetFetchResponseGroup{Group: e.group, ErrorCode: int16(found.Error)}
		for _, t := range e.topics {
			topic := kmsg.OffsetFetchResponseGroupTopic{Topic: t.name}
			for _, p := range t.partitions {
				at := group.NoPosition
				if p.ours {
					at = found.Position
				}
				topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{
					Partition: p.index, Offset: at.Offset, LeaderEpoch: int32(at.Epoch), Metadata: &at.Metadata, ErrorCode: int16(found.Error),
				})
			}
			g.Topics = append(g.Topics, topic)
		}
		out.Groups = append(out.Groups, g)
		if r.Version >= 8 {
			continue
		}
		if found.Error != raft.NoError && out.ErrorCode == 0 {
			out.ErrorCode = int16(found.Error)
		}
		for _, t := range g.Topics {
			topic := kmsg.OffsetFetchResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseTopicPartition(p))
			}
			out.Topics = append(out.Topics, topic)
		}
	}
	return out
}

func milliseconds(n int32) time.Duration { return time.Duration(n) * time.Millisecond }
