//go:build nats

package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	natsclient "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

func init() { optional[natsKind] = func(o *options) system { return nats{program: o.nats} } }

// nats is a key-value bucket of NATS JetStream, with three replicas that sync every write.
type nats struct {
	program string
	pings   bool // each watcher pings its member every second
}

func (n nats) workingLikeTables() system {
	n.pings = true
	return n
}

const bucket = "bench"

func (n nats) command(_ context.Context, c *cluster, m *member) ([]string, error) {
	var routes []string
	for _, v := range c.members[:voters] {
		routes = append(routes, strconv.Quote("nats://"+v.Peer))
	}
	file := m.Dir + ".conf"
	var secure string
	if c.tls {
		// The timeout is for the handshakes of many readers on few cores.
		secure = fmt.Sprintf("tls {cert_file: %q, key_file: %[1]q, ca_file: %q, verify: true, timeout: 60}",
			memberFile(c, m, identity.MemberFile), memberFile(c, m, identity.AuthorityFile))
	}

	// By default a bucket allows 1,000 watchers.
	text := fmt.Sprintf("server_name: n%d\nlisten: %q\nhttp: %q\n%s\n"+
		"jetstream {store_dir: %q, sync_interval: always, limits {default_max_consumers: -1}}\n"+
		"cluster {name: bench, listen: %q, routes: [%s]\n%s\n}\n", m.ID, m.Client, m.Admin, secure, m.Dir, m.Peer, strings.Join(routes, ", "), secure)
	return []string{n.program, "--config", file}, os.WriteFile(file, []byte(text), 0o600)
}

// state reports the leader of the bucket, which it creates as soon as the cluster can.
func (nats) state(ctx context.Context, m *member) (state, error) {
	if err := ask(ctx, http.MethodGet, m.Admin+"/healthz", "", nil); err != nil {
		return state{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	js, err := dialNATS(m)
	if err != nil {
		return state{}, err
	}
	defer js.Conn().Close()
	if _, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: bucket, Replicas: voters}); err != nil {
		return state{}, err
	}
	stream, err := js.Stream(ctx, "KV_"+bucket)
	if err != nil {
		return state{}, err
	}
	return state{Leads: stream.CachedInfo().Cluster.Leader == fmt.Sprintf("n%d", m.ID)}, nil
}

func dialNATS(m *member, options ...natsclient.Option) (jetstream.JetStream, error) {
	// The client learns the other members from this one. It reconnects as eagerly as those of the other systems.
	options = append(options, natsclient.Timeout(time.Minute), natsclient.ReconnectWait(retryBackoff), natsclient.ReconnectJitter(0, 0))
	if certificate := m.credentials.certificate; certificate != nil {
		options = append(options, natsclient.Secure(certificate))
	}

	conn, err := natsclient.Connect(m.Client, options...)
	if err != nil {
		return nil, err
	}
	return jetstream.New(conn, jetstream.WithDefaultTimeout(time.Minute))
}

type natsClient struct {
	conn *natsclient.Conn
	kv   jetstream.KeyValue
}

func openBucket(ctx context.Context, m *member, options ...natsclient.Option) (natsClient, error) {
	js, err := dialNATS(m, options...)
	if err != nil {
		return natsClient{}, err
	}
	kv, err := js.KeyValue(ctx, bucket)
	if err != nil {
		js.Conn().Close()
	}
	return natsClient{js.Conn(), kv}, err
}

func (nats) connect(_ *cluster, leader *member, _ workload) (client, error) {
	return openBucket(context.Background(), leader)
}

// watch gives each reader its own connection, and spreads them over the three members.
func (n nats) watch(_ context.Context, c *cluster, _ *member) (reading, error) {
	var options []natsclient.Option
	if n.pings {
		options = []natsclient.Option{natsclient.PingInterval(time.Second)}
	}

	starting := make(chan struct{}, 16) // the cluster agrees on each new watcher, and times out if thousands wait for that
	return func(ctx context.Context, i int, got func(int, []byte)) error {
		starting <- struct{}{}
		var watcher jetstream.KeyWatcher
		opened, err := openBucket(ctx, c.members[i%voters], options...)
		if err == nil {
			defer opened.close()
			watcher, err = opened.kv.WatchAll(ctx, jetstream.UpdatesOnly())
		}
		<-starting
		if err != nil {
			return err
		}
		for {
			select {
			case entry := <-watcher.Updates():
				if entry != nil {
					got(1, entry.Value())
				}
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}, nil
}

func (c natsClient) put(ctx context.Context, b batch) error {
	for key, value := range b.records() {
		if _, err := c.kv.Put(ctx, string(key), value); err != nil {
			return err
		}
	}
	return nil
}

func (c natsClient) close() { c.conn.Close() }
