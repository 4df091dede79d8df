package session

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// busyAdvice follows the error of a first connection that was closed. A member does that when its
// queue of handshakes is full, but so does one without TLS, so waiting is not the default.
const busyAdvice = "the member may be busy, so try again"

// Connect searches for the leader once, so that a Table reports wrong settings at once. It returns nil
// if waiting may help, or if the context has ended. With keepTrying, that includes a quorum that is not
// up yet.
func (q *Requester) Connect(ctx context.Context, keepTrying bool) error {
	_, err := q.session.leader(ctx)
	if err == nil || failure.Expired(ctx) {
		return nil
	}

	_, malformed := errors.AsType[*net.AddrError](err)
	mayStartLater := !failure.Permanent(err) && !malformed
	if (keepTrying && mayStartLater) || q.session.mayFindLeader(err) {
		return nil
	}
	if failure.WasClosed(err) {
		err = fmt.Errorf("%w; %s", err, busyAdvice)
	}
	return q.Explain(err)
}

// Ping checks that a bootstrap server responds, whether it knows a leader or not.
func (q *Requester) Ping(ctx context.Context) error {
	ctx, done := q.UntilClosed(ctx)
	defer done()

	s := q.session
	s.forget(s.topology())
	_, err := s.leader(ctx)
	switch {
	// An append explains a missing role or another topic better.
	case err == nil, errors.Is(err, errKnowsNoLeader), failure.HasCode(err, wire.TopicAuthorization), failure.HasCode(err, raft.UnknownTopicOrPartition):
		return nil
	case errors.Is(context.Cause(ctx), failure.ErrClosed):
		return failure.ErrClosed
	case failure.Expired(ctx):
		err = errors.New("the time is up: use the CLIENT address of a member")
	case errors.Is(err, failure.ErrDisconnected):
		err = errors.New("the connection was closed: use the CLIENT address of a member; or " + busyAdvice)
	case failure.WasClosed(err):
		err = fmt.Errorf("%w; %s", err, busyAdvice)
	}
	return q.Explain(err)
}
