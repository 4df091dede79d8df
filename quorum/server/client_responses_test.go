package server

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// The error must be one that producers retry. COORDINATOR_NOT_AVAILABLE makes the Java producer look
// for a transaction coordinator, which throws.
func TestProducerIDWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0)
		leader := c.leader()
		for _, m := range c.others(leader) {
			c.killMember(m)
		}
		c.await("the leader to give up", func() bool { return c.status(leader).Role != "Leader" })
		got := mustAsk[*kmsg.InitProducerIDResponse](c, leader, kmsg.NewPtrInitProducerIDRequest())
		if code(got.ErrorCode) != kerr.CoordinatorLoadInProgress {
			t.Errorf("InitProducerId without a leader: %v, want COORDINATOR_LOAD_IN_PROGRESS", code(got.ErrorCode))
		}
	})
}

// An append larger than message.max.bytes gets an error response. If the connection were closed
// instead, the client would retry forever.
func TestLargeAppendsAreAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0, "message.max.bytes=1048576", "queued.max.request.bytes=1114112")
		leader := c.leader()
		for _, size := range []int{1 << 20, 1<<20 + 100<<10, 20 << 20} {
			response, err := c.raw(leader, produce(make([]byte, size), -1))
			if err != nil {
				t.Errorf("%d bytes: %v", size, err)
				continue
			}
			p := response.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
			if want := size > 1<<20; want != (code(p.ErrorCode) == kerr.MessageTooLarge) {
				t.Errorf("%d bytes: %v %s", size, code(p.ErrorCode), *p.ErrorMessage)
			} else if want && !strings.Contains(*p.ErrorMessage, "message.max.bytes is 1048576") {
				t.Errorf("%d bytes: told %q", size, *p.ErrorMessage)
			}
		}
		if n := c.metric(leader, `quorum_requests_total{listener="`+config.Client+`",request="Produce"}`); n != 3 {
			t.Errorf("%v appends were counted", n)
		}
	})
}

// Old clients, such as kafka-python 2.0.2, show control records as data. So they get none, with any
// fetch.min.bytes.
func TestOldConsumersGetNoControlRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 0)
		leader := c.leader()
		c.append(c.client(), keyed("k", "v"))
		for _, minBytes := range []int32{1, 100} {
			request := kmsg.NewPtrFetchRequest()
			request.MinBytes, request.MaxBytes = minBytes, 1<<20
			p := kmsg.NewFetchRequestTopicPartition()
			p.PartitionMaxBytes = 1 << 20
			request.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
			response := mustAsk[*kmsg.FetchResponse](c, leader, pinned{request, preferredReadReplicaSince - 1})
			records := 0
			for h, err := range record.Headers(response.Topics[0].Partitions[0].RecordBatches) {
				if err != nil || h.IsControl() {
					t.Errorf("at least %d bytes: %+v, %v", minBytes, h, err)
				}
				records += int(h.Count)
			}
			if records != 1 {
				t.Errorf("at least %d bytes: %d records, want 1", minBytes, records)
			}
		}
	})
}

// Old clients never leave a member that serves them, even if it is partitioned. So only the leader
// serves them.
func TestOldConsumersAreSentToTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		c.leader()
		request := kmsg.NewPtrFetchRequest()
		request.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
		response := mustAsk[*kmsg.FetchResponse](c, c.members[1], pinned{request, preferredReadReplicaSince - 1})
		if code := response.Topics[0].Partitions[0].ErrorCode; code != kerr.NotLeaderForPartition.Code {
			t.Errorf("the observer answers error %d, want NOT_LEADER_OR_FOLLOWER", code)
		}
	})
}

// Kafka's quorum tool picks one member, and retries at that member until it succeeds.
func TestEveryMemberDescribesTheQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		leader := c.leader()
		for _, m := range c.members {
			request := kmsg.NewPtrDescribeQuorumRequest()
			request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: topic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
			p := mustAsk[*kmsg.DescribeQuorumResponse](c, m, request).Topics[0].Partitions[0]
			if p.ErrorCode != 0 || p.LeaderID != int32(leader.ID) || len(p.CurrentVoters) != 3 {
				t.Errorf("member %d: %v, leader %d, %d voters", m.ID, code(p.ErrorCode), p.LeaderID, len(p.CurrentVoters))
			}
		}
	})
}

func TestDescribeLogDirs(t *testing.T) {
	c := newSocketCluster(t, 1, 0)
	m := c.leader()
	for name, topics := range map[string]int{"": 1, topic: 1, "foreign": 0} {
		request := kmsg.NewPtrDescribeLogDirsRequest()
		if name != "" {
			request.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: name, Partitions: []int32{0}}}
		}
		d := mustAsk[*kmsg.DescribeLogDirsResponse](c, m, request).Dirs[0]
		if d.Dir != m.Dir || d.UsableBytes <= 0 || d.TotalBytes < d.UsableBytes {
			t.Errorf("%s has %d bytes free of %d, want both of %s", d.Dir, d.UsableBytes, d.TotalBytes, m.Dir)
		}
		if len(d.Topics) != topics || topics > 0 && d.Topics[0].Partitions[0].Size <= 0 {
			t.Errorf("asked for topic %q: got %+v, want %d with a size", name, d.Topics, topics)
		}
	}
}

// A producer with acks=0 learns of an error by the end of its connection, as with Kafka. Otherwise it would keep sending to a
// former leader and lose all of those records.
func TestErrorWithoutAcksClosesTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 0)
		leader := c.leader()
		request := kmsg.NewPtrProduceRequest()
		request.Version, request.TimeoutMillis = 9, 5000
		partition := kmsg.ProduceRequestTopicPartition{Records: build(t, -1, -1, -1, 1)}
		for names, closes := range map[string]bool{topic: false, "another": true, topic + " another": true} {
			request.Topics = nil
			for name := range strings.FieldsSeq(names) {
				request.Topics = append(request.Topics, kmsg.ProduceRequestTopic{Topic: name, Partitions: []kmsg.ProduceRequestTopicPartition{partition}})
			}
			for _, m := range c.members {
				w := newWire(t, m)
				w.send(kmsg.NewRequestFormatter().AppendRequest(nil, request, 1))
				_ = w.conn.SetReadDeadline(time.Now().Add(time.Second))
				want := os.ErrDeadlineExceeded
				if closes || m != leader {
					want = io.EOF
				}
				if _, err := w.conn.Read(w.buf); !errors.Is(err, want) {
					t.Errorf("topic %s, member %d, leader %d: read returned %v, want %v", names, m.ID, leader.ID, err, want)
				}
			}
		}
	})
}
