package main

import (
	"context"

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
