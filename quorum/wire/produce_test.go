package wire

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func TestProduce(t *testing.T) {
	hint := LeaderHint{Leader: 2, Epoch: 9, Node: Node{ID: 2, Host: "q-2", Port: 9092, Rack: "b"}}
	versions(t, Clients, Produce, func(t *testing.T, version int16) {
		c := clientCodec()
		req := kmsg.NewPtrProduceRequest()
		req.Acks, req.TimeoutMillis = -1, 1500
		req.Topics = []kmsg.ProduceRequestTopic{
			{Topic: "foreign", TopicID: d2, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: 0, Records: []byte("other")}}},
			{Topic: c.Topic, TopicID: c.TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: 3, Records: []byte("third")}, {Partition: 0, Records: []byte("batch")}}},
		}
		r, resp := answer(t, c, req, version, &ProduceResponse{BaseOffset: 77, LogStart: 5, Hint: hint}, Extra{})
		want := &ProduceRequest{Acks: -1, Timeout: 1500 * time.Millisecond, Records: []byte("batch"), Size: 5}
		if diff := cmp.Diff(want, r.Body); diff != "" {
			t.Errorf("request (-want +got)\n%s", diff)
		}
		got := resp.(*kmsg.ProduceResponse)
		unknown := int16(raft.UnknownTopicOrPartition)
		if version >= 13 {
			unknown = int16(raft.UnknownTopicID)
		}
		if len(got.Topics) != 2 || got.Topics[0].Partitions[0].ErrorCode != unknown || got.Topics[1].Partitions[0].ErrorCode != unknown {
			t.Errorf("foreign partitions: %+v", got.Topics)
		}
		if p := got.Topics[1].Partitions[1]; p.ErrorCode != 0 || p.BaseOffset != 77 || p.LogAppendTime != -1 || version >= 5 && p.LogStartOffset != 5 {
			t.Errorf("own partition: %+v", p)
		}
		if len(got.Brokers) != 0 {
			t.Errorf("a success names the leader: %+v", got.Brokers)
		}

		_, resp = answer(t, c, req, version, &ProduceResponse{Error: raft.InvalidRecord, Message: "no key", Records: []int{2, 5}}, Extra{})
		if p := resp.(*kmsg.ProduceResponse).Topics[1].Partitions[1]; version >= 8 &&
			(len(p.ErrorRecords) != 2 || p.ErrorRecords[1].RelativeOffset != 5 || *p.ErrorRecords[1].ErrorMessage != "no key") {
			t.Errorf("records to blame: %+v", p.ErrorRecords)
		}

		_, resp = answer(t, c, req, version, &ProduceResponse{Error: raft.NotLeaderOrFollower, Message: "go there", BaseOffset: 77, Hint: hint}, Extra{})
		got = resp.(*kmsg.ProduceResponse)
		p := got.Topics[1].Partitions[1]
		if p.ErrorCode != 6 || p.BaseOffset != -1 || version >= 8 && *p.ErrorMessage != "go there" {
			t.Errorf("an error: %+v", p)
		}
		if named := len(got.Brokers) == 1 && got.Brokers[0].Host == "q-2" && p.CurrentLeader.LeaderID == 2 && p.CurrentLeader.LeaderEpoch == 9; named != (version >= 10) {
			t.Errorf("leader named: %v", named)
		}
	})
}

func TestProduceThatIsTooLargeToKeep(t *testing.T) {
	const kept, size = 300, 5000
	versions(t, Clients, Produce, func(t *testing.T, version int16) {
		c := clientCodec()
		req := kmsg.NewPtrProduceRequest()
		req.Acks = -1
		ours := kmsg.ProduceRequestTopic{Topic: c.Topic, TopicID: c.TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, size)}}}
		req.Topics = []kmsg.ProduceRequestTopic{ours}
		whole := frameOf(req, version)
		r, err := c.DecodePrefix(whole[:kept:kept], len(whole))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(&ProduceRequest{Acks: -1, Timeout: 15 * time.Second, Size: size}, r.Body); diff != "" {
			t.Errorf("request (-want +got)\n%s", diff)
		}
		resp := kmsg.NewPtrProduceResponse()
		if err := readResponse(r.Header, slices.Concat(c.Encode(r, &ProduceResponse{Error: 10}, Extra{})...)[4:], resp); err != nil {
			t.Fatal(err)
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].ErrorCode != 10 {
			t.Errorf("answered with %+v", resp.Topics)
		}

		req.Topics = append(req.Topics, ours)
		whole = frameOf(req, version)
		if r, err := c.DecodePrefix(whole[:kept:kept], len(whole)); err == nil {
			t.Errorf("of two topics one cannot be seen, and yet it was decoded: %+v", r.Body)
		}
	})
}

func TestProduceWithoutOurPartition(t *testing.T) {
	c := clientCodec()
	req := kmsg.NewPtrProduceRequest()
	req.Acks = -1
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: []byte("x")}}}}
	_, resp := answer(t, c, req, 9, nil, Extra{})
	if got := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode; got != 3 {
		t.Errorf("error %d, want 3", got)
	}
	// acks=0 is never answered, not even with an error.
	req.Acks = 0
	if r, err := c.Decode(frameOf(req, 9)); err != nil || r.Body != nil || r.Answer != nil {
		t.Errorf("acks=0: %+v, %v", r, err)
	}
}

func TestProduceTransactional(t *testing.T) {
	c := clientCodec()
	for _, version := range []int16{3, 9} {
		req := kmsg.NewPtrProduceRequest()
		req.TransactionID = new("tx")
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: c.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{{}}}}
		r, err := c.Decode(frameOf(req, version))
		if err != nil {
			t.Fatal(err)
		}
		if !r.Body.(*ProduceRequest).Transactional {
			t.Errorf("v%d: the transactional id was overlooked", version)
		}
	}
}

// The sizes that a frame announces must not determine how much memory is allocated.
func TestProduceBounds(t *testing.T) {
	c := clientCodec()
	body := append([]byte{0, 255, 255, 0, 0, 0, 1}, 0x81, 0x80, 0x80, 0x04) // 8 Mi topics
	body = append(body, make([]byte, 8<<20)...)
	frame := slices.Concat(frameOf(kmsg.NewPtrProduceRequest(), 9)[:17], body)
	var err error
	if n := testing.AllocsPerRun(1, func() { _, err = c.Decode(frame) }); err == nil || n > 5000 {
		t.Errorf("%v after %v allocations", err, n)
	}
	req := kmsg.NewPtrProduceRequest()
	twice := kmsg.ProduceRequestTopic{Topic: c.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{{}, {}}}
	req.Topics = []kmsg.ProduceRequestTopic{twice}
	if _, err := c.Decode(frameOf(req, 9)); err == nil {
		t.Error("our partition twice in one request was accepted")
	}
	if _, err := c.Decode(frameOf(kmsg.NewPtrProduceRequest(), 2)); err == nil {
		t.Error("Produce version 2 was accepted")
	}
}
