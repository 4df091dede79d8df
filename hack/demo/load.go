package main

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
	writers     = 8 // together they detect a gap of a few milliseconds
	topic       = "__cluster_metadata"
	endOfStream = "end"
)

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// kafkaClient is an idempotent franz-go client with the settings that docs/clients.md recommends. The dialer has its own timeout.
func kafkaClient(way []kgo.Opt, more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(slices.Concat(way, []kgo.Opt{
		kgo.RequestTimeoutOverhead(time.Second),
		kgo.ProduceRequestTimeout(time.Second),
		kgo.FetchMaxWait(time.Second),
		kgo.AlwaysRetryEOF(),
	}, retryAfter(100*time.Millisecond), more)...)
}

func retryAfter(delay time.Duration) []kgo.Opt {
	return []kgo.Opt{kgo.MetadataMinAge(delay), kgo.RetryBackoffFn(func(int) time.Duration { return delay })}
}

// startLoad starts the writers. They outlive ctx.
func (d *demo) startLoad(ctx context.Context, way []kgo.Opt) error {
	options := []kgo.Opt{kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0)}
	if d.eager {
		options = append(options, retryAfter(10*time.Millisecond)...)
	}
	client, err := kafkaClient(way, options...)
	if err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx)
	d.load.Start(ctx, client)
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

// checkRecovered requires that the quorum accepts a write after a restore or an adoption, and has every acknowledged record.
func (d *demo) checkRecovered(ctx context.Context, after string) (load.Verdict, error) {
	if err := d.put(ctx, endOfStream, "good"); err != nil {
		return load.Verdict{}, err
	}
	connection, err := d.login(ctx)
	if err != nil {
		return load.Verdict{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	v, err := d.checkLoad(ctx, connection)
	if err == nil && !v.Good() {
		err = fmt.Errorf("after the %s: %s", after, v)
	}
	return v, err
}

// checkLoad reads the log from its beginning, and compares it with what was acknowledged.
func (d *demo) checkLoad(ctx context.Context, way []kgo.Opt) (load.Verdict, error) {
	reader, err := kafkaClient(way, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	if err != nil {
		return load.Verdict{}, err
	}
	defer reader.Close()
	return d.load.Check(ctx, reader)
}
