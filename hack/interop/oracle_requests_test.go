//go:build interop

package interop

import (
	"fmt"
	"math"
	"reflect"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/internal/testing/batchforms"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

const (
	firstTime  = 1_700_000_000_000 // of the first record
	otherTopic = "other"
)

var otherTopicID = [16]byte{0: 7}

// askEverything takes the servers through a history, and asks at each stage.
func (p *pair) askEverything(into answers) {
	p.answers = into
	p.settle()
	p.askEnds("empty")
	p.write(batchOf(firstTime, "a", "b", "c"))
	p.write(idempotent(p.newProducer(), 0, 0, firstTime+1000, "d", "e"))
	p.awaitCopy()
	p.elect(false)
	p.settle()
	p.askEnds("elected")
	p.write(batchOf(firstTime+3000, "f", "g"))
	p.write(batchOf(firstTime+2000, "h"))
	p.awaitCopy()
	p.askEnds("written")
	p.askMetadata()
	p.askConfigs()
	p.askOffsets("written")
	p.askFetch()
	p.askFollower()
	p.askGroups()
	p.askEnds("after-groups")
	p.compact()
	p.askEnds("compacted")
	p.askOffsets("compacted")
	p.askBacklog()
	p.askProduce()
	p.stopFollower()
	p.ask("follower-stopped", metadataOf(p.topic))
}

// askAt sends one version of a request, and records the response.
func (p *pair) askAt(m *member, name string, version int16, request kmsg.Request) (kmsg.Response, answer) {
	began := time.Now()
	response, err := exchange(m, version, request)
	a, api := answer{}, kmsg.Key(request.Key())
	if err != nil {
		a["Connection"] = "closed"
	} else {
		p.flatten(a, api, "", "", reflect.ValueOf(response))
	}
	if f, ok := request.(*kmsg.FetchRequest); ok && f.MaxWaitMillis > 0 {
		a["Waited"] = fmt.Sprint(time.Since(began).Milliseconds() >= int64(f.MaxWaitMillis)*9/10)
	}
	p.record(question{name: api.Name() + "/" + name, version: version}, a)
	return response, a
}

func (p *pair) record(q question, a answer) {
	if p.answers[q] != nil {
		p.t.Fatalf("%v was asked twice", q)
	}
	p.answers[q] = a
}

// ask sends a request to the leader in every version.
func (p *pair) ask(name string, request kmsg.Request) { p.askSince(0, name, request) }

func (p *pair) askSince(first int16, name string, request kmsg.Request) {
	for _, version := range p.versionsOf(request) {
		if version >= first {
			p.askAt(p.leader, name, version, request)
		}
	}
}

// end is the offset after the last record.
func (p *pair) end() int64 {
	if len(p.offsets) == 0 {
		return 0
	}
	return p.offsets[len(p.offsets)-1] + 1
}

func (p *pair) epoch() int32 { return p.epochs[len(p.epochs)-1] }

func metadataOf(topics ...string) *kmsg.MetadataRequest {
	request := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
	for _, name := range topics {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	return request
}

func (p *pair) askMetadata() {
	p.ask("plain", &kmsg.ApiVersionsRequest{ClientSoftwareName: "interop", ClientSoftwareVersion: "1", NodeID: -1})
	p.askSince(5, "other-cluster", &kmsg.ApiVersionsRequest{ClientSoftwareName: "interop", ClientSoftwareVersion: "1", ClusterID: new("other")})
	p.ask("topic", metadataOf(p.topic))
	p.ask("no-topics", metadataOf())
	p.askSince(1, "all-topics", &kmsg.MetadataRequest{})
	p.askSince(4, "unknown-topic", metadataOf(otherTopic))
	p.ask("create-topic", &kmsg.MetadataRequest{Topics: metadataOf(otherTopic).Topics, AllowAutoTopicCreation: true})
	p.ask("create-second-topic", &kmsg.MetadataRequest{Topics: metadataOf(p.topic, otherTopic).Topics, AllowAutoTopicCreation: true})
	p.askSince(8, "operations", &kmsg.MetadataRequest{IncludeClusterAuthorizedOperations: true, IncludeTopicAuthorizedOperations: true})
	for name, topic := range map[string]kmsg.MetadataRequestTopic{
		"id":                        {TopicID: p.topicID},
		"id-and-empty-name":         {TopicID: p.topicID, Topic: new("")},
		"unknown-id":                {TopicID: otherTopicID},
		"unknown-id-and-empty-name": {TopicID: otherTopicID, Topic: new("")},
	} {
		p.askSince(12, name, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{topic}})
	}
	p.ask("brokers", &kmsg.DescribeClusterRequest{EndpointType: 1})
	p.ask("operations", &kmsg.DescribeClusterRequest{EndpointType: 1, IncludeClusterAuthorizedOperations: true})
	p.ask("as-tools-ask", describeQuorum())
	p.ask("all-topics", &kmsg.DescribeLogDirsRequest{})
	p.ask("unknown-topic", &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: otherTopic, Partitions: []int32{0}}}})
}

