package main

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

func readTable(ctx context.Context, c *client.Client, got func(key string)) error {
	table, err := c.OpenTable(ctx, nil, client.TableOptions{Prefix: markPrefix})
	if err != nil {
		return err
	}
	defer table.Close()
	for event, err := range table.Watch(ctx) {
		if err != nil {
			return err
		}
		got(event.Key)
	}
	return nil
}

func openTable(ctx context.Context, c *client.Client) (func(context.Context, string) error, error) {
	table, err := c.OpenTable(ctx, nil, client.TableOptions{})
	return func(ctx context.Context, key string) error {
		_, err := table.Put(ctx, key, []byte("value"))
		return err
	}, err
}

// consume runs a franz-go consumer with its default settings. Unlike a table, it receives all writes.
func consume(ctx context.Context, c *client.Client, got func(key string)) error {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second) // franz-go's default, which it does not apply to a custom dialer
		defer cancel()
		plain, err := c.Dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		config := c.Security.TLS.Clone()
		config.ServerName, _, _ = net.SplitHostPort(address)
		conn := tls.Client(plain, config)
		if err := conn.HandshakeContext(ctx); err != nil {
			_ = plain.Close()
			return nil, err
		}
		return conn, nil
	}
	kafka, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap...), kgo.Dialer(dial), kgo.ConsumeTopics("__cluster_metadata"))
	if err != nil {
		return err
	}
	defer kafka.Close()
	for ctx.Err() == nil {
		for record := range kafka.PollFetches(ctx).RecordsAll() { // franz-go retries after the errors that it reports
			got(string(record.Key))
		}
	}
	return ctx.Err()
}
