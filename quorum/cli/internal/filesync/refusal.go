package filesync

import (
	"crypto/tls"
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
	if e, ok := errors.AsType[*client.Error](err); ok {
		return e.Code == raft.UnknownTopicOrPartition || !kerr.IsRetriable(kerr.ErrorForCode(int16(e.Code)))
	}

	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	failed, ok := errors.AsType[*net.OpError](err)
	alerted := ok && failed.Op == "remote error" // a TLS alert, such as for the client's certificate
	wantsTLS := err != nil && strings.Contains(err.Error(), "the listener requires TLS")
	return untrusted || alerted || wantsTLS
}
