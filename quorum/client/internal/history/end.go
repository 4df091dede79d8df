package history

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/session"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// End returns the offset after the last committed record. The leader proves that it still leads before it responds.
func End(ctx context.Context, q *session.Requester) (end LogOffset, err error) {
	release, err := q.TakeSlot(ctx)
	if err != nil {
		return end, err
	}
	defer release()

	err = q.OnLeader(ctx, func(k *session.Conn, _ session.Topology) (err error) {
		end, err = ConfirmedEnd(k)
		return err
	})
	return end, err
}

// ConfirmedEnd is one attempt of End.
func ConfirmedEnd(k *session.Conn) (LogOffset, error) {
	resp := kmsg.NewPtrListOffsetsResponse()
	if err := k.Request(EndRequest(k.Topic), 4, resp); err != nil {
		return LogOffset{}, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return LogOffset{}, failure.ErrNoPartition
	}
	got := resp.Topics[0].Partitions[0]
	return LogOffset{Cluster: k.Cluster, Epoch: got.LeaderEpoch, Offset: got.Offset}, failure.CheckFor(failure.NeedsReader, got.ErrorCode, nil)
}

// EndRequest returns a request for the end of the log.
func EndRequest(topic string) *kmsg.ListOffsetsRequest {
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp = wire.TimestampLatest
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	return req
}