func describeQuorum() kmsg.Request {
	return &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{{
		Topic: clusterMetadata.name, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}},
	}}}
}

func configsOf(kind kmsg.ConfigResourceType, name string, keys ...string) kmsg.Request {
	return &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name, ConfigNames: keys}}}
}

func (p *pair) askConfigs() {
	const topic, broker = kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker
	p.ask("topic", configsOf(topic, p.topic, "cleanup.policy", "compression.type", "delete.retention.ms", "message.timestamp.type", "no.such.key"))
	p.ask("topic-limits", configsOf(topic, p.topic, "max.message.bytes", "min.insync.replicas", "retention.ms", "retention.bytes"))
	p.ask("unknown-topic", configsOf(topic, otherTopic))
	p.ask("broker", configsOf(broker, "1", "node.id", "auto.create.topics.enable", "delete.topic.enable"))
	p.ask("another-broker", configsOf(broker, "2", "node.id"))
}

func (p *pair) listOffsets(timestamp int64, epoch int32) *kmsg.ListOffsetsRequest {
	return &kmsg.ListOffsetsRequest{ReplicaID: -1, TimeoutMillis: 20000, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: p.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: timestamp, CurrentLeaderEpoch: epoch}},
	}}}
}

func (p *pair) endOfEpoch(epoch, current int32) kmsg.Request {
	return &kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{
		Topic: p.topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{LeaderEpoch: epoch, CurrentLeaderEpoch: current}},
	}}}
}

func (p *pair) askEnds(stage string) {
	p.ask(stage+"-latest", p.listOffsets(-1, -1))
	p.ask(stage+"-earliest", p.listOffsets(-2, -1))
	p.askSince(7, stage+"-largest-time", p.listOffsets(-3, -1))
	p.askSince(8, stage+"-local-earliest", p.listOffsets(-4, -1))
	p.askSince(9, stage+"-tiered", p.listOffsets(-5, -1))
	p.ask(stage+"-current", p.endOfEpoch(p.epoch(), p.epoch()))
	p.ask(stage+"-at-end", p.fetch(p.end(), briefWait))
	p.ask(stage+"-beyond-end", p.fetch(p.end()+10_000))
}

func (p *pair) askOffsets(stage string) {
	for _, after := range []int64{0, 1, 500, 1500, 2500, 3001, 3002} {
		p.ask(fmt.Sprint(stage, "-time-", after), p.listOffsets(firstTime+after, -1))
	}
	p.ask(stage+"-first", p.endOfEpoch(p.epochs[0], -1))
	p.ask(stage+"-future", p.endOfEpoch(p.epoch()+1, -1))
	for name, epoch := range map[string]int32{"-older-epoch": p.epoch() - 1, "-newer-epoch": p.epoch() + 1} {
		p.askSince(4, stage+name, p.listOffsets(-1, epoch))
		p.ask(stage+name, p.endOfEpoch(p.epochs[0], epoch))
		p.askSince(9, stage+name, p.fetch(p.offsets[0], inEpoch(epoch)))
	}
}

