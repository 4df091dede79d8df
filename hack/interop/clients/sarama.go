package main

import (
	"context"
	"fmt"
	"iter"
	"log"
	"time"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
)

func saramaConfig() *sarama.Config {
	c := sarama.NewConfig()
	durations := map[string]*time.Duration{
		"Net.DialTimeout": &c.Net.DialTimeout, "Net.ReadTimeout": &c.Net.ReadTimeout,
		"Consumer.Retry.Backoff": &c.Consumer.Retry.Backoff,
	}
	for name, value := range settings() {
		if name == "Version" {
			c.Version = must(sarama.ParseKafkaVersion(value))
			continue
		}
		*durations[name] = must(time.ParseDuration(value))
	}
	if user != "" {
		c.Net.TLS.Enable, c.Net.TLS.Config = true, encryption()
		c.Net.SASL.Enable, c.Net.SASL.Mechanism = true, sarama.SASLTypeSCRAMSHA512
		c.Net.SASL.User, c.Net.SASL.Password = user, password
		c.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &login{} }
	}
	return c
}

// login is SCRAM, which sarama leaves to its user.
type login struct{ *scram.ClientConversation }

func (l *login) Begin(user, password, as string) error {
	l.ClientConversation = must(scram.SHA512.NewClient(user, password, as)).NewConversation()
	return nil
}

func saramaProducerConfig() *sarama.Config {
	c := saramaConfig()
	c.Version = sarama.V2_8_0_0
	c.Producer.Idempotent = true
	c.Producer.RequiredAcks = sarama.WaitForAll
	c.Net.MaxOpenRequests = 1
	c.Producer.Return.Successes = true
	c.Producer.MaxMessageBytes = 30 << 20
	c.Producer.Retry.Max = 100 // by default it gives up within half a second
	return c
}

func saramaProducer() func([]byte) error {
	producer := must(sarama.NewSyncProducer(servers, saramaProducerConfig()))
	return func(value []byte) error {
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Key: sarama.StringEncoder("k"), Value: sarama.ByteEncoder(value)})
		return err
	}
}

func saramaReader() {
	consumer := must(sarama.NewConsumer(servers, saramaConfig()))
	for m := range must(consumer.ConsumePartition(topic, 0, sarama.OffsetNewest)).Messages() {
		received(m.Offset)
	}
}

func saramaRecords(from int64) iter.Seq[record] {
	consumer := must(sarama.NewConsumer(servers, saramaConfig()))
	return func(yield func(record) bool) {
		for m := range must(consumer.ConsumePartition(topic, 0, from)).Messages() {
			if !yield(record{offset: m.Offset, key: m.Key, value: m.Value}) {
				return
			}
		}
	}
}

func saramaMember(ctx context.Context, name string) (leave func()) {
	c := saramaConfig()
	c.Consumer.Offsets.Initial = sarama.OffsetOldest
	group := must(sarama.NewConsumerGroup(servers, name, c))
	for ctx.Err() == nil {
		if err := group.Consume(ctx, []string{topic}, printer{}); err != nil {
			log.Print(err)
			time.Sleep(100 * time.Millisecond)
		}
	}
	return func() { _ = group.Close() }
}

type printer struct{}

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for {
		select {
		case m, open := <-claim.Messages():
			if !open {
				return nil
			}
			fmt.Println("record", m.Offset)
			session.MarkMessage(m, "") // it commits every second: each commit waits for the Fetch before it on that connection
		case <-session.Context().Done():
			return nil
		}
	}
}
