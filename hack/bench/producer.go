package main

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	topic        = "__cluster_metadata"
	retryBackoff = 5 * time.Millisecond
)

// producer is franz-go's idempotent producer.
type producer struct{ kafka *kgo.Client }

// quickTimeouts are those that the manual recommends, so that the client leaves a silent leader. It dials that leader
// twice for each batch in flight, so the dial timeout is the one for a busy producer.
var quickTimeouts = []kgo.Opt{
	kgo.DialTimeout(100 * time.Millisecond), kgo.RequestTimeoutOverhead(time.Second), kgo.ProduceRequestTimeout(time.Second), kgo.AlwaysRetryEOF(),
}

func newProducer(addresses []string, w workload, more ...kgo.Opt) (client, error) {
	options := []kgo.Opt{
		kgo.SeedBrokers(addresses...),
		kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryBackoff }),
		kgo.MetadataMinAge(10 * time.Millisecond),
	}
	if w.faults {
		options = append(options, quickTimeouts...)
	}
	kafka, err := kgo.NewClient(append(options, more...)...)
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
