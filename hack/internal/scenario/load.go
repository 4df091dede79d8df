package scenario

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/internal/testing/load"
)

const (
	Writers = 8 // together they detect a gap of a few milliseconds
	Topic   = "__cluster_metadata"
)

type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// KafkaClient is an idempotent franz-go client with the settings that docs/clients.md recommends. The dialer has its own timeout.
func KafkaClient(way []kgo.Opt, more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(slices.Concat(way, []kgo.Opt{
		kgo.RequestTimeoutOverhead(time.Second),
		kgo.ProduceRequestTimeout(time.Second),
		kgo.FetchMaxWait(time.Second),
		kgo.AlwaysRetryEOF(),
		kgo.ProducerBatchCompression(kgo.NoCompression()), // kafkajs cannot read the default, Snappy
	}, retryAfter(100*time.Millisecond), more)...)
}

func retryAfter(delay time.Duration) []kgo.Opt {
	return []kgo.Opt{kgo.MetadataMinAge(delay), kgo.RetryBackoffFn(func(int) time.Duration { return delay })}
}

// StartLoad starts the writers. They outlive ctx.
func (r *Run) StartLoad(ctx context.Context, way []kgo.Opt) error {
	options := []kgo.Opt{kgo.DefaultProduceTopic(Topic), kgo.ProducerLinger(0)}
	if r.Eager {
		options = append(options, retryAfter(10*time.Millisecond)...)
	}
	client, err := KafkaClient(way, options...)
	if err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx)
	r.Load.Start(ctx, client)
	go standBy(ctx, client)
	return nil
}

// standBy keeps a connection open to every member until the client is closed. Otherwise the client would begin with DNS, TLS
// and its login when it hears of a new leader, and these take longer than the handoff.
func standBy(ctx context.Context, client *kgo.Client) {
	for client.Context().Err() == nil {
		_ = client.EnsureProduceConnectionIsOpen(ctx) // a member that is away is tried again
		time.Sleep(250 * time.Millisecond)
	}
}

// CheckLoad reads the log from its beginning, and compares it with what was acknowledged.
func (r *Run) CheckLoad(ctx context.Context, way []kgo.Opt) (load.Verdict, error) {
	reader, err := KafkaClient(way, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{Topic: {0: kgo.NewOffset().AtStart()}}))
	if err != nil {
		return load.Verdict{}, err
	}
	defer reader.Close()
	return r.Load.Check(ctx, reader)
}

// Appending waits until appends are acknowledged again, a hundred more than now.
func (r *Run) Appending(ctx context.Context) error {
	before := r.Load.Count()
	return r.Wait(ctx, time.Minute, func(context.Context) (string, error) {
		now, err := r.Load.Count(), r.Load.Err()
		if err == nil && now < before+100 {
			return fmt.Sprintf("appends to be acknowledged: %d were, 100 more are wanted", now-before), nil
		}
		return "", err
	})
}

// ReadBack stops the client and compares the acknowledged records with the stored ones.
func (r *Run) ReadBack(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	if err := r.Load.Finish(ctx); err != nil {
		return "", err
	}
	way, err := r.Login(ctx)
	if err != nil {
		return "", err
	}
	if r.Verdict, err = r.CheckLoad(ctx, way); err != nil {
		return "", err
	}
	mq, err := r.Settled(ctx, time.Minute)
	if err != nil {
		return "", err
	}
	r.Voters, r.Observers = mq.Status.Quorum.Size, mq.Status.Observers.Ready
	return r.Verdict.String(), nil
}
