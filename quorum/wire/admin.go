package wire

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Requests from admin tools and dashboards. All are read-only: a member is configured only through its
// file.

type (
	// DescribeConfigsRequest asks for the configuration of the topic, or of a member.
	DescribeConfigsRequest struct{}
	// DescribeConfigsResponse holds both configurations; the request selects which is encoded.
	DescribeConfigsResponse struct {
		Error  raft.ErrorCode // applies to every requested resource
		Topic  []Setting
		Member []Setting
		ID     raft.NodeID // of the member
	}
	// Setting is one key of a configuration.
	Setting struct {
		Name, Value string
		Doc         string
		Default     bool // the key is not set explicitly
	}

	// DescribeLogDirsRequest asks for the log's disk usage. Ours is true if the request includes the
	// quorum's partition.
	DescribeLogDirsRequest struct{ Ours bool }
	// DescribeLogDirsResponse reports the log's disk usage.
	DescribeLogDirsResponse struct {
		Error       raft.ErrorCode
		Dir         string
		Size        int64
		Total, Free int64 // of the file system; -1 if unknown
	}
)

func (c *Codec) describeConfigsResponse(r *Request, d *DescribeConfigsResponse) kmsg.Response {
	req := r.echo.(*kmsg.DescribeConfigsRequest)
	resp := kmsg.NewPtrDescribeConfigsResponse()
	for _, asked := range req.Resources {
		out := kmsg.NewDescribeConfigsResponseResource()
		out.ResourceType, out.ResourceName = asked.ResourceType, asked.ResourceName
		settings, source := d.Topic, kmsg.ConfigSourceDynamicTopicConfig
		refuse := func(code raft.ErrorCode, format string, args ...any) {
			settings, out.ErrorCode, out.ErrorMessage = nil, int16(code), new(fmt.Sprintf(format, args...))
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
		default: // loggers, client metrics, groups: there are none
			settings = nil
		}
		if d.Error != raft.NoError {
			settings, out.ErrorCode, out.ErrorMessage = nil, int16(d.Error), nil
		}
		for _, s := range settings {
			if len(asked.ConfigNames) > 0 && !slices.Contains(asked.ConfigNames, s.Name) {
				continue
			}
			entry := kmsg.NewDescribeConfigsResponseResourceConfig()
			entry.Name, entry.Value, entry.ReadOnly, entry.IsDefault, entry.Source = s.Name, new(s.Value), true, s.Default, source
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

func (c *Codec) decodeDescribeLogDirs(r *Request, req *kmsg.DescribeLogDirsRequest) {
	ours := req.Topics == nil
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			ours = ours || c.named(t.Topic, p)
		}
	}
	r.Body = &DescribeLogDirsRequest{Ours: ours}
}

func (c *Codec) describeLogDirsResponse(r *Request, d *DescribeLogDirsResponse) kmsg.Response {
	resp := kmsg.NewPtrDescribeLogDirsResponse()
	if d.Error != raft.NoError {
		resp.ErrorCode = int16(d.Error)
		return resp
	}
	dir := kmsg.NewDescribeLogDirsResponseDir()
	dir.Dir, dir.TotalBytes, dir.UsableBytes = d.Dir, d.Total, d.Free
	if r.Body.(*DescribeLogDirsRequest).Ours {
		dir.Topics = []kmsg.DescribeLogDirsResponseDirTopic{{
			Topic: c.Topic, Partitions: []kmsg.DescribeLogDirsResponseDirTopicPartition{{Size: d.Size}},
		}}
	}
	resp.Dirs = append(resp.Dirs, dir)
	return resp
}
