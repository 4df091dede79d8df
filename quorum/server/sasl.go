package server

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/group"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

const (
	// loginTimeout limits the time from SaslHandshake to the client's proof.
	loginTimeout = 30 * time.Second
	// failedLoginPause delays the response to a failed login, to slow down password guessing.
	failedLoginPause = 100 * time.Millisecond
)

// noRole is the reason for denying a request that the user's role does not allow.
const noRole = "the user has no role that allows it"

var errLoginTimeout = fmt.Errorf("authentication failed: the login took longer than %v", loginTimeout)

// saslHandshake starts a login and ends any earlier one. All steps of a login run on the connection's reader goroutine.
func (s *server) saslHandshake(r *request, h *wire.SaslHandshakeRequest) error {
	response := &wire.SaslHandshakeResponse{Mechanisms: []string{identity.Mechanism}}
	if h.Mechanism != identity.Mechanism {
		response.Error = wire.UnsupportedSaslMechanism
	} else {
		*sessionOf(r.conn) = session{principal: anonymous, login: new(identity.Login), loginStarted: time.Now(), bare: r.Version == 0}
	}
	r.reply(response)
	return nil
}

// saslAuthenticate handles the next token of a login. A failure closes the connection after the response, as in Kafka, so that
// each wrong password counts against the limit of failed connections per address.
func (s *server) saslAuthenticate(r *request, a *wire.SaslAuthenticateRequest) error {
	if sessionOf(r.conn).login == nil {
		r.reply(&wire.SaslAuthenticateResponse{Error: wire.IllegalSaslState, Message: "a login begins with SaslHandshake"})
		return nil
	}
	token, err := s.logIn(r.conn, a.Token)
	if err != nil {
		r.reply(&wire.SaslAuthenticateResponse{Error: wire.SaslAuthenticationFailed, Message: err.Error()})
		return transport.ErrCloseAfterResponses
	}
	r.reply(&wire.SaslAuthenticateResponse{Token: token})
	return nil
}

// bareToken handles a SASL token that an old client sends without a request header (SaslHandshake
// version 0). That format has no error response, so a failure just closes the connection.
func (s *server) bareToken(c *transport.Conn, frame []byte, in Inbound) error {
	token, err := s.logIn(c, frame)
	if err != nil {
		return err
	}
	in.Reply(wire.BareToken(token))
	return nil
}

// logIn advances the connection's login by one token. It uses the current access files, even if they
// were reloaded after the login started.
func (s *server) logIn(c *transport.Conn, token []byte) ([]byte, error) {
	from, a := sessionOf(c), s.access.Load()
	response, done, err := from.login.Next(token, func(user string) (identity.Keys, bool) {
		if account, ok := a.Users[user]; ok {
			return account.Keys, true
		}
		// An unknown user gets fake keys, so that a login does not reveal which users exist. They are derived
		// from access.properties, a secret that all members share.
		return identity.Decoy(a.files[0], user), true
	})
	if time.Since(from.loginStarted) > loginTimeout {
		err = errLoginTimeout
	}
	user := from.login.User
	switch {
	case err != nil:
		name := anonymous.name // an unknown name is not logged: it may be a password in the wrong field
		if _, exists := a.Users[user]; exists {
			name = a.user(user).name
		}
		s.reject(name, c.Remote.String(), err.Error())
		select {
		case <-time.After(failedLoginPause):
		case <-s.done:
		}
		return nil, err
	case done:
		*from = session{principal: a.user(user), files: a, user: user, salt: a.Users[user].Keys.Salt}
		c.Authenticated = true // lifts the limit on frame size, since the next frame may be a large append
	}
	return response, nil
}

// deny responds with the authorization error that clients expect for the request. They report it and do not retry.
func (s *server) deny(r *request) error {
	const topic, groups, cluster = wire.TopicAuthorization, wire.GroupAuthorization, raft.ClusterAuthorization
	r.errors = nil // do not count denials: the error metric covers only executed requests
	switch body := r.Body.(type) {
	case *wire.ProduceRequest:
		r.noAck = body.Acks == 0
		r.reply(&wire.ProduceResponse{Error: topic, Message: noRole + ": it needs append or admin", Hint: noHint})
	case *wire.ClientFetchRequest:
		r.reply(&wire.ClientFetchResponse{Error: topic, HighWatermark: -1, LogStart: -1, ReadReplica: raft.None, Hint: noHint})
	case *wire.ListOffsetsRequest:
		r.reply(&wire.ListOffsetsResponse{Error: topic, Timestamp: -1, Offset: -1, LeaderEpoch: -1})
	case *wire.OffsetForLeaderEpochRequest:
		r.reply(&wire.OffsetForLeaderEpochResponse{Error: topic, Epoch: -1, EndOffset: -1})
	case *wire.MetadataRequest:
		r.reply(&wire.MetadataResponse{Error: topic, Leader: raft.None, Controller: raft.None, Brokers: s.selfAsBroker()})
	case *wire.InitProducerIDRequest:
		r.reply(&wire.InitProducerIDResponse{Error: cluster, ProducerID: -1, ProducerEpoch: -1})
	case *wire.FindCoordinatorRequest:
		r.reply(&wire.FindCoordinatorResponse{Error: groups, Message: noRole + ": it needs read, append or admin", Coordinator: wire.Node{ID: raft.None}})
	case group.Request:
		r.reply(group.Refuse(body, groups))
	case *wire.DescribeClusterRequest:
		r.reply(&wire.DescribeClusterResponse{Error: cluster, Controller: raft.None})
	case *wire.DescribeConfigsRequest:
		r.reply(&wire.DescribeConfigsResponse{Error: cluster})
	case kmsg.Request:
		resp := wire.ErrorResponse(body, cluster)
		if resp == nil {
			return errAccess
		}
		r.reply(resp)
	case *wire.UpdateFeaturesRequest:
		r.reply(&wire.UpdateFeaturesResponse{Error: cluster, Message: noRole + ": it needs admin"})
	case raft.DescribeQuorumRequest:
		r.reply(raft.DescribeQuorumResponse{Error: cluster, Leader: raft.None})
	case raft.AddRaftVoterRequest:
		r.reply(raft.AddRaftVoterResponse{Error: cluster, Message: noRole + ": it needs admin"})
	case raft.RemoveRaftVoterRequest:
		r.reply(raft.RemoveRaftVoterResponse{Error: cluster, Message: noRole + ": it needs admin"})
	default:
		return errAccess
	}
	return nil
}

// selfAsBroker lists only this member. The Java client rejects metadata without a broker.
func (s *server) selfAsBroker() []wire.Node {
	e, _ := raft.Find(s.advertised, config.Client)
	return []wire.Node{{ID: s.cfg.NodeID, Host: e.Host, Port: e.Port}}
}
