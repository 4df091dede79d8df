package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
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

func (r *readers) stop() {
	r.cancel()
	r.running.Wait()
}

// fetching reads a range of offsets. It starts at the given member and follows redirects. It decodes only the headers of
// batches, which leaves the CPUs to the members.
func fetching(c *cluster, first *member, from, until int64) reading {
	return func(ctx context.Context, _ int, got func(int, []byte)) (err error) {
		for id, offset := first.ID, from; offset < until && err == nil; {
			id, err = fetchAt(ctx, c.members[id], &offset, until, got)
		}
		return err
	}
}

// fetchAt reads at one member until it reaches the end or is redirected. It returns the member to continue at.
func fetchAt(ctx context.Context, m *member, offset *int64, until int64, got func(int, []byte)) (next int, err error) {
	conn, err := dial(ctx, m.Client)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	in := bufio.NewReader(conn)
	if err := introduce(conn, in); err != nil {
		return 0, err
	}
	request := kmsg.NewPtrFetchRequest()
	request.Version = fetchVersion
	request.MinBytes = 1
	request.MaxWaitMillis = 500
	request.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
	p := &request.Topics[0].Partitions[0]
	p.PartitionMaxBytes = 1 << 20
	var frame []byte
	for *offset < until {
		p.FetchOffset = *offset
		if _, err := conn.Write(formatter.AppendRequest(frame[:0], request, 0)); err != nil {
			return 0, err
		}
		if frame, err = readFrame(in, frame); err != nil {
			return 0, err
		}
		found, err := fetched(frame[4:])
		if err != nil {
			return 0, fmt.Errorf("fetch from offset %d: %w", *offset, err)
		}
		if found.PreferredReadReplica >= 0 {
			return int(found.PreferredReadReplica), nil
		}
		for b, batches := new(kmsg.RecordBatch), found.RecordBatches; b.ReadFrom(batches) == nil; batches = batches[lengthEnd+b.Length:] {
			const control = 1 << 5
			if b.Attributes&control == 0 && b.NumRecords > 0 {
				got(int(b.NumRecords), b.Records[:len(b.Records)-1]) // without the count of headers
			}
			*offset = b.FirstOffset + int64(b.LastOffsetDelta) + 1
		}
	}
	return m.ID, nil
}

// introduce sends a software name, because a member spreads only the clients that it knows over the observers.
func introduce(conn net.Conn, in *bufio.Reader) error {
	request := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "kraft-operator-bench", ClientSoftwareVersion: "1"}
	if _, err := conn.Write(formatter.AppendRequest(nil, request, 0)); err != nil {
		return err
	}
	_, err := readFrame(in, nil)
	return err
}

func fetched(answer []byte) (*kmsg.FetchResponseTopicPartition, error) {
	response := kmsg.FetchResponse{Version: fetchVersion}
	if err := response.UnsafeReadFrom(answer); err != nil {
		return nil, err
	}
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return nil, errNoPartition
	}
	p := &response.Topics[0].Partitions[0]
	return p, kerr.ErrorForCode(p.ErrorCode)
}

// consuming makes each reader a franz-go consumer with its default settings, which follows the log from its end.
func consuming(leader *member) reading {
	return func(ctx context.Context, _ int, got func(int, []byte)) error {
		kafka, err := kgo.NewClient(kgo.SeedBrokers(leader.Client), kgo.ConsumeTopics(topic),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.WithContext(ctx))
		if err != nil {
			return err
		}
		defer kafka.Close()
		for {
			fetches := kafka.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				return err
			}
			fetches.EachRecord(func(r *kgo.Record) { got(1, r.Value) })
		}
	}
}

// inGroups makes each reader a franz-go consumer with a group of its own, which follows the log and commits ten times a second.
func inGroups(leader *member) reading {
	return func(ctx context.Context, i int, got func(int, []byte)) error {
		kafka, err := kgo.NewClient(kgo.SeedBrokers(leader.Client), kgo.ConsumeTopics(topic), kgo.ConsumerGroup(fmt.Sprintf("group-%d", i)),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.DisableAutoCommit(), kgo.WithContext(ctx))
		if err != nil {
			return err
		}
		defer kafka.Close()
		for committed := now(); ; {
			fetches := kafka.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				return err
			}
			fetches.EachRecord(func(r *kgo.Record) { got(1, r.Value) })
			if now()-committed >= 100*time.Millisecond {
				committed = now()
				if err := kafka.CommitUncommittedOffsets(ctx); err != nil {
					return err
				}
			}
		}
	}
}
