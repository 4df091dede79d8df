package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// trouble is what keeps a session from its leader. It explains a timeout. The session's mutex guards it.
type trouble struct {
	served      bool  // a member has responded to Metadata, so the connection settings are correct
	metadataErr error // the error in the last Metadata response
	dialErr     error // the last failure to reach a member
	dialAddress string
	// leaderless is set when a member knows no leader or the leader cannot be dialed, and cleared when a leader responds.
	leaderless bool
}

// recordMetadata records a response that names a leader, or none, while the session knows the leader known.
func (t *trouble) recordMetadata(dialed, responder string, resp *kmsg.MetadataResponse, named, known string) {
	t.served = true
	if named == "" && known != "" && known != responder && !t.leaderless {
		return // that member may just have restarted
	}
	var code int16
	for _, topic := range resp.Topics {
		code = topic.ErrorCode
		for _, p := range topic.Partitions {
			code = p.ErrorCode
			if named == "" || named == responder { // a follower may name a leader that is gone
				t.leaderless = named == ""
			}
		}
	}
	t.metadataErr = responseError(dialed, code, nil)
}

// unreachable records that a new connection has failed or is overdue.
func (t *trouble) unreachable(address string, err error, leader string) {
	t.dialErr, t.dialAddress = err, address
	t.leaderless = t.leaderless || address == leader
}

func (t *trouble) reached(address string) {
	if address == t.dialAddress {
		t.dialErr = nil
	}
}

func (s *session) currentTrouble() trouble {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.trouble
}

func (s *session) setLeaderless(leaderless bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.trouble.leaderless = leaderless
}

// Trouble returns the likely reason for a lack of progress, or nil. An error response is more informative than a failed
// connection.
func (q *Requester) Trouble() error {
	t := q.session.currentTrouble()
	ofCopy, ofResponse := q.Monitor.Errors()
	return cmp.Or(ofCopy, t.metadataErr, ofResponse, t.dialErr)
}

// Explain adds to a failure the refusal of a bootstrap server, which an address that is down would hide.
func (q *Requester) Explain(err error) error {
	s := q.session
	s.mu.Lock()
	defer s.mu.Unlock()
	var ofBootstrap []error
	for _, address := range s.bootstrap {
		ofBootstrap = append(ofBootstrap, s.member(address).budget.err)
	}
	return failure.WithRefusal(err, ofBootstrap)
}

// responseError describes the error code of a member's response, or returns nil.
func responseError(address string, code int16, message *string) error {
	if c := raft.ErrorCode(code); message == nil && (c == wire.LeaderNotAvailable || c == wire.CoordinatorNotAvailable) {
		message = new("it cannot reach a leader")
	}
	if err := failure.Check(code, message); err != nil {
		return fmt.Errorf("%s answers %w", address, err)
	}
	return nil
}

// Interrupted is the error for a context that has ended, with the best explanation available. last
// is the error of the last attempt, or nil.
func (q *Requester) Interrupted(ctx context.Context, last error) error {
	if errors.Is(context.Cause(ctx), failure.ErrClosed) {
		return failure.ErrClosed
	}
	err := ctx.Err()
	if cause := context.Cause(ctx); errors.Is(cause, failure.ErrIdle) {
		err = cause
	} else if errors.Is(err, context.Canceled) {
		return err
	}

	err = q.withReason(err, cmp.Or(q.Trouble(), last))
	// Once a member has served the session, a refusal's code could be taken for the outcome of a write.
	if !q.session.currentTrouble().served {
		return q.Explain(err)
	}
	return err
}

// withReason adds to a timeout that there is no leader, and why, which may be nil.
func (q *Requester) withReason(err, why error) error {
	if q.session.currentTrouble().leaderless {
		err = fmt.Errorf("%w: %w", err, failure.ErrNoLeader)
	} else if _, rejected := errors.AsType[*failure.Error](why); rejected {
		return fmt.Errorf("%w; gave up: %w", why, err) // the member's reason matters more than the timeout
	}
	if why != nil {
		return fmt.Errorf("%w: %w", err, why)
	}
	return err
}
