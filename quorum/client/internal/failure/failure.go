// Package failure has the errors that all layers of the client share, and says what each means:
// whether a retry can help (Permanent), and whether the settings are wrong or the quorum is down
// (IsRefusal). It does no I/O.
//
// Do not rely on this package: it may change with any release.
package failure

import "errors"

// Package client documents these errors, and exports them under the same names.
var (
	ErrClosed     = errors.New("the client is closed")
	ErrNoLeader   = errors.New("the quorum has no leader that can be reached")
	ErrLogChanged = Final("the quorum was recovered, restored or replaced, and no longer has records that were read")
)

// ErrIdle matches the cause of a context that an idle timeout has ended.
var ErrIdle = errors.New("no progress")

type finalError struct{ message string }

func (e *finalError) Error() string { return e.message }

// Final is errors.New for an error that ends the retries.
func Final(message string) error { return &finalError{message: message} }

// Permanent reports whether a retry cannot help.
func Permanent(err error) bool {
	if IsWrongServer(err) {
		return false
	}
	_, isFinal := errors.AsType[*finalError](err)
	return isFinal || IsRejection(err)
}

// wrongServerError is a failure of a new connection that would be permanent if the address led to
// the right server, such as a wrong certificate, listener, password or topic. Callers retry it.
type wrongServerError struct{ cause error }

func (e *wrongServerError) Error() string { return e.cause.Error() }
func (e *wrongServerError) Unwrap() error { return e.cause }

// BlameAddress keeps the failure of a new connection from being permanent.
func BlameAddress(err error) error {
	if Permanent(err) {
		return &wrongServerError{cause: err}
	}
	return err
}

// BlameSettings undoes BlameAddress.
func BlameSettings(err error) error {
	if wrong, ok := errors.AsType[*wrongServerError](err); ok {
		return wrong.cause
	}
	return err
}

// IsWrongServer reports whether BlameAddress has kept an error from being permanent.
func IsWrongServer(err error) bool {
	_, ok := errors.AsType[*wrongServerError](err)
	return ok
}
