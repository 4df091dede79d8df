package session_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/follow"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/history"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/session"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/write"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/fakemember"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

func TestAStaleReadDoesNotUseAnotherClusterThatHasNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leaderless := fakemember.StartLeader(t, func(m *wire.MetadataResponse) any {
			m.Leader = -1
			return m
		}, func() any { return &wire.ListOffsetsResponse{} })
		q := session.ForTest(t, leaderless)
		q.FollowCluster("gone", leaderless)

		ctx, cancel := context.WithTimeout(t.Context(), 2*session.ClusterGoneAfter)
		defer cancel()
		found, err := follow.LeaderOrCopy(ctx, q, time.Second, history.LogOffset{}, func(ctx context.Context) error {
			_, err := history.End(ctx, q)
			return err
		})
		if found != nil || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got the copy %+v and %v, want a timeout", found, err)
		}
	})
}

// The old quorum still runs, although its address now belongs to the restored one.
func TestAWriteDoesNotUseAnIdleConnectionToTheFormerCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		address := fakemember.StartAcceptingLeader(t)
		q := session.ForTest(t, address)
		writer, batch := write.NewWriter(q), []write.Record{{Key: []byte("k")}}
		must(writer.AppendBatch(t.Context(), batch))
		q.FollowCluster("restored", address)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := writer.AppendBatch(ctx, batch); err == nil {
			t.Error("the former cluster has acknowledged the write")
		}
	})
}

func TestAReaderDoesNotStayOnItsConnectionToTheFormerCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var offset atomic.Int64
		address := fakemember.StartLeader(t, fakemember.StillLeads, func() any {
			batch := must(record.NewBuilder(1, record.None).Append(1, []byte("k"), nil).Build(offset.Add(1)-1, 1))
			return fakemember.WithRecords{Response: &wire.ClientFetchResponse{HighWatermark: 10, ReadReplica: raft.None}, Batches: [][]byte{batch}}
		})
		q := session.ForTest(t, address)
		reader := follow.NewReader(q, follow.Options{})
		defer reader.Disconnect()
		must(reader.Next(t.Context()))
		must(reader.Next(t.Context()))
		q.FollowCluster("restored", address)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := reader.Next(ctx); err == nil || reader.Position.Offset != 2 || offset.Load() != 2 {
			t.Errorf("got %v at offset %d after %d fetches, want an error after the first two", err, reader.Position.Offset, offset.Load())
		}
	})
}
