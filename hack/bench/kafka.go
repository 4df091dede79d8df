package main

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	topic        = "__cluster_metadata"
	retryBackoff = 5 * time.Millisecond

	// The last versions whose response header has only the correlation id.
	produceVersion = 8
	fetchVersion   = 11

	// Byte positions in a record batch.
	lengthAt, lengthEnd = 8, 12
	crcAt, crcEnd       = 17, 21
)

var (
	formatter      = kmsg.NewRequestFormatter(kmsg.FormatterClientID("bench"))
	errNoPartition = errors.New("the response is not for exactly one partition")
)

// producer is franz-go's idempotent producer.
type producer struct{ kafka *kgo.Client }

// quickTimeouts are those that the manual recommends, so that the client leaves a silent leader. It dials that leader
// twice for each batch in flight, so the dial timeout is the one for a busy producer.
var quickTimeouts = []kgo.Opt{
	kgo.DialTimeout(100 * time.Millisecond), kgo.RequestTimeoutOverhead(time.Second), kgo.ProduceRequestTimeout(time.Second), kgo.AlwaysRetryEOF(),
}

func newProducer(addresses []string, w workload, security ...kgo.Opt) (client, error) {
	options := []kgo.Opt{
		kgo.SeedBrokers(addresses...),
		kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(codecs[w.codec]),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryBackoff }),
		kgo.MetadataMinAge(10 * time.Millisecond),
	}
	if w.faults {
		options = append(options, quickTimeouts...)
	}
	if w.overhead > 0 {
		options = append(options, kgo.RequestTimeoutOverhead(w.overhead))
	}
	kafka, err := kgo.NewClient(append(options, security...)...)
	return producer{kafka}, err
}

func (p producer) put(ctx context.Context, b batch) error {
	records := make([]*kgo.Record, 0, len(b.data)/b.valueBytes)
	for key, value := range b.records() {
		records = append(records, &kgo.Record{Key: key, Value: value})
	}
	return p.kafka.ProduceSync(ctx, records...).FirstErr()
}

func (p producer) close() { p.kafka.Close() }

// kafkaProtocol is Produce with acks=all and without a producer id. It keeps its buffers from one request to the next.
type kafkaProtocol struct{ head, records, batch []byte }

func (k *kafkaProtocol) request(buffer []byte, id uint32, b batch) []byte {
	count := int32(0)
	k.records = k.records[:0]
	for key, value := range b.records() {
		k.head = binary.AppendVarint(append(k.head[:0], 0, 0), int64(count)) // no attributes, and the batch's time
		k.head = append(binary.AppendVarint(k.head, int64(len(key))), key...)
		k.head = binary.AppendVarint(k.head, int64(len(value)))
		k.records = append(binary.AppendVarint(k.records, int64(len(k.head)+len(value)+1)), k.head...)
		k.records = append(append(k.records, value...), 0) // no headers
		count++
	}
	at := time.Now().UnixMilli()
	k.batch = (&kmsg.RecordBatch{
		Magic: 2, PartitionLeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		FirstTimestamp: at, MaxTimestamp: at, LastOffsetDelta: count - 1, NumRecords: count, Records: k.records,
	}).AppendTo(k.batch[:0])
	binary.BigEndian.PutUint32(k.batch[lengthAt:], uint32(len(k.batch)-lengthEnd))
	binary.BigEndian.PutUint32(k.batch[crcAt:], crc32.Checksum(k.batch[crcEnd:], castagnoli))
	return formatter.AppendRequest(buffer, &kmsg.ProduceRequest{
		Version: produceVersion, Acks: -1, TimeoutMillis: 10_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: k.batch}}}},
	}, int32(id))
}

func (*kafkaProtocol) outcome(answer []byte) error {
	response := kmsg.ProduceResponse{Version: produceVersion}
	if err := response.UnsafeReadFrom(answer); err != nil {
		return err
	}
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return errNoPartition
	}
	return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
}
