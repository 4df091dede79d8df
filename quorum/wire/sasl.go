package wire

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// saslOffers is what a listener for clients offers besides to who comes by TLS. Without version 0 of the handshake librdkafka would
// leave it out.
var saslOffers = []offer{
	{SaslHandshake, Range{0, 1}},
	{SaslAuthenticate, Range{0, 2}},
}

type (
	// SaslHandshakeRequest says how a client wants to log in. After version 0 the tokens come bare, each behind its length,
	// and so do the answers.
	SaslHandshakeRequest struct{ Mechanism string }
	// SaslHandshakeResponse says how it can.
	SaslHandshakeResponse struct {
		Error      raft.ErrorCode
		Mechanisms []string
	}

	// SaslAuthenticateRequest carries a token of the mechanism.
	SaslAuthenticateRequest struct{ Token []byte }
	// SaslAuthenticateResponse carries the next one.
	SaslAuthenticateResponse struct {
		Error   raft.ErrorCode
		Message string
		Token   []byte
	}
)

func saslHandshakeResponse(s *SaslHandshakeResponse) kmsg.Response {
	out := kmsg.NewPtrSASLHandshakeResponse()
	out.ErrorCode, out.SupportedMechanisms = int16(s.Error), s.Mechanisms
	return out
}

func saslAuthenticateResponse(s *SaslAuthenticateResponse) kmsg.Response {
	out := kmsg.NewPtrSASLAuthenticateResponse()
	out.ErrorCode, out.ErrorMessage, out.SASLAuthBytes = int16(s.Error), message(s.Message), s.Token
	if out.SASLAuthBytes == nil {
		out.SASLAuthBytes = []byte{} // never null
	}
	return out
}

// BareToken makes a frame of a token that answers a bare one.
func BareToken(token []byte) Frame {
	return Frame{binary.BigEndian.AppendUint32(nil, uint32(len(token))), token}
}
