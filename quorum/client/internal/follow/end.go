package follow

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/history"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/session"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// A load and a Sync need the end of the log, which only the leader knows. A Table asks the member where it reads, which relays the
// request, so that a fleet needs no connections to the leader (ADR 50). Whenever that fails, the Table asks the leader itself.

// SeekStart moves a Table's reader to the start of the log, and returns the end. If possible, the reader loads at the member that has
// told it.
func (r *Reader) SeekStart(ctx context.Context) (history.LogOffset, error) {
	if err := r.finishFetch(ctx); err != nil {
		return history.LogOffset{}, err
	}

	r.StartAt(0)
	if r.stream.Member() == "" && !r.served {
		connected, err := r.stream.ConnectNearby(ctx)
		if err != nil {
			return history.LogOffset{}, err
		}
		if connected {
			r.enter(atFirstMember)
		}
	}

	if !r.isAtLeader() && !r.prefersLeader() {
		var end history.LogOffset
		if leader, ok := r.stream.Relay(ctx, askForEnd(&end)); ok {
			r.Position.Cluster = end.Cluster
			r.confirmEpoch()
			r.named = session.Topology{Cluster: end.Cluster, Epoch: end.Epoch, Leader: leader}
			return end, nil
		}
		r.noteDisconnect()
	}
	return history.End(ctx, r.requester)
}

// EndForSync returns the end of the log to a Table that shows the log up to a position. lastContact
// returns when the Table was last caught up with its member. Any goroutine may call it.
func (r *Reader) EndForSync(ctx context.Context, shown history.LogOffset, lastContact func() time.Time) (end history.LogOffset, err error) {
	q := r.requester
	q.Monitor.AddPending(1) // one idle timeout covers both attempts
	defer q.Monitor.AddPending(-1)
	r.stream.ExpectSync()

	position := session.Topology{Cluster: shown.Cluster, Epoch: shown.Epoch}
	untilSilent := func() time.Duration { return time.Until(lastContact().Add(2 * session.FetchWait)) }
	if !r.prefersLeader() && r.stream.RelayAside(ctx, position, untilSilent, askForEnd(&end)) {
		return end, nil
	}

	release, err := q.TakeSlot(ctx)
	if err != nil {
		return end, err
	}
	defer release()
	err = q.OnLeader(ctx, func(k *session.Conn, _ session.Topology) (err error) {
		k.ExpectCalls()
		end, err = history.ConfirmedEnd(k)
		return err
	})
	return end, err
}

// firstWithTags is the first version of ListOffsets that can ask for a relayed or a stale response.
const firstWithTags = 6

// askForEnd returns a function that asks a member for the leader's end of the log, and stores it.
func askForEnd(end *history.LogOffset) func(*session.Conn) error {
	return func(k *session.Conn) error {
		req, resp := history.EndRequest(k.Topic), kmsg.NewPtrListOffsetsResponse()
		wire.MarkRelayed(req)
		if err := k.RequestBetween(req, firstWithTags, req.MaxVersion(), wire.MaxRelayWait, resp); err != nil {
			return err
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return failure.ErrNoPartition
		}

		got := resp.Topics[0].Partitions[0]
		*end = history.LogOffset{Cluster: k.Cluster, Epoch: got.LeaderEpoch, Offset: got.Offset}
		return failure.Check(got.ErrorCode, nil)
	}
}