// fetchOption changes a Fetch and its partition.
type fetchOption func(*kmsg.FetchRequest, *kmsg.FetchRequestTopicPartition)

func noWait(r *kmsg.FetchRequest, _ *kmsg.FetchRequestTopicPartition)    { r.MaxWaitMillis = 0 }
func briefWait(r *kmsg.FetchRequest, _ *kmsg.FetchRequestTopicPartition) { r.MaxWaitMillis = 20 }

func inEpoch(epoch int32) fetchOption {
	return func(_ *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition) { p.CurrentLeaderEpoch = epoch }
}

func byteLimits(least, most int32) fetchOption {
	return func(r *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition) {
		r.MinBytes, p.PartitionMaxBytes = least, most
	}
}

func inSession(id, epoch int32) fetchOption {
	return func(r *kmsg.FetchRequest, _ *kmsg.FetchRequestTopicPartition) {
		r.SessionID, r.SessionEpoch = id, epoch
	}
}

// fetch returns a Fetch whose wait is long enough to tell waiting from a slow response.
func (p *pair) fetch(offset int64, options ...fetchOption) *kmsg.FetchRequest {
	request, partition := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	request.MinBytes, request.MaxWaitMillis = 1, 3500
	partition.FetchOffset, partition.PartitionMaxBytes = offset, 1<<20
	for _, option := range options {
		option(request, &partition)
	}
	request.Topics = []kmsg.FetchRequestTopic{{Topic: p.topic, TopicID: p.topicID, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	return request
}

func (p *pair) askFetch() {
	first := p.offsets[0]
	p.ask("from-0", p.fetch(0))
	p.ask("inside-a-batch", p.fetch(first+1))
	p.ask("last-record", p.fetch(p.end()-1))
	p.ask("negative-offset", p.fetch(-2))
	p.ask("limit-0", p.fetch(first, byteLimits(1, 0)))
	p.ask("largest-limit", p.fetch(first, byteLimits(1, math.MaxInt32)))
	p.ask("min-bytes-0-at-end", p.fetch(p.end(), byteLimits(0, 1000)))
	p.ask("min-bytes-available", p.fetch(first, byteLimits(200, 1000)))
	p.ask("min-bytes-missing", p.fetch(first, byteLimits(100_000, 1<<20), briefWait))
	for _, version := range p.versionsOf(&kmsg.FetchRequest{}) {
		client := map[bool]string{true: "old-client", false: "new-client"}[version < 11]
		p.askAt(p.leader, client+"-limit-1-at-election", version, p.fetch(p.offsets[4]+1, byteLimits(1, 1)))
	}
	p.askSince(7, "no-session", p.fetch(first, inSession(-1, -1)))
	p.askSince(7, "new-session", p.fetch(first, inSession(0, 0)))
	p.askSince(7, "unknown-session", p.fetch(first, inSession(77, 1)))
	unknown := p.fetch(first)
	other := kmsg.FetchRequestTopic{Topic: otherTopic, TopicID: otherTopicID, Partitions: unknown.Topics[0].Partitions}
	unknown.Topics = []kmsg.FetchRequestTopic{other, unknown.Topics[0]}
	p.ask("after-unknown-topic", unknown)
	p.readTopic("written")
}

// readTopic records the keys that a reader of each version gets from the whole topic.
func (p *pair) readTopic(stage string) {
	for _, version := range p.versionsOf(&kmsg.FetchRequest{}) {
		for _, limit := range []int32{1, 1 << 20} {
			keys := strings.Join(p.readKeys(version, limit), " ")
			p.record(question{name: fmt.Sprint("Fetch/", stage, "-topic-with-limit-", limit), version: version}, answer{"Keys": keys})
		}
	}
}

func (p *pair) readKeys(version int16, limit int32) (keys []string) {
	for at := int64(0); at < p.end(); {
		r, from := send[*kmsg.FetchResponse](p.leader, version, p.fetch(at, byteLimits(1, limit))), at
		for _, topic := range r.Topics {
			for b, err := range record.All(topic.Partitions[0].RecordBatches) {
				if err != nil {
					break // Kafka cuts the last batch at the byte limit
				}
				keys, at = append(keys, keysOf(b, at)...), b.NextOffset()
			}
		}
		if at <= from {
			return append(keys, "stuck")
		}
	}
	return keys
}

func (p *pair) askFollower() {
	for _, request := range []kmsg.Request{
		metadataOf(p.topic), describeQuorum(), p.listOffsets(-1, -1), p.endOfEpoch(p.epoch(), -1), p.fetch(p.offsets[5]),
		p.produce(batchOf(firstTime, "lost")), findCoordinator("g"), p.commit("g", "", -1), p.committed("g"), p.join("g", ""),
		&kmsg.HeartbeatRequest{Group: "g", MemberID: "one"}, &kmsg.DescribeGroupsRequest{Groups: []string{"g"}}, &kmsg.ListGroupsRequest{},
	} {
		for _, version := range p.versionsOf(request) {
			p.askAt(p.follower, "at-follower", version, request)
		}
	}
}

// compact overwrites keys, empties the batch of an idempotent producer, and waits for compaction.
func (p *pair) compact() {
	p.write(batchOf(firstTime+4000, "c", "d", "e", "f", "h!"))
	const segmentAge = 7 * 24 * 3600 * 1000
	p.write(batchOf(firstTime+2*segmentAge, "last")) // Kafka starts a segment by the time of the records
	p.awaitCopy()
	p.elect(true)
	p.settle()
	p.await("compaction", func() bool { return strings.Join(p.readKeys(12, 1<<20), " ") == "a b g c d e f h! last" })
	p.readTopic("compacted")
	for i, name := range map[int]string{2: "removed-end-of-batch", 3: "removed-batch", 5: "removed-start-of-batch", 7: "gap"} {
		p.ask("compacted-"+name, p.fetch(p.offsets[i], byteLimits(1, 1)))
	}
}

func (p *pair) askBacklog() {
	from := p.end()
	for i := range 30 {
		raw, _ := record.NewBuilder(firstTime, record.None).Append(firstTime, fmt.Append(nil, "large", i), make([]byte, 100_000)).Build(0, -1)
		p.write(raw)
	}
	p.ask("min-bytes-of-a-backlog", p.fetch(from, byteLimits(2_000_000, 10_000_000)))
}

// batchOf returns a batch with a record for each key, a millisecond apart. A key that ends with an exclamation mark gets a tombstone.
func batchOf(timestamp int64, keys ...string) []byte {
	return idempotent(-1, -1, -1, timestamp, keys...)
}

func idempotent(producer int64, epoch int16, sequence int32, timestamp int64, keys ...string) []byte {
	return buildBatch(record.NewBuilder(timestamp, record.None).Producer(producer, epoch, sequence), timestamp, keys...)
}

func buildBatch(b *record.Builder, timestamp int64, keys ...string) []byte {
	for i, key := range keys {
		value := []byte("v")
		key, deletes := strings.CutSuffix(key, "!")
		if deletes {
			value = nil
		}
		b.Append(timestamp+int64(i), []byte(key), value)
	}
	raw, _ := b.Build(0, -1) // it is small and not empty
	return raw
}

func (p *pair) produce(batch []byte) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: p.topic, TopicID: p.topicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}},
	}}}
}

