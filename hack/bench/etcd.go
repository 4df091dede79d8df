//go:build etcd

package main

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

func init() { optional[etcdKind] = func(o *options) system { return etcd{program: o.etcd} } }

type etcd struct {
	program string
	watches bool // each client that writes also watches its keys
}

func (e etcd) workingLikeTables() system {
	e.watches = true
	return e
}

func (e etcd) command(_ context.Context, c *cluster, m *member) ([]string, error) {
	scheme := "http://"
	if c.tls {
		scheme = "https://"
	}
	var initial []string
	for _, v := range c.members[:voters] {
		initial = append(initial, fmt.Sprintf("%d=%s%s", v.ID, scheme, v.Peer))
	}
	args := []string{
		e.program, "--name=" + strconv.Itoa(m.ID), "--data-dir=" + m.Dir, "--initial-cluster=" + strings.Join(initial, ","),
		"--listen-peer-urls=" + scheme + m.Peer, "--initial-advertise-peer-urls=" + scheme + m.Peer,
		"--listen-client-urls=" + scheme + m.Client, "--advertise-client-urls=" + scheme + m.Client,
		"--listen-client-http-urls=http://" + m.Admin, // gRPC has its port to itself, as etcd advises
		"--log-level=warn", "--quota-backend-bytes=8589934592",
	}
	if !c.tls {
		return args, nil
	}

	certificate, authority := memberFile(c, m, identity.MemberFile), memberFile(c, m, identity.AuthorityFile)
	for _, prefix := range []string{"--", "--peer-"} {
		args = append(args, prefix+"cert-file="+certificate, prefix+"key-file="+certificate,
			prefix+"trusted-ca-file="+authority, prefix+"client-cert-auth")
	}
	return args, nil
}

func (etcd) keyCommand(c *cluster, m *member, words ...string) []string {
	return append([]string{beside("bench-etcdput"), adminProperties(c), m.Client}, words...)
}

type etcdStatus struct {
	Header struct {
		MemberID string `json:"member_id"`
	}
	Leader  string
	Term    int64 `json:"raftTerm,string"`
	Applied int64 `json:"raftAppliedIndex,string"`
}

func (etcd) status(ctx context.Context, m *member) (s etcdStatus, err error) {
	err = ask(ctx, http.MethodPost, m.Admin+"/v3/maintenance/status", "{}", &s)
	return s, err
}

func (e etcd) state(ctx context.Context, m *member) (state, error) {
	s, err := e.status(ctx, m)
	return state{Leads: s.Leader == s.Header.MemberID, Epoch: s.Term, Committed: s.Applied}, err
}

func (e etcd) handOver(ctx context.Context, _ *cluster, leader, successor *member) error {
	s, err := e.status(ctx, successor)
	if err != nil {
		return err
	}
	return ask(ctx, http.MethodPost, leader.Admin+"/v3/maintenance/transfer-leadership", fmt.Sprintf(`{"targetID":%q}`, s.Header.MemberID), nil)
}

func (e etcd) connect(c *cluster, leader *member, w workload) (client, error) {
	// With gRPC's default backoff of a second, the client would still avoid the first member of a rolling
	// restart when the last one stops.
	eager := grpc.WithConnectParams(grpc.ConnectParams{
		Backoff: backoff.Config{BaseDelay: retryBackoff, Multiplier: 2, MaxDelay: faultAttemptMax}, MinConnectTimeout: 20 * time.Second,
	})
	kv, err := clientv3.New(clientv3.Config{
		Endpoints: c.bootstrap(leader, w), TLS: c.credentials.certificate, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{eager},
	})
	if err == nil && e.watches {
		events := kv.Watch(kv.Ctx(), "", clientv3.WithPrefix())
		go func() {
			for response := range events { // until the client is closed
				if err := response.Err(); err != nil && kv.Ctx().Err() == nil {
					c.fail(fmt.Errorf("a writer's watch: %w", err))
				}
			}
		}()
	}
	return etcdClient{kv}, err
}

// watch gives each reader its own client and connection, as separate programs would have.
func (etcd) watch(_ context.Context, c *cluster, _ *member) (reading, error) {
	return watchingEtcd(c, func(int) string { return "" }), nil
}

func (etcd) watchPrefixes(c *cluster, _ *member, prefixes int) reading {
	return watchingEtcd(c, func(i int) string { return appPrefix(i % prefixes) })
}

func watchingEtcd(c *cluster, prefix func(reader int) string) reading {
	return func(ctx context.Context, i int, got func(int, []byte)) error {
		kv, err := clientv3.New(clientv3.Config{Endpoints: []string{c.members[i%voters].Client}, TLS: c.credentials.certificate, Logger: zap.NewNop()})
		if err != nil {
			return err
		}
		defer kv.Close()
		for response := range kv.Watch(ctx, prefix(i), clientv3.WithPrefix()) {
			if err := response.Err(); err != nil {
				return err
			}
			for _, e := range response.Events {
				got(1, e.Kv.Value)
			}
		}
		return ctx.Err()
	}
}

type etcdClient struct{ kv *clientv3.Client }

func (c etcdClient) put(ctx context.Context, b batch) error {
	var puts []clientv3.Op
	for key, value := range b.records() {
		puts = append(puts, clientv3.OpPut(string(key), string(value)))
	}
	op := puts[0]
	if len(puts) > 1 {
		op = clientv3.OpTxn(nil, puts, nil)
	}
	_, err := c.kv.Do(ctx, op)
	return err
}

func (c etcdClient) close() { _ = c.kv.Close() }
