package session

import (
	"cmp"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/dial"
	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// A login costs no round trip of its own, because a member handles a connection's requests in order:
//
//	ApiVersions, SaslHandshake, SaslAuthenticate (first message)  ->
//	                                                              <-  versions, mechanism, challenge
//	SaslAuthenticate (proof), InitProducerId, Metadata            ->
//	                                                              <-  signature, producer ID, topology
//
// Conn.receive checks the member's signature before it reads any later response.

// The correlation ids of a login's requests. ApiVersions has 0.
const (
	mechanismCorrelation = iota + 1
	challengeCorrelation
	proofCorrelation
	producerCorrelation
)

// login is the SASL exchange of a new connection. Its requests have versions that every member
// serves, because the first two leave before the member has told its versions.
type login struct {
	scram     identity.ClientLogin
	mechanism kmsg.SASLHandshakeRequest
	message   kmsg.SASLAuthenticateRequest // the client's latest
	producer  kmsg.InitProducerIDRequest
}

// newLogin returns nil if no user is configured.
func newLogin(s *dial.Security) *login {
	if s == nil || s.User == "" {
		return nil
	}
	return &login{
		scram:     identity.ClientLogin{User: s.User, Password: s.Password, Derive: derivedKeys.get},
		mechanism: kmsg.SASLHandshakeRequest{Version: 1, Mechanism: identity.Mechanism},
	}
}

// begin queues the requests that leave with ApiVersions.
func (l *login) begin(k *Conn) {
	l.message.SASLAuthBytes = l.scram.First()
	k.queued = slices.Concat(formatRequest(&l.mechanism, mechanismCorrelation), formatRequest(&l.message, challengeCorrelation))
	k.next = challengeCorrelation
}

// prove reads the responses to those requests, and queues the proof for the connection's next request.
func (l *login) prove(k *Conn) error {
	if _, err := k.pickVersion(wire.SaslHandshake, l.mechanism.Version, l.mechanism.Version); err != nil {
		return err
	}
	accepted := kmsg.NewPtrSASLHandshakeResponse()
	if err := k.receiveFor(mechanismCorrelation, &l.mechanism, 0, accepted); err != nil || accepted.ErrorCode != 0 {
		return cmp.Or(err, failure.Check(accepted.ErrorCode, nil))
	}
	if err := l.step(k, challengeCorrelation); err != nil {
		return err
	}

	// Every member gives a user an ID without asking the leader, and keeps no state for it.
	k.queued = slices.Concat(formatRequest(&l.message, proofCorrelation), formatRequest(&l.producer, producerCorrelation))
	k.next = producerCorrelation
	k.login = l
	return nil
}

// finish checks the member's signature, and keeps the producer ID for the connection's first write.
func (l *login) finish(k *Conn) error {
	if err := l.step(k, proofCorrelation); err != nil {
		return err
	}
	k.login = nil

	issued := kmsg.NewPtrInitProducerIDResponse()
	err := k.receiveFor(producerCorrelation, &l.producer, 0, issued)
	if err == nil && issued.ErrorCode == 0 {
		k.producerID = issued.ProducerID
	}
	return err
}

// step reads the member's next message, and computes the client's.
func (l *login) step(k *Conn, correlation int32) (err error) {
	resp := kmsg.NewPtrSASLAuthenticateResponse()
	if err := k.receiveFor(correlation, &l.message, 0, resp); err != nil || resp.ErrorCode != 0 {
		return cmp.Or(err, failure.Check(resp.ErrorCode, resp.ErrorMessage))
	}
	l.message.SASLAuthBytes, _, err = l.scram.Next(resp.SASLAuthBytes)
	return err
}

// keyCache holds the keys that SCRAM has derived from passwords, because each takes about 10 ms of CPU time.
type keyCache struct {
	mu   sync.Mutex // held while a key is derived, so that connections which open together derive it once
	keys map[identity.Salting][]byte
}

// derivedKeys serves all Clients of the process.
var derivedKeys keyCache

const maxDerivedKeys = 64

func (c *keyCache) get(s identity.Salting) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if key, ok := c.keys[s]; ok {
		return key, nil
	}
	key, err := s.Key()
	if err != nil {
		return nil, err
	}
	if c.keys == nil || len(c.keys) >= maxDerivedKeys {
		c.keys = map[identity.Salting][]byte{}
	}
	c.keys[s] = key
	return key, nil
}
