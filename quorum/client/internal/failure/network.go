package failure

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"
)

// The failures of a connection.
var (
	ErrSilent       = errors.New("does not answer in time")
	ErrDisconnected = errors.New("the connection was closed")
	ErrWantsTLS     = errors.New("the connection was closed: the listener requires TLS")
	ErrNoPartition  = errors.New("the response is not for exactly one partition")
	ErrNoBootstrap  = errors.New("there is no bootstrap server: give at least one address as HOST:PORT")
)

// WithAddress prefixes an error with the member's address. It strips the copy of the address that
// package net adds.
func WithAddress(address string, err error) error {
	if err == nil {
		return nil
	}
	// Match the text, because a TLS alert from the peer has no exported error type.
	if strings.Contains(err.Error(), "tls: certificate required") {
		return fmt.Errorf("%s: it requires the certificate of a user with the role admin, as in admin.properties", address)
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && !IsCertificateAlert(err) {
		return fmt.Errorf("%s: %w", address, op.Err)
	}
	return fmt.Errorf("%s: %w", address, DescribeEOF(err))
}

// WithSource adds to the failure of a connection where its address comes from, unless the caller has given that address.
func WithSource(err error, address string, bootstrap []string) error {
	_, responded := errors.AsType[*Error](err)
	if err == nil || responded || slices.Contains(bootstrap, address) {
		return err
	}
	return fmt.Errorf("%w (a member advertises this address; if that member is running, check the network and its advertised.listeners)", err)
}

// DescribeEOF replaces an EOF with a readable error.
func DescribeEOF(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return ErrDisconnected
	}
	return err
}

// WasClosed reports whether the other side has closed a connection, with or without unread data.
func WasClosed(err error) bool {
	return errors.Is(err, ErrDisconnected) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// Expired reports whether a context has ended or its deadline has passed. A dialer with the same
// deadline may time out just before the context does.
func Expired(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() != nil || (ok && time.Until(deadline) <= 0)
}

// Attempts collects the distinct errors of several members, to report them together.
type Attempts []string

// Add adds an error, unless it is known.
func (a *Attempts) Add(err error) {
	for _, known := range *a {
		if known == err.Error() {
			return
		}
	}
	*a = append(*a, err.Error())
}

// Join returns one error that says what has failed, and lists the reasons.
func (a Attempts) Join(what string) error {
	return fmt.Errorf("%s: %s", what, strings.Join(a, "; "))
}
