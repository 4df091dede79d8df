package failure

import (
	"errors"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Error is a Kafka error code that a member returned. Package client converts it to its own Error,
// which must have the same fields.
type Error struct {
	Code    raft.ErrorCode
	Message string
}

func (e *Error) Error() string {
	name := wire.ErrorName(e.Code)
	if e.Message == "" {
		return name
	}
	return name + ": " + e.Message
}

// Check returns the error for the code in a response, or nil.
func Check(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	e := &Error{Code: raft.ErrorCode(code)}
	if message != nil {
		e.Message = *message
	}
	return e
}

// The messages of CheckFor.
const (
	NeedsReader   = "this requires a user with the role read, append or admin"
	NeedsAppender = "this requires a user with the role append or admin"
)

// CheckFor is like Check, for a request that needs a role. An authorization error without a message
// gets the message needs.
func CheckFor(needs string, code int16, message *string) error {
	if c := raft.ErrorCode(code); c == raft.ClusterAuthorization || (c == wire.TopicAuthorization && message == nil) {
		message = new(needs)
	}
	return Check(code, message)
}

// HasCode reports whether a member has responded with the code.
func HasCode(err error, code raft.ErrorCode) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == code
}
