package client

import (
	"errors"
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/write"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// ErrClosed is returned by the methods of a Table or Log after Close, and by the calls that Close interrupts.
var ErrClosed = failure.ErrClosed

// ErrNoLeader is part of the error of a call that timed out because the members know no leader, or name one that cannot be
// reached. Reads are still possible with TableOptions.AllowStale or ReadOptions.AllowStale.
var ErrNoLeader = failure.ErrNoLeader

// ErrLogChanged means that records which a reader has seen are no longer in the log: the quorum was recovered, restored or
// replaced. After a recovery, it also means that compaction has left the member unable to tell. Read again from the beginning.
// A Table does that by itself.
var ErrLogChanged = failure.ErrLogChanged

// ErrUnknownOutcome means that a write was sent, and that it is not known whether it was committed. It may still be committed
// later, but never twice. If the writes of a Table or Log do not overlap, it is never committed after a later one.
var ErrUnknownOutcome = write.ErrUnknownOutcome

// Error is a Kafka error code that a member returned.
type Error struct {
	Code    raft.ErrorCode
	Message string
}

func (e *Error) Error() string { return (*failure.Error)(e).Error() }

// SilenceError is the cause of a context that WithSilence has canceled.
type SilenceError struct{ Limit time.Duration }

func (e *SilenceError) Error() string { return fmt.Sprintf("no response for %s", e.Limit) }

// Is lets the client's own packages recognize an idle timeout. Programs use errors.As.
func (e *SilenceError) Is(target error) bool { return target == failure.ErrIdle }

// IsRefusal reports whether a call of OpenTable, a Table or a Log has failed because a server and
// the client do not accept each other or the request, as with a wrong password, CA, topic or role.
// Unlike an outage, that lasts until a user corrects the client's settings or the request.
//
// Until a member has first accepted the client, IsRefusal also holds if other addresses are down.
// After that, an address that is down can hide a refusal: with a replaced password, a call of an
// open Table or Log may just time out.
//
// An expired certificate that the server presents is an outage, because no setting of the client
// helps. An expired CA in the client's truststore, or an expired client certificate, is a refusal.
//
// A refusal can follow an attempt whose response was lost. So a write may still be committed if its
// error also matches ErrUnknownOutcome.
func IsRefusal(err error) bool {
	if e, ok := errors.AsType[*Error](err); ok {
		err = errors.Join(err, (*failure.Error)(e))
	}
	return failure.IsRefusal(err)
}

// exported makes a member's error code match *Error. The internal packages cannot name that type, so
// every error passes through here on its way to the caller. All other errors stay as they are.
func exported(err error) error {
	if e, ok := err.(*failure.Error); ok { //nolint:errorlint // a type assertion of the caller must work too
		return (*Error)(e)
	}

	code, hasCode := errors.AsType[*failure.Error](err)
	if _, isExported := errors.AsType[*Error](err); !hasCode || isExported {
		return err
	}
	return codedError{err: err, code: (*Error)(code)}
}

// codedError is an error that wraps a member's error code.
type codedError struct {
	err  error
	code *Error
}

func (e codedError) Error() string   { return e.err.Error() }
func (e codedError) Unwrap() []error { return []error{e.code, e.err} }
