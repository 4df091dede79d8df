//go:build etcd

package main

import (
	"context"
	"net"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

func init() { libraries["etcd"] = library{read: watchEtcd, open: openEtcd} }

func newEtcd(c *client.Client, option grpc.DialOption) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: c.Bootstrap, TLS: c.Security.TLS, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{option}})
}

func watchEtcd(ctx context.Context, c *client.Client, got func(key string)) error {
	kv, err := newEtcd(c, grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return c.Dial(ctx, "tcp", address) }))
	if err != nil {
		return err
	}
	defer kv.Close()
	for response := range kv.Watch(ctx, markPrefix, clientv3.WithPrefix(), clientv3.WithRev(1)) {
		if err := response.Err(); err != nil {
			return err
		}
		for _, e := range response.Events {
			got(string(e.Kv.Key))
		}
	}
	return ctx.Err()
}

func openEtcd(_ context.Context, c *client.Client) (func(context.Context, string) error, error) {
	// With gRPC's default backoff, the client could still avoid a restarted member when the next one stops.
	kv, err := newEtcd(c, grpc.WithConnectParams(grpc.ConnectParams{
		Backoff: backoff.Config{BaseDelay: writeEvery, Multiplier: 1, MaxDelay: writeEvery}, MinConnectTimeout: 20 * time.Second,
	}))
	return func(ctx context.Context, key string) error {
		_, err := kv.Put(ctx, key, "value")
		return err
	}, err
}
