package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	topic        = "__cluster_metadata"
	retryBackoff = 5 * time.Millisecond

	// The manual recommends these two for a busy producer.
	connectTimeout   = 100 * time.Millisecond
	handshakeTimeout = 3 * time.Second
)

// producer is franz-go's idempotent producer.
type producer struct{ kafka *kgo.Client }

// quickTimeouts are those that the manual recommends, so that the client leaves a silent leader.
var quickTimeouts = []kgo.Opt{
	kgo.DialTimeout(connectTimeout), kgo.RequestTimeoutOverhead(time.Second), kgo.ProduceRequestTimeout(time.Second), kgo.AlwaysRetryEOF(),
}

// dialTLSQuickly gives the TLS handshake a timeout of its own. With kgo.DialTLSConfig, it would have to fit into connectTimeout,
// which would shorten the pause at a leader that hangs, but is too short for a member that queues handshakes.
func dialTLSQuickly(config *tls.Config) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		plain, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}

		named := config.Clone()
		named.ServerName = cmp.Or(named.ServerName, host)
		secured := tls.Client(plain, named)
		ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
		defer cancel()
		if err := secured.HandshakeContext(ctx); err != nil {
			_ = plain.Close()
			return nil, err
		}
		return secured, nil
	})
}

func newProducer(addresses []string, w workload, more ...kgo.Opt) (client, error) {
	options := []kgo.Opt{
		kgo.SeedBrokers(addresses...),
		kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryBackoff }),
		kgo.MetadataMinAge(10 * time.Millisecond),
	}
	if w.faults {
		options = append(options, quickTimeouts...)
	}
	kafka, err := kgo.NewClient(append(options, more...)...)
	return producer{kafka}, err
}

func (p producer) put(ctx context.Context, b batch) error {
	records := make([]*kgo.Record, 0, len(b.data)/b.valueBytes)
	for key, value := range b.records() {
		records = append(records, &kgo.Record{Key: key, Value: value})
	}
	return p.kafka.ProduceSync(ctx, records...).FirstErr()
}

func (p producer) close() { p.kafka.Close() }
