package failure

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// IsRefusal is client.IsRefusal, which has the rules.
func IsRefusal(err error) bool {
	if e, ok := errors.AsType[*bootstrapError](err); ok {
		err = e.cause
	}

	// Another server may have the IP address of a stopped member, so a certificate for another host
	// counts only if all addresses have failed.
	_, otherName := errors.AsType[x509.HostnameError](err)
	if (otherName && IsWrongServer(err)) || serverHasExpired(err) {
		return false
	}
	return IsRejection(err) || IsCertificateAlert(err)
}

// IsRejection reports whether a server has rejected a request for good, or the client has rejected
// a server.
func IsRejection(err error) bool {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code == raft.UnknownTopicOrPartition || !kerr.IsRetriable(kerr.ErrorForCode(int16(e.Code)))
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return untrusted || errors.Is(err, ErrWantsTLS)
}

// serverHasExpired reports whether the client has rejected a server for the dates of the server's
// own certificate, or of an intermediate CA that it has presented.
func serverHasExpired(err error) bool {
	outdated, presented := expiredCertificate(err)
	if outdated == nil {
		return false
	}

	// Some servers also send their root CA, but only the truststore's copy of it counts.
	position := slices.IndexFunc(presented, outdated.Equal)
	isRoot := bytes.Equal(outdated.RawIssuer, outdated.RawSubject)
	return position == 0 || (position > 0 && !isRoot)
}

// expiredCertificate returns the certificate for whose dates the client has rejected a server, or
// nil, and the chain that the server has presented.
func expiredCertificate(err error) (outdated *x509.Certificate, presented []*x509.Certificate) {
	rejected, isRejected := errors.AsType[*tls.CertificateVerificationError](err)
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	if !isRejected || !isInvalid || invalid.Reason != x509.Expired {
		return nil, nil
	}
	return invalid.Cert, rejected.UnverifiedCertificates
}

// ExplainDates says which certificate has expired. Package x509 gives the current time instead, so
// a program that logs each new error would log every attempt.
func ExplainDates(err error) error {
	outdated, presented := expiredCertificate(err)
	if outdated == nil {
		return err
	}

	which := "the truststore's CA"
	if serverHasExpired(err) {
		which = "the server's certificate"
	}
	detail := fmt.Sprintf("%s %q is valid from %s to %s", which, outdated.Subject.CommonName,
		outdated.NotBefore.UTC().Format(time.RFC3339), outdated.NotAfter.UTC().Format(time.RFC3339))
	return &tls.CertificateVerificationError{
		UnverifiedCertificates: presented,
		Err:                    x509.CertificateInvalidError{Cert: outdated, Reason: x509.Expired, Detail: detail},
	}
}

// IsCertificateAlert reports whether the server has rejected the client's certificate. Package tls
// exports no type for that. Other alerts can come from a proxy that has no backend.
func IsCertificateAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error" && strings.Contains(op.Err.Error(), "certificate")
}

// bootstrapError is a failure that looks like an outage, although one bootstrap server has responded:
// it has refused the client's settings, or presented an expired certificate. It is not permanent,
// because that address may lead to the wrong server.
type bootstrapError struct{ outage, cause error }

func (e *bootstrapError) Error() string {
	outage, cause := e.outage.Error(), e.cause.Error()
	if strings.Contains(outage, cause) {
		return outage
	}
	return outage + "; a bootstrap server responded: " + cause
}

// Unwrap returns the cause first, so that errors.As prefers it.
func (e *bootstrapError) Unwrap() []error { return []error{e.cause, e.outage} }

// WithRefusal adds to an outage a refusal among the last errors of the bootstrap servers, or else an
// expired certificate. Otherwise one address that is down or silent would hide a wrong password, CA or topic.
func WithRefusal(outage error, ofBootstrap []error) error {
	if Permanent(outage) && !serverHasExpired(outage) {
		return outage
	}

	for _, explains := range []func(error) bool{IsRefusal, serverHasExpired} {
		if i := slices.IndexFunc(ofBootstrap, explains); i >= 0 {
			return &bootstrapError{outage: outage, cause: ofBootstrap[i]}
		}
	}
	return outage
}