func (p *pair) write(batch []byte) {
	p.t.Helper()
	r := send[*kmsg.ProduceResponse](p.leader, 9, p.produce(batch))
	if len(r.Topics) == 0 || r.Topics[0].Partitions[0].ErrorCode != 0 {
		p.t.Fatalf("could not write: %+v", r)
	}
	h, _ := record.ParseHeader(batch)
	for i := range int64(h.Count) {
		p.offsets = append(p.offsets, r.Topics[0].Partitions[0].BaseOffset+i)
	}
}

func (p *pair) newProducer() (id int64) {
	p.await("a producer ID", func() bool {
		r := send[*kmsg.InitProducerIDResponse](p.leader, 2, kmsg.NewPtrInitProducerIDRequest())
		id = r.ProducerID
		return r.ErrorCode == 0 && id >= 0
	})
	return id
}

// askProduce comes last, and does not count its records: the servers need not store the same ones.
func (p *pair) askProduce() {
	const at = firstTime + 5000
	p.ask("plain", kmsg.NewPtrInitProducerIDRequest())
	for _, version := range p.versionsOf(&kmsg.ProduceRequest{}) {
		try := func(name string, batch []byte, changes ...func(*kmsg.ProduceRequest)) {
			request := p.produce(batch)
			for _, change := range changes {
				change(request)
			}
			response, a := p.askAt(p.leader, name, version, request)
			a["Stored"] = p.stored(response.(*kmsg.ProduceResponse))
		}
		two := batchOf(at, "x", "y")
		for codec := record.None; codec <= record.Zstd; codec++ {
			compressed := buildBatch(record.NewBuilder(at, codec), at, "x", "y!")
			try(codec.String(), compressed)
			try(codec.String()+"-largest-time-unset", batchforms.WithMaxTimestamp(compressed, -1))
		}
		try("largest-time-too-high", batchforms.WithMaxTimestamp(two, at+1000))
		try("no-time", batchOf(-1, "x"))
		try("time-in-microseconds", batchOf(at*1000, "x"))
		try("acks-1-timeout-0", two, func(r *kmsg.ProduceRequest) { r.Acks, r.TimeoutMillis = 1, 0 })
		try("acks-2", two, func(r *kmsg.ProduceRequest) { r.Acks = 2 })
		try("empty-transactional-id", two, func(r *kmsg.ProduceRequest) { r.TransactionID = new("") })
		try("unknown-topic", two, func(r *kmsg.ProduceRequest) { r.Topics[0].Topic, r.Topics[0].TopicID = otherTopic, otherTopicID })
		try("unknown-partition", two, func(r *kmsg.ProduceRequest) { r.Topics[0].Partitions[0].Partition = 1 })
		try("two-batches", append(batchOf(at, "x"), two...))
		try("wrong-crc", append(batchOf(at, "x", "y")[:len(two)-1], 1))
		keyless, _ := record.NewBuilder(at, record.None).Append(at, nil, []byte("v")).Build(0, -1)
		try("no-key", keyless)
		id := p.newProducer()
		try("sequence-0", idempotent(id, 0, 0, at, "x", "y"))
		try("next-sequence", idempotent(id, 0, 2, at+1, "z"))
		try("repeated-sequence", idempotent(id, 0, 0, at, "x", "y"))
		try("skipped-sequence", idempotent(id, 0, 9, at, "x"))
		try("new-producer-epoch", idempotent(id, 1, 0, at, "x"))
		try("old-producer-epoch", idempotent(id, 0, 3, at, "x"))
	}
}

// stored describes the batch at the offset that a response names.
func (p *pair) stored(r *kmsg.ProduceResponse) (batch string) {
	if len(r.Topics) == 0 || r.Topics[0].Partitions[0].ErrorCode != 0 {
		return ""
	}
	offset := r.Topics[0].Partitions[0].BaseOffset
	p.await(fmt.Sprint("the batch at offset ", offset), func() bool {
		for _, topic := range send[*kmsg.FetchResponse](p.leader, 12, p.fetch(offset, byteLimits(1, 1))).Topics {
			for b, err := range record.All(topic.Partitions[0].RecordBatches) {
				if err != nil {
					break // Kafka cuts the last batch at the byte limit
				}
				batch = fmt.Sprintf("%v, %s, largest time %d", keysOf(b, offset), b.Codec(), b.MaxTimestamp)
			}
		}
		return batch != ""
	})
	return batch
}
