package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// readers are running consumers of our log.
type readers struct {
	running sync.WaitGroup
	cancel  func()
	served  atomic.Int64 // readers that have had a record
	values  atomic.Int64
	arrived [][]span // by reader; to be read after stop
}

// reading runs reader i. It reports how many values have arrived, and the last of them.
type reading func(ctx context.Context, i int, got func(values int, last []byte)) error

func startReaders(ctx context.Context, c *cluster, n int, read reading) *readers {
	ctx, cancel := context.WithCancel(ctx)
	r := &readers{cancel: cancel, arrived: make([][]span, n)}
	for i := range n {
		r.running.Go(func() {
			err := read(ctx, i, func(values int, last []byte) {
				if r.arrived[i] == nil {
					r.served.Add(1)
				}
				r.values.Add(int64(values))
				r.arrived[i] = append(r.arrived[i], span{time.Duration(binary.BigEndian.Uint64(last[len(last)-stampBytes:])), now()})
			})
			if err != nil && ctx.Err() == nil {
				c.fail(fmt.Errorf("reader %d: %w", i, err))
			}
		})
	}
	return r
}

func (r *readers) awaitRecords(ctx context.Context) error {
	return await(ctx, "a record at each reader", func() bool { return r.served.Load() == int64(len(r.arrived)) })
}

func (r *readers) stop() {
	r.cancel()
	r.running.Wait()
}

// startingAtOnce limits the consumers that have no record yet. They share one address, whose logins a member limits.
const startingAtOnce = 50

// consuming makes each reader a franz-go consumer with its default settings, which follows the log from its end.
func consuming(c *cluster, leader *member) reading {
	slots := make(chan struct{}, startingAtOnce)
	return func(ctx context.Context, _ int, got func(int, []byte)) error {
		slots <- struct{}{}
		started := sync.OnceFunc(func() { <-slots })
		defer started()

		kafka, err := kgo.NewClient(append(kafkaLogin(c, kgo.DialTLSConfig), kgo.SeedBrokers(leader.Client), kgo.ConsumeTopics(topic),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.WithContext(ctx))...)
		if err != nil {
			return err
		}
		defer kafka.Close()
		for {
			fetches := kafka.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				return err
			}
			started()
			fetches.EachRecord(func(r *kgo.Record) { got(1, r.Value) })
		}
	}
}
