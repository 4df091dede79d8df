package wire

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Error codes for changes that a quorum does not support.
const (
	invalidTopic       raft.ErrorCode = 17
	topicAlreadyExists raft.ErrorCode = 36
	invalidConfig      raft.ErrorCode = 40
	policyViolation    raft.ErrorCode = 44
	securityDisabled   raft.ErrorCode = 54
)

// refuseChange rejects admin requests that a Kafka broker supports and a quorum does not, with a
// message that says what to do instead. If these requests were not advertised, tools would only report
// that the server is too old.
func (c *Codec) refuseChange(req kmsg.Request) kmsg.Response {
	oneTopic := fmt.Sprintf("this quorum has one topic, %s, with one partition: turn off a framework's helper topics "+
		"(see Frameworks in docs/kafka-compatibility.md), or create a second quorum for other data", c.Topic)
	const (
		inFile  = "the configuration of a member is its file: change that, and restart the member"
		noACLs  = "this quorum has no ACLs: its users have roles, and without QUORUM_ACCESS_FILE all clients have full access"
		notHere = "this listener is for clients: use --bootstrap-controller with the address of a controller listener"
	)
	switch req := req.(type) {
	case *kmsg.CreateTopicsRequest:
		out := kmsg.NewPtrCreateTopicsResponse()
		for _, t := range req.Topics {
			refused := kmsg.NewCreateTopicsResponseTopic()
			refused.Topic = t.Topic
			refused.ErrorCode = int16(policyViolation)
			refused.ErrorMessage = &oneTopic
			if t.Topic == c.Topic {
				refused.ErrorCode, refused.ErrorMessage = int16(topicAlreadyExists), new("it is the one topic of this quorum")
			}
			out.Topics = append(out.Topics, refused)
		}
		return out
	case *kmsg.DeleteTopicsRequest:
		out := kmsg.NewPtrDeleteTopicsResponse()
		for _, name := range req.TopicNames {
			req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &name})
		}
		for _, t := range req.Topics {
			refused := kmsg.NewDeleteTopicsResponseTopic()
			refused.Topic = t.Topic
			refused.TopicID = t.TopicID
			refused.ErrorCode = int16(policyViolation)
			refused.ErrorMessage = &oneTopic
			out.Topics = append(out.Topics, refused)
		}
		return out
	case *kmsg.CreatePartitionsRequest:
		out := kmsg.NewPtrCreatePartitionsResponse()
		for _, t := range req.Topics {
			out.Topics = append(out.Topics, kmsg.CreatePartitionsResponseTopic{Topic: t.Topic, ErrorCode: int16(policyViolation), ErrorMessage: &oneTopic})
		}
		return out
	case *kmsg.AlterConfigsRequest:
		out := kmsg.NewPtrAlterConfigsResponse()
		for _, t := range req.Resources {
			out.Resources = append(out.Resources, kmsg.AlterConfigsResponseResource{
				ErrorCode: int16(invalidConfig), ErrorMessage: new(inFile), ResourceType: t.ResourceType, ResourceName: t.ResourceName,
			})
		}
		return out
	case *kmsg.IncrementalAlterConfigsRequest:
		out := kmsg.NewPtrIncrementalAlterConfigsResponse()
		for _, t := range req.Resources {
			out.Resources = append(out.Resources, kmsg.IncrementalAlterConfigsResponseResource{
				ErrorCode: int16(invalidConfig), ErrorMessage: new(inFile), ResourceType: t.ResourceType, ResourceName: t.ResourceName,
			})
		}
		return out
	case *kmsg.DescribeACLsRequest:
		out := kmsg.NewPtrDescribeACLsResponse()
		out.ErrorCode, out.ErrorMessage = int16(securityDisabled), new(noACLs)
		return out
	case *kmsg.CreateACLsRequest:
		out := kmsg.NewPtrCreateACLsResponse()
		for range req.Creations {
			out.Results = append(out.Results, kmsg.CreateACLsResponseResult{ErrorCode: int16(securityDisabled), ErrorMessage: new(noACLs)})
		}
		return out
	case *kmsg.DeleteACLsRequest:
		out := kmsg.NewPtrDeleteACLsResponse()
		for range req.Filters {
			out.Results = append(out.Results, kmsg.DeleteACLsResponseResult{ErrorCode: int16(securityDisabled), ErrorMessage: new(noACLs)})
		}
		return out
	case *kmsg.AddRaftVoterRequest:
		out := kmsg.NewPtrAddRaftVoterResponse()
		out.ErrorCode, out.ErrorMessage = int16(raft.InvalidRequest), new(notHere)
		return out
	case *kmsg.RemoveRaftVoterRequest:
		out := kmsg.NewPtrRemoveRaftVoterResponse()
		out.ErrorCode, out.ErrorMessage = int16(raft.InvalidRequest), new(notHere)
		return out
	case *kmsg.UpdateFeaturesRequest:
		out := kmsg.NewPtrUpdateFeaturesResponse()
		out.ErrorCode, out.ErrorMessage = int16(raft.InvalidRequest), new(notHere)
		return out
	default:
		panic(fmt.Sprintf("wire: %s is offered but not decoded", KeyName(req.Key())))
	}
}
