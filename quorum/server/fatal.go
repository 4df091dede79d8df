package server

import (
	"errors"
	"fmt"
	"strings"
	"syscall"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

// Fatal is an error that terminates the process. Token is written to the termination log, from which
// the operator copies it into a condition. Message is one human-readable sentence.
type Fatal struct {
	Token   raft.FatalReason
	Message string
	Err     error // the cause, for errors.Is; its text is part of Message
}

func (f *Fatal) Error() string { return fmt.Sprintf("%s: %s", f.Token, f.Message) }

func (f *Fatal) Unwrap() error { return f.Err }

// The values of Fatal.Token that this package defines. Packages raft, storage and replica define more.
const (
	ConfigInvalid raft.FatalReason = "CONFIG_INVALID"
	NotFormatted  raft.FatalReason = "NOT_FORMATTED"
	PortInUse     raft.FatalReason = "PORT_IN_USE"
	ListenFailed  raft.FatalReason = "LISTEN_FAILED"
)

// fatalOf converts an error from the log directory into a Fatal.
func fatalOf(dir string, err error) *Fatal {
	if core, ok := errors.AsType[*raft.Fatal](err); ok {
		return &Fatal{core.Reason, core.Message, err}
	}
	var fault *storage.Fault
	switch {
	case errors.As(err, &fault) && fault.Token == storage.NotFormatted:
		const advice = "to join an existing quorum, set cluster.id, or run `quorum format --cluster-id ID --config FILE --no-initial-controllers` once; " +
			"for a new quorum, see `quorum format --help`"
		return &Fatal{NotFormatted, fmt.Sprintf("%s is not formatted: %s", dir, advice), err}
	case errors.As(err, &fault):
		return &Fatal{raft.FatalReason(fault.Token), fault.Message, err}
	case errors.Is(err, storage.ErrDiskFull):
		return &Fatal{replica.DiskFull, fmt.Sprintf("%s: %v", dir, err), err}
	default:
		return &Fatal{ConfigInvalid, err.Error(), err}
	}
}

// listenFault explains why a listener could not be bound.
func listenFault(name, address string, err error) *Fatal {
	if errors.Is(err, syscall.EADDRINUSE) {
		return &Fatal{PortInUse, fmt.Sprintf("listener %s: %s is in use by another process", name, address), err}
	}
	return &Fatal{ListenFailed, fmt.Sprintf("listener %s: cannot listen on %s: %s", name, address, rootCause(err)), err}
}

// rootCause returns the text of the innermost error. The wrappers of package net repeat the address,
// which the caller already prints.
func rootCause(err error) string {
	for {
		inner := errors.Unwrap(err)
		if inner == nil {
			return strings.TrimSpace(err.Error())
		}
		err = inner
	}
}
