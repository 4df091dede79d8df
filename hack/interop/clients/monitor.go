package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// offsets are a group's committed offset, and the end of the log.
type offsets struct{ committed, end int64 }

// monitor plays the role "monitor" of the scenario "audit". It never returns.
func (a audited) monitor(ask func() (offsets, error)) error {
	for {
		a.sleepUntilDue()
		began := time.Now()
		if got, err := ask(); err != nil {
			fmt.Println(a.id, "error", err)
		} else {
			fmt.Println(a.id, "offsets", began.UnixMilli(), got.committed, got.end)
		}
	}
}

// franzMonitor sends the requests itself. The client routes and retries them, as it does for kadm.
func (a audited) franzMonitor(ctx context.Context) error {
	client := franz()
	return a.monitor(func() (offsets, error) {
		fetch := kmsg.NewPtrOffsetFetchRequest()
		fetch.Group = a.group
		fetch.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: []int32{0}}}
		fetched, err := fetch.RequestWith(ctx, client)
		if err == nil {
			err = kerr.ErrorForCode(fetched.ErrorCode)
		}
		if err != nil {
			return offsets{}, err
		}

		describe := kmsg.NewPtrDescribeGroupsRequest()
		describe.Groups = []string{a.group}
		described, err := describe.RequestWith(ctx, client)
		if err != nil {
			return offsets{}, err
		}

		latest := kmsg.NewListOffsetsRequestTopicPartition()
		latest.Timestamp = -1
		list := kmsg.NewPtrListOffsetsRequest()
		list.Topics = []kmsg.ListOffsetsRequestTopic{
			{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{latest}},
		}
		listed, err := list.RequestWith(ctx, client)
		if err != nil {
			return offsets{}, err
		}

		committed, end := fetched.Topics[0].Partitions[0], listed.Topics[0].Partitions[0]
		return offsets{committed: committed.Offset, end: end.Offset}, errors.Join(
			kerr.ErrorForCode(committed.ErrorCode),
			kerr.ErrorForCode(described.Groups[0].ErrorCode),
			kerr.ErrorForCode(end.ErrorCode))
	})
}

func (a audited) saramaMonitor(context.Context) error {
	client, err := sarama.NewClient(servers, saramaConfig())
	if err != nil {
		return err
	}
	defer client.Close()
	admin, err := sarama.NewClusterAdminFromClient(client)
	if err != nil {
		return err
	}

	return a.monitor(func() (offsets, error) {
		fetched, err := admin.ListConsumerGroupOffsets(a.group, map[string][]int32{topic: {0}})
		if err != nil {
			return offsets{}, err
		}
		committed := fetched.GetBlock(topic, 0)
		if committed == nil || committed.Err != sarama.ErrNoError {
			return offsets{}, fmt.Errorf("OffsetFetch returned %w and %+v", fetched.Err, committed)
		}

		described, err := admin.DescribeConsumerGroups([]string{a.group})
		if err != nil {
			return offsets{}, err
		}
		if described[0].Err != sarama.ErrNoError {
			return offsets{}, described[0].Err
		}

		end, err := client.GetOffset(topic, 0, sarama.OffsetNewest)
		return offsets{committed: committed.Offset, end: end}, err
	})
}

func (a audited) kafkaGoMonitor(ctx context.Context) error {
	client := &kafka.Client{Addr: kafka.TCP(servers...), Transport: kafkaGoTransport()}
	return a.monitor(func() (offsets, error) {
		fetch := &kafka.OffsetFetchRequest{GroupID: a.group, Topics: map[string][]int{topic: {0}}}
		fetched, err := client.OffsetFetch(ctx, fetch)
		if err == nil {
			err = fetched.Error
		}
		if err != nil {
			return offsets{}, err
		}

		described, err := client.DescribeGroups(ctx, &kafka.DescribeGroupsRequest{GroupIDs: []string{a.group}})
		if err != nil {
			return offsets{}, err
		}

		list := &kafka.ListOffsetsRequest{Topics: map[string][]kafka.OffsetRequest{topic: {kafka.LastOffsetOf(0)}}}
		listed, err := client.ListOffsets(ctx, list)
		if err != nil {
			return offsets{}, err
		}

		committed, end := fetched.Topics[topic][0], listed.Topics[topic][0]
		err = errors.Join(committed.Error, described.Groups[0].Error, end.Error)
		return offsets{committed: committed.CommittedOffset, end: end.LastOffset}, err
	})
}
