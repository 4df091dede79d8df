package keyhttp

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/kraft-operator/kraft-operator/quorum/cli/internal/keyhttp/request"
	"github.com/kraft-operator/kraft-operator/quorum/client"
)

var errTooManyKeys = fmt.Errorf("the prefix has %w for --max-bytes: delete keys, serve a longer prefix, or raise the limit",
	client.ErrTooManyKeys)

func errOmitted(key string) error {
	return fmt.Errorf("the values of the prefix exceed --max-bytes, so that of %.300q is not in memory: "+
		"delete keys, or raise the limit", key)
}

// withAdvice gives an error of the Table the advice for a user of quorum serve.
func withAdvice(err error) error {
	switch {
	case errors.Is(err, client.ErrUnknownOutcome):
		return fmt.Errorf("%w; read the key before you repeat the write", err)
	case errors.Is(err, client.ErrTooManyKeys): // its own advice names an option of the Go client
		return errTooManyKeys
	}
	return err
}

// statusOf returns the HTTP status of a failed request. It is never 404, which clients take for an
// absent key, and it is 504 only if a write may be committed.
func statusOf(err error) int {
	if refused, ok := errors.AsType[*request.Error](err); ok {
		return refused.Status
	}

	rejected, isRejected := errors.AsType[*client.Error](err)
	_, isSilence := errors.AsType[*client.SilenceError](err)
	switch {
	case errors.Is(err, client.ErrUnknownOutcome):
		return http.StatusGatewayTimeout
	case isSilence || errors.Is(err, context.DeadlineExceeded): // it may quote the refusal of an earlier request
		return http.StatusServiceUnavailable
	case isRejected && rejected.Code == client.CodeMessageTooLarge:
		return http.StatusRequestEntityTooLarge
	case client.IsRefusal(err):
		return http.StatusForbidden
	}
	return http.StatusServiceUnavailable
}
