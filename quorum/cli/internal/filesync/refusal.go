package filesync

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// IsRefusal reports whether a server has responded, but it and the client do not accept each other
// or the request. Unlike an outage, that lasts until a user corrects the settings.
func IsRefusal(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	if ok && (e.Code == raft.UnknownTopicOrPartition || !kerr.IsRetriable(kerr.ErrorForCode(int16(e.Code)))) {
		return true
	}

	// Of the TLS alerts, only those for the client's certificate cannot come from a proxy without a backend.
	failed, ok := errors.AsType[*net.OpError](err)
	alerted := ok && failed.Op == "remote error" && strings.Contains(failed.Err.Error(), "certificate")
	wantsTLS := err != nil && strings.Contains(err.Error(), "the listener requires TLS")
	return isUntrusted(err) || alerted || wantsTLS
}

// addressError is an error of the client that not all addresses have caused.
type addressError interface {
	error
	AtOneAddress()
}

// isUntrusted reports whether the client has rejected a certificate. One for another host counts only
// if all addresses have failed, because another server may have the IP address of a stopped member.
func isUntrusted(err error) bool {
	rejected, ok := errors.AsType[*tls.CertificateVerificationError](err)
	if !ok {
		return false
	}

	_, otherHost := errors.AsType[x509.HostnameError](rejected)
	_, atOneAddress := errors.AsType[addressError](err)
	return !otherHost || !atOneAddress
}
