package main

import (
	"context"
	"fmt"
	"iter"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl/scram"
)

// duration returns a value of CLIENT_SETTINGS, or else 0, which selects kafka-go's default.
func duration(name string) time.Duration {
	if value, set := settings()[name]; set {
		return must(time.ParseDuration(value))
	}
	return 0
}

func kafkaGoTransport() *kafka.Transport {
	transport := &kafka.Transport{DialTimeout: duration("Transport.DialTimeout"), MetadataTTL: duration("Transport.MetadataTTL")}
	if user != "" {
		transport.TLS, transport.SASL = encryption(), must(scram.Mechanism(scram.SHA512, user, password))
	}
	return transport
}

func kafkaGoWriter() *kafka.Writer {
	writer := &kafka.Writer{
		Addr: kafka.TCP(servers...), Topic: topic, Transport: kafkaGoTransport(), WriteTimeout: duration("WriteTimeout"),
		RequiredAcks: kafka.RequireAll, BatchTimeout: time.Millisecond, BatchBytes: 30 << 20,
	}
	if attempts, set := settings()["MaxAttempts"]; set {
		writer.MaxAttempts = must(strconv.Atoi(attempts))
	}
	return writer
}

func kafkaGoProducer() func([]byte) error {
	writer := kafkaGoWriter()
	return func(value []byte) error {
		return writer.WriteMessages(context.Background(), kafka.Message{Key: []byte("k"), Value: value})
	}
}

func kafkaGoConfig(group string) kafka.ReaderConfig {
	dialer := *kafka.DefaultDialer
	if timeout := duration("Dialer.Timeout"); timeout > 0 {
		dialer.Timeout = timeout
	}
	if user != "" {
		dialer.TLS, dialer.SASLMechanism = encryption(), must(scram.Mechanism(scram.SHA512, user, password))
	}
	return kafka.ReaderConfig{
		Brokers: servers, Topic: topic, GroupID: group, Dialer: &dialer,
		MaxWait: duration("MaxWait"), SessionTimeout: duration("SessionTimeout"), JoinGroupBackoff: duration("JoinGroupBackoff"),
	}
}

// kafkaGoReader reads in the group CLIENT_GROUP if that is set, and from the start if CLIENT_FROM_START is.
func kafkaGoReader() {
	config := kafkaGoConfig(os.Getenv("CLIENT_GROUP"))
	config.StartOffset = kafka.LastOffset
	if os.Getenv("CLIENT_FROM_START") != "" {
		config.StartOffset = kafka.FirstOffset
	}
	reader := kafka.NewReader(config)
	if config.GroupID == "" {
		must(0, reader.SetOffset(config.StartOffset))
	}
	last := int64(-1)
	kafkaGoFollow(context.Background(), reader, func(offset int64) {
		if offset > last || config.GroupID == "" { // a group gets a record again if its commit has failed
			received(offset)
		}
		last = max(last, offset)
	})
}

func kafkaGoRecords(from int64) iter.Seq[record] {
	reader := kafka.NewReader(kafkaGoConfig(""))
	must(0, reader.SetOffset(from))
	return func(yield func(record) bool) {
		for {
			m := must(reader.FetchMessage(context.Background()))
			if !yield(record{offset: m.Offset, key: m.Key, value: m.Value}) {
				return
			}
		}
	}
}

func kafkaGoMember(ctx context.Context, group string) (leave func()) {
	reader := kafka.NewReader(kafkaGoConfig(group))
	kafkaGoFollow(ctx, reader, func(offset int64) { fmt.Println("record", offset) })
	return func() { _ = reader.Close() }
}

func kafkaGoFollow(ctx context.Context, reader *kafka.Reader, each func(offset int64)) {
	for ctx.Err() == nil {
		m, err := reader.FetchMessage(ctx)
		if err == nil {
			each(m.Offset)
		}
		if err == nil && reader.Config().GroupID != "" {
			err = reader.CommitMessages(context.WithoutCancel(ctx), m)
		}
		if err != nil {
			log.Print(err)
		}
	}
}
