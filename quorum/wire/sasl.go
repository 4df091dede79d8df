package wire

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

type (
	// SaslHandshakeRequest selects the SASL mechanism. After a version 0 handshake, both sides send tokens
	// with only a length prefix and no Kafka header.
	SaslHandshakeRequest struct{ Mechanism string }
	// SaslHandshakeResponse lists the supported mechanisms.
	SaslHandshakeResponse struct {
		Error      raft.ErrorCode
		Mechanisms []string
	}

	// SaslAuthenticateRequest carries a token of the mechanism.
	SaslAuthenticateRequest struct{ Token []byte }
	// SaslAuthenticateResponse carries the server's next token.
	SaslAuthenticateResponse struct {
		Error   raft.ErrorCode
		Message string
		Token   []byte
	}
)

func saslHandshakeOf(req *kmsg.SASLHandshakeRequest) *SaslHandshakeRequest {
	return &SaslHandshakeRequest{Mechanism: req.Mechanism}
}

func saslAuthenticateOf(req *kmsg.SASLAuthenticateRequest) *SaslAuthenticateRequest {
	return &SaslAuthenticateRequest{Token: req.SASLAuthBytes}
}

func saslHandshakeResponse(s *SaslHandshakeResponse) kmsg.Response {
	out := kmsg.NewPtrSASLHandshakeResponse()
	out.ErrorCode, out.SupportedMechanisms = int16(s.Error), s.Mechanisms
	return out
}

func saslAuthenticateResponse(s *SaslAuthenticateResponse) kmsg.Response {
	out := kmsg.NewPtrSASLAuthenticateResponse()
	out.ErrorCode = int16(s.Error)
	out.ErrorMessage = message(s.Message)
	out.SASLAuthBytes = s.Token
	if out.SASLAuthBytes == nil {
		out.SASLAuthBytes = []byte{} // never null
	}
	return out
}

// BareToken frames a token for a client that used a version 0 handshake.
func BareToken(token []byte) Frame {
	return Frame{binary.BigEndian.AppendUint32(nil, uint32(len(token))), token}
}
