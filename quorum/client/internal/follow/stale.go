package follow

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/history"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/session"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Copy is the committed log of one member, for a stale read.
type Copy struct {
	conn      *session.Conn // the member's response holds only for this connection: a restarted member may be under repair
	End       int64
	CurrentAt time.Time // when the member last had all committed records; zero: unknown
}

// Close closes the connection to the member. A Reader that is pinned to the copy does that too.
func (c *Copy) Close() { _ = c.conn.Close() }

// LeaderOrCopy calls fromLeader, and returns its error. But whenever fromLeader makes no progress for a while, at first
// for the given time, LeaderOrCopy interrupts it and looks for a member's copy. It returns the first one that it finds.
// It skips the copies that are behind notBefore, or of another cluster if notBefore names one.
func LeaderOrCopy(
	ctx context.Context, q *session.Requester, limit time.Duration, notBefore history.LogOffset, fromLeader func(context.Context) error,
) (*Copy, error) {
	for ; ; limit = q.Settings().Timeout {
		limited, cancel := q.Monitor.WithSilence(ctx, limit, failure.ErrIdle)
		err := fromLeader(limited)
		cancel()
		if errors.Is(err, failure.ErrIdle) && ctx.Err() != nil {
			err = q.Interrupted(ctx, nil) // the caller's own cause, and not this function's
		}
		if !errors.Is(err, failure.ErrIdle) || ctx.Err() != nil {
			q.Monitor.SetCopyError(nil)
			return nil, err
		}
		describe := func(k *session.Conn) (*Copy, error) { return usableCopy(k, notBefore) }
		_, found, err := session.FindCopy(ctx, q, describe, func(a, b *Copy) bool { return a.End > b.End })
		if !failure.Expired(ctx) {
			q.Monitor.SetCopyError(err)
		}
		if err == nil {
			return found, nil
		}
	}
}

func usableCopy(k *session.Conn, notBefore history.LogOffset) (*Copy, error) {
	found, err := describeCopy(k)
	switch {
	case err != nil:
		return nil, err
	case notBefore.Cluster != "" && k.Cluster != notBefore.Cluster:
		return nil, errors.New("belongs to another cluster than the state that was read before")
	case found.End < notBefore.Offset:
		return nil, errors.New("is behind the state that was read before")
	}
	return found, nil
}

func describeCopy(k *session.Conn) (*Copy, error) {
	req, resp := history.EndRequest(k.Topic), kmsg.NewPtrListOffsetsResponse()
	wire.MarkStale(&req.UnknownTags)
	requested := time.Now()
	if err := k.Request(req, firstWithTags, resp); err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, failure.ErrNoPartition
	}
	p := resp.Topics[0].Partitions[0]
	age, _ := wire.AgeOf(resp)
	if raft.ErrorCode(p.ErrorCode) == raft.OffsetNotAvailable {
		return nil, errors.New("is under repair, or has not caught up yet")
	}
	found := &Copy{conn: k, End: p.Offset}
	if age != wire.UnknownAge {
		found.CurrentAt = requested.Add(-age)
	}
	return found, failure.CheckFor(failure.NeedsReader, p.ErrorCode, nil)
}
