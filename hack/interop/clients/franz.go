package main

import (
	"context"
	"fmt"
	"iter"
	"log"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func franz(options ...kgo.Opt) *kgo.Client {
	for name, value := range settings() {
		options = append(options, franzOption(name, must(time.ParseDuration(value))))
	}
	if user != "" {
		options = append(options, kgo.DialTLSConfig(encryption()), kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))
	}
	return must(kgo.NewClient(append(options, kgo.SeedBrokers(servers...), kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)))...))
}

func franzOption(name string, d time.Duration) kgo.Opt {
	switch name {
	case "DialTimeout":
		return kgo.DialTimeout(d)
	case "RequestTimeoutOverhead":
		return kgo.RequestTimeoutOverhead(d)
	case "ProduceRequestTimeout":
		return kgo.ProduceRequestTimeout(d)
	case "FetchMaxWait":
		return kgo.FetchMaxWait(d)
	case "MetadataMinAge":
		return kgo.MetadataMinAge(d)
	case "RetryBackoffFn":
		return kgo.RetryBackoffFn(func(int) time.Duration { return d })
	}
	panic("unknown setting " + name)
}

func franzProducer() func([]byte) error {
	client := franz(kgo.ProducerBatchMaxBytes(30 << 20))
	return func(value []byte) error {
		return client.ProduceSync(context.Background(), &kgo.Record{Topic: topic, Key: []byte("k"), Value: value}).FirstErr()
	}
}

func franzReader() {
	client := franz(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	for {
		client.PollFetches(context.Background()).EachRecord(func(r *kgo.Record) { received(r.Offset) })
	}
}

func franzRecords(from int64) iter.Seq[record] {
	client := franz(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(from)}}))
	return func(yield func(record) bool) {
		for {
			for _, r := range client.PollFetches(context.Background()).Records() {
				if !yield(record{offset: r.Offset, key: r.Key, value: r.Value}) {
					return
				}
			}
		}
	}
}

// meetMembers connects to every known member, as hours of metadata refreshes do. Before 1.21, franz-go sends no
// software name on later connections to a member.
func meetMembers(client *kgo.Client) {
	for ; ; time.Sleep(2 * time.Second) {
		for _, member := range client.DiscoveredBrokers() {
			_, _ = member.Request(context.Background(), kmsg.NewPtrApiVersionsRequest()) // the member may be down
		}
	}
}

func franzMember(ctx context.Context, group string) (leave func()) {
	client := franz(kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group), kgo.DisableAutoCommit())
	for ctx.Err() == nil {
		records := client.PollFetches(ctx).Records()
		for _, r := range records {
			fmt.Println("record", r.Offset)
		}
		// SIGTERM comes as soon as the record is printed, and must not cancel its commit.
		if err := client.CommitRecords(context.WithoutCancel(ctx), records...); err != nil {
			log.Print(err)
		}
	}
	return client.Close
}
