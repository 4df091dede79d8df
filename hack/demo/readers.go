package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/api/v1alpha1"
	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

const readerCount = 4

// readers are Kafka consumers with default settings that follow the log during the whole demo.
type readers struct {
	clients []*kgo.Client
	group   sync.WaitGroup

	mu      sync.Mutex
	offsets [readerCount][]int64 // that each consumer has received, in the order received
	errors  []error              // that a consumer's application has seen
	byPool  map[string]int       // records received since the last call of source, by the pool of the member that served them
}

// start starts the consumers at the beginning of the log. They run until close.
func (r *readers) start(ctx context.Context, connection []kgo.Opt) error {
	r.byPool = map[string]int{}
	for i := range readerCount {
		client, err := kgo.NewClient(slices.Concat(connection, []kgo.Opt{kgo.ConsumeTopics(scenario.Topic), kgo.WithHooks(r)})...)
		if err != nil {
			return err
		}
		r.clients = append(r.clients, client)
		r.group.Go(func() { r.follow(ctx, i, client) })
	}
	return nil
}

func (r *readers) follow(ctx context.Context, reader int, client *kgo.Client) {
	for {
		fetches := client.PollFetches(ctx)
		if fetches.IsClientClosed() {
			return
		}
		r.mu.Lock()
		if err := fetches.Err(); err != nil {
			r.errors = append(r.errors, fmt.Errorf("reader %d: %w", reader, err))
		}
		for record := range fetches.RecordsAll() {
			r.offsets[reader] = append(r.offsets[reader], record.Offset)
		}
		r.mu.Unlock()
		time.Sleep(20 * time.Millisecond) // leaves CPU for the cluster, which shares this machine
	}
}

// OnFetchBatchRead is a hook of franz-go.
func (r *readers) OnFetchBatchRead(member kgo.BrokerMetadata, _ string, _ int32, batch kgo.FetchBatchMetrics) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.byPool[v1alpha1.Pool(member.NodeID)] += batch.NumRecords
}

// source says which members served the readers since the last call.
func (r *readers) source() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	observers, voters := r.byPool[v1alpha1.PoolObservers], r.byPool[v1alpha1.PoolVoters]
	clear(r.byPool)

	switch {
	case observers > 0 && voters > 0:
		return "observers, voters"
	case observers > 0:
		return "observers"
	case voters > 0:
		return "voters"
	}
	return "-"
}

// missing describes the first acknowledged offset that a reader has not received, or returns "".
func (r *readers) missing(acknowledged []int64) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	for reader, received := range r.offsets {
		for _, offset := range acknowledged {
			if _, found := slices.BinarySearch(received, offset); !found {
				return fmt.Sprintf("reader %d to receive offset %d", reader, offset)
			}
		}
	}
	return ""
}

// err reports the first error that a reader has seen, or a record that it received twice or out of order.
func (r *readers) err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.errors) > 0 {
		return r.errors[0]
	}
	for reader, received := range r.offsets {
		for i := 1; i < len(received); i++ {
			if received[i] <= received[i-1] {
				return fmt.Errorf("reader %d received offset %d after %d", reader, received[i], received[i-1])
			}
		}
	}
	return nil
}

func (r *readers) close() {
	for _, client := range r.clients {
		client.Close()
	}
	r.group.Wait()
}

// formWithReaders forms the quorum as formInHaste does, and starts the readers.
func (d *demo) formWithReaders(ctx context.Context) (string, error) {
	result, err := d.FormInHaste(ctx)
	if err != nil {
		return "", err
	}
	connection, err := d.Login(ctx)
	if err != nil {
		return "", err
	}
	return result, d.readers.start(context.WithoutCancel(ctx), connection)
}

// checkReaders waits until every reader has every acknowledged record. The writers must have stopped.
func (d *demo) checkReaders(ctx context.Context) (string, error) {
	acknowledged := slices.Concat(d.Load.Offsets()...)
	err := d.Wait(ctx, time.Minute, func(context.Context) (string, error) { return d.readers.missing(acknowledged), nil })
	if err != nil {
		return "", err
	}
	d.readers.close()
	return fmt.Sprintf("each of %d readers received all %d records, in order and without an error", readerCount, len(acknowledged)), d.readers.err()
}
