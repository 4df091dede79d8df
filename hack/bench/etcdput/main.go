//go:build etcd

// Etcdput writes or deletes one key with etcd's client and exits, as `etcdctl put` and `etcdctl del` do.
// The benchmark compares it with `quorum put` and `quorum delete`.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "etcdput:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	var op clientv3.Op
	switch {
	case len(args) == 5 && args[2] == "put":
		op = clientv3.OpPut(args[3], args[4])
	case len(args) == 4 && args[2] == "delete":
		op = clientv3.OpDelete(args[3])
	default:
		return errors.New("want a file with the TLS settings, an address, and then put KEY VALUE or delete KEY")
	}
	properties, address := args[0], args[1]

	user, err := client.Load(properties)
	if err != nil {
		return err
	}
	if user.Security == nil {
		return fmt.Errorf("%s has no TLS settings", properties)
	}
	kv, err := clientv3.New(clientv3.Config{Endpoints: []string{address}, TLS: user.Security.TLS, Logger: zap.NewNop()})
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	_, err = kv.Do(ctx, op)
	return err
}
