package server

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
)

// checkError fails the test if a call has ended before its deadline with an error that the manual
// does not name. The applications' settings are correct, which rules out most of those.
func (w *world) checkError(ctx context.Context, call string, err error) {
	if err == nil || isPastDeadline(ctx) {
		return
	}

	_, idleTimeout := errors.AsType[*client.SilenceError](err)
	// The log cannot always tell whether the first attempt of a rejected write was committed.
	rejection, rejected := errors.AsType[*client.Error](err)
	undecided := errors.Is(err, client.ErrUnknownOutcome) && rejected && rejection.Code == client.CodeConditionFailed

	if !idleTimeout && !undecided && !errors.Is(err, client.ErrClosed) {
		w.errorf("%s has ended early: %v", call, err)
	}
}

func isPastDeadline(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ok && !time.Now().Before(deadline)
}

// isRefusal reports whether a connection was refused or closed. That ends an OpenTable without
// KeepTrying.
func isRefusal(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) ||
		strings.Contains(err.Error(), "the connection was closed")
}
