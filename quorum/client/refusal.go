package client

import (
	"crypto/x509"
	"errors"
	"net"
	"strings"
)

// refusedError is a failure that looks like an outage, although one bootstrap server has refused the
// client's settings. It is not permanent, because that address may lead to the wrong server.
type refusedError struct{ failure, refusal error }

func (e *refusedError) Error() string {
	failure, refusal := e.failure.Error(), e.refusal.Error()
	if strings.Contains(failure, refusal) {
		return failure
	}
	return failure + "; a bootstrap server responded: " + refusal
}

// Unwrap returns the refusal first, so that errors.As prefers it.
func (e *refusedError) Unwrap() []error { return []error{e.refusal, e.failure} }

// withRefusal adds a refusal that the lookups have seen to the error of a load. Otherwise one address
// that is down or silent would hide a wrong password, CA or topic.
func (s *session) withRefusal(failure error) error {
	if permanent(failure) {
		return failure
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, address := range s.bootstrap {
		err := s.member(address).budget.err
		_, otherName := errors.AsType[x509.HostnameError](err)
		refused := isWrongServer(err) && !otherName && !errors.Is(err, errNotClientListener)
		if refused || isCertificateAlert(err) {
			return &refusedError{failure: failure, refusal: err}
		}
	}
	return failure
}

// isCertificateAlert reports whether the server has rejected the client's certificate. Package tls
// exports no type for that. Other alerts can come from a proxy that has no backend.
func isCertificateAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error" && strings.Contains(op.Err.Error(), "certificate")
}
