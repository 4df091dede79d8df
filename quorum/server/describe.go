package server

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// describeQuorum serves Kafka's quorum tool, which does not follow redirects. Like a Kafka broker, a
// member that is not the leader forwards the request to the leader.
func (s *server) describeQuorum(r *request, body raft.Request) error {
	return s.host.Post(func(l *Loop) {
		ask(l, r, r.inbound(body), func(found raft.DescribeQuorumResponse) {
			answer := func() { r.replyWith(found, wire.Extra{Now: s.now(), Wall: s.Wall()}) }
			leader := l.forwardTarget()
			if found.Error != raft.NotLeaderOrFollower || leader.Address.Host == "" || strings.HasPrefix(r.ClientID, forwardedPrefix) {
				answer()
				return
			}
			frame := wire.DescribeQuorumFrame(r.Request, forwardedPrefix+r.ClientID)
			s.forwardToLeader(leader, frame, func(response []byte, err error) {
				if err != nil {
					s.Log.Debug("Could not ask the leader for the quorum's progress", "leader", leader.Key.ID, "err", err)
					answer()
					return
				}
				r.in.Reply(wire.Relay(response))
			})
		})
	})
}

// forwardedPrefix marks the client ID of a forwarded request, so that it is not forwarded again.
const forwardedPrefix = "quorum-for-"

// describeConfigs returns the configuration of the topic and of this member.
func (s *server) describeConfigs() *wire.DescribeConfigsResponse {
	v := s.view.Load()
	d := &wire.DescribeConfigsResponse{ID: s.cfg.NodeID}
	for _, k := range config.Keys() {
		value, set := s.cfg.Set[k.Name]
		if !set {
			value = k.Default
		}
		d.Member = append(d.Member, wire.Setting{Name: k.Name, Value: value, Doc: k.Doc, Default: !set})
	}
	// These are not keys of a member, but tools read them to learn what they can do.
	for _, name := range []string{"auto.create.topics.enable", "delete.topic.enable"} {
		d.Member = append(d.Member, wire.Setting{Name: name, Value: "false", Doc: "A quorum always has exactly one topic."})
	}
	cleanup := "compact"
	if s.cfg.TopicMode == config.Opaque {
		cleanup = "delete"
	}
	set := func(name string, value any) {
		d.Topic = append(d.Topic, wire.Setting{Name: name, Value: fmt.Sprint(value)})
	}
	same := func(name string, value any) {
		d.Topic = append(d.Topic, wire.Setting{Name: name, Value: fmt.Sprint(value), Default: true})
	}
	set("cleanup.policy", cleanup)
	same("compression.type", "producer")
	same("delete.retention.ms", s.cfg.DeleteRetention.Milliseconds())
	set("max.message.bytes", s.cfg.MaxBatchBytes)
	same("message.timestamp.type", "CreateTime")
	set("min.compaction.lag.ms", s.cfg.CompactionLag.Milliseconds())
	set("min.insync.replicas", v.Voters.Majority())
	set("retention.bytes", -1)
	set("retention.ms", -1)
	same("segment.bytes", s.cfg.SegmentBytes)
	same("segment.ms", s.cfg.SegmentAge.Milliseconds())
	same("unclean.leader.election.enable", strconv.FormatBool(false))
	return d
}

// describeLogDirs returns the disk usage of this member's log.
func (s *server) describeLogDirs(req *kmsg.DescribeLogDirsRequest) *kmsg.DescribeLogDirsResponse {
	disk := s.disk(s.view.Load())
	total, err := s.FS.VolumeSize(s.cfg.LogDir)
	if err != nil || total == 0 {
		total = -1 // unknown
	}
	dir := kmsg.NewDescribeLogDirsResponseDir()
	dir.Dir = s.cfg.LogDir
	dir.TotalBytes = total
	dir.UsableBytes = disk.FreeBytes
	ours := func(t kmsg.DescribeLogDirsRequestTopic) bool {
		return t.Topic == s.cfg.TopicName && slices.Contains(t.Partitions, 0)
	}
	if req.Topics == nil || slices.ContainsFunc(req.Topics, ours) {
		dir.Topics = []kmsg.DescribeLogDirsResponseDirTopic{{
			Topic: s.cfg.TopicName, Partitions: []kmsg.DescribeLogDirsResponseDirTopicPartition{{Size: disk.LogBytes}},
		}}
	}
	resp := kmsg.NewPtrDescribeLogDirsResponse()
	resp.Dirs = append(resp.Dirs, dir)
	return resp
}
