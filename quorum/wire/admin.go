package wire

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Requests from admin tools and dashboards. None changes anything: a member is configured only through its
// file.

type (
	// DescribeConfigsRequest asks for the configuration of the topic, or of a member.
	DescribeConfigsRequest struct{}
	// DescribeConfigsResponse holds both configurations; the request selects which is encoded.
	DescribeConfigsResponse struct {
		Error  raft.ErrorCode // applies to every requested resource
		Topic  []Setting
		Member []Setting
		ID     raft.NodeID // the member's node id
	}
	// Setting is one key of a configuration.
	Setting struct {
		Name, Value string
		Doc         string
		Default     bool // the key is not set explicitly
	}
)

func (*Codec) decodeDescribeConfigs(r *Request, req *kmsg.DescribeConfigsRequest) {
	req.Resources = deduplicate(req.Resources, func(asked kmsg.DescribeConfigsRequestResource) any {
		return [2]any{asked.ResourceType, asked.ResourceName}
	})
	r.Body = &DescribeConfigsRequest{}
	r.echo = &echo{describeConfigs: req}
}

func (c *Codec) describeConfigsResponse(r *Request, d *DescribeConfigsResponse) kmsg.Response {
	req := r.echo.describeConfigs
	resp := kmsg.NewPtrDescribeConfigsResponse()
	for _, asked := range req.Resources {
		out := kmsg.NewDescribeConfigsResponseResource()
		out.ResourceType, out.ResourceName = asked.ResourceType, asked.ResourceName
		settings, source := d.Topic, kmsg.ConfigSourceDynamicTopicConfig
		refuse := func(code raft.ErrorCode, format string, args ...any) {
			settings = nil
			out.ErrorCode = int16(code)
			out.ErrorMessage = new(fmt.Sprintf(format, args...))
		}
		switch asked.ResourceType {
		case kmsg.ConfigResourceTypeTopic:
			if asked.ResourceName != c.Topic {
				refuse(raft.UnknownTopicOrPartition, "this quorum has one topic, %s", c.Topic)
			}
		case kmsg.ConfigResourceTypeBroker:
			settings, source = d.Member, kmsg.ConfigSourceStaticBrokerConfig
			switch own := strconv.Itoa(int(d.ID)); asked.ResourceName {
			case own:
			case "": // cluster-wide dynamic settings, of which there are none
				settings = nil
			default:
				refuse(raft.InvalidRequest, "member %s reports only its own configuration, not that of %s", own, asked.ResourceName)
			}
		default: // other resource types (loggers, client metrics, groups) have no settings here
			settings = nil
		}
		if d.Error != raft.NoError {
			settings = nil
			out.ErrorCode = int16(d.Error)
			out.ErrorMessage = nil
		}
		for _, s := range settings {
			if len(asked.ConfigNames) > 0 && !slices.Contains(asked.ConfigNames, s.Name) {
				continue
			}
			entry := kmsg.NewDescribeConfigsResponseResourceConfig()
			entry.Name = s.Name
			entry.Value = new(s.Value)
			// Kafka reports a topic's settings as writable. MirrorMaker copies only those, so its copy would not be compacted.
			entry.ReadOnly = asked.ResourceType != kmsg.ConfigResourceTypeTopic
			entry.IsDefault = s.Default
			entry.Source = source
			if s.Default {
				entry.Source = kmsg.ConfigSourceDefaultConfig
			}
			if req.IncludeDocumentation {
				entry.Documentation = message(s.Doc)
			}
			out.Configs = append(out.Configs, entry)
		}
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}
