package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

// audited is one client of the scenario "audit", which audit_clients_test.go describes.
type audited struct {
	role, id, group, rack string
	interval, phase       time.Duration
}

// work is the time that a slow member of a group takes for each record.
const work = 10 * time.Millisecond

func serveAudit(library string) {
	run := map[string]func(audited, context.Context) error{
		"franz-go": audited.franz, "sarama": audited.sarama, "kafka-go": audited.kafkaGo,
	}[library]
	monitor := map[string]func(audited, context.Context) error{
		"franz-go": audited.franzMonitor, "sarama": audited.saramaMonitor, "kafka-go": audited.kafkaGoMonitor,
	}[library]
	closers := map[string]context.CancelFunc{}

	for commands := bufio.NewScanner(os.Stdin); commands.Scan(); {
		fields := strings.Split(commands.Text(), ",")
		a := audited{
			role: fields[0], id: fields[1], group: fields[2], rack: fields[3],
			interval: must(time.ParseDuration(fields[4] + "s")), phase: must(time.ParseDuration(fields[5] + "ms")),
		}
		if a.role == "close" {
			closers[a.id]()
			continue
		}

		play := run
		if a.role == "monitor" {
			play = monitor
		}
		ctx, cancel := context.WithCancel(context.Background())
		closers[a.id] = cancel
		go func() {
			for ; ctx.Err() == nil; time.Sleep(time.Second) {
				if err := play(a, ctx); ctx.Err() == nil {
					fmt.Println(a.id, "failed", err)
				}
			}
		}()
	}
}

func (a audited) sleepUntilDue() {
	time.Sleep(time.Until(time.Now().Add(-a.phase).Truncate(a.interval).Add(a.interval + a.phase)))
}

func (a audited) write(send func(key []byte) error) error {
	for {
		a.sleepUntilDue()
		waitWhileExists("CLIENT_IDLE")

		key := fmt.Sprint(a.id, "/", time.Now().UnixMilli())
		if err := send([]byte(key)); err != nil {
			fmt.Println(a.id, "error", err)
		} else {
			fmt.Println(a.id, "wrote", key)
		}
	}
}

func (a audited) received(offset int64, key []byte) {
	fmt.Println(a.id, "record", string(key), offset)
	switch {
	case a.role == "resume" && exists("CLIENT_SLOW"):
		time.Sleep(work)
	case a.group == "":
		waitWhileExists("CLIENT_PAUSE")
	}
}

func waitWhileExists(variable string) {
	for exists(variable) {
		time.Sleep(200 * time.Millisecond)
	}
}

func exists(variable string) bool {
	_, err := os.Stat(os.Getenv(variable))
	return err == nil
}

func (a audited) franz(ctx context.Context) error {
	if a.role == "write" {
		client := franz(kgo.ProducerBatchCompression(kgo.NoCompression()))
		return a.write(func(key []byte) error {
			return client.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: key, Value: key}).FirstErr()
		})
	}

	options := []kgo.Opt{kgo.ConsumeTopics(topic), kgo.Rack(a.rack)}
	if a.group != "" {
		options = append(options, kgo.ConsumerGroup(a.group))
	}
	client := franz(options...)
	defer client.Close()
	if a.group == "" && os.Getenv("CLIENT_ACQUAINTED") == "true" {
		go meetMembers(client)
	}

	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) { fmt.Println(a.id, "error", err) })
		fetches.EachRecord(func(r *kgo.Record) { a.received(r.Offset, r.Key) })
	}
	return nil
}

func (a audited) sarama(ctx context.Context) error {
	if a.role == "write" {
		producer, err := sarama.NewSyncProducer(servers, saramaProducerConfig())
		if err != nil {
			return err
		}
		return a.write(func(key []byte) error {
			encoded := sarama.ByteEncoder(key)
			_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Key: encoded, Value: encoded})
			return err
		})
	}

	config := saramaConfig()
	config.RackID = a.rack
	if a.role != "resume" {
		config.Consumer.Offsets.Initial = sarama.OffsetOldest
	}
	if a.group != "" {
		group, err := sarama.NewConsumerGroup(servers, a.group, config)
		if err != nil {
			return err
		}
		for ctx.Err() == nil {
			if err := group.Consume(ctx, []string{topic}, a); err != nil {
				fmt.Println(a.id, "error", err)
				time.Sleep(time.Second)
			}
		}
		return group.Close()
	}

	consumer, err := sarama.NewConsumer(servers, config)
	if err != nil {
		return err
	}
	defer consumer.Close()
	partition, err := consumer.ConsumePartition(topic, 0, sarama.OffsetOldest)
	if err != nil {
		return err
	}
	for m := range partition.Messages() {
		a.received(m.Offset, m.Key)
	}
	return errors.New("sarama closed the channel of messages")
}

func (audited) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (audited) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (a audited) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		a.received(m.Offset, m.Key)
		session.MarkMessage(m, "")
	}
	return nil
}

func (a audited) kafkaGo(ctx context.Context) error {
	if a.role == "write" {
		writer := kafkaGoWriter()
		return a.write(func(key []byte) error { return writer.WriteMessages(ctx, kafka.Message{Key: key, Value: key}) })
	}

	config := kafkaGoConfig(a.group)
	config.CommitInterval = time.Second
	reader := kafka.NewReader(config)
	for ctx.Err() == nil {
		m, err := reader.FetchMessage(ctx)
		if err == nil {
			a.received(m.Offset, m.Key)
		}
		if err == nil && a.group != "" {
			err = reader.CommitMessages(ctx, m)
		}
		if err != nil {
			fmt.Println(a.id, "error", err)
		}
	}
	return reader.Close()
}
