package server

import (
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/group"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// saslHandshake begins a login. It runs on the connection's reader, as all of a login does.
func (s *server) saslHandshake(r *request, h *wire.SaslHandshakeRequest) error {
	answer := &wire.SaslHandshakeResponse{Mechanisms: []string{identity.Mechanism}}
	if h.Mechanism != identity.Mechanism {
		answer.Error = wire.UnsupportedSaslMechanism
	} else {
		known := sessionOf(r.conn)
		known.user, known.login, known.bare = "", new(identity.Login), r.Version == 0
	}
	r.reply(answer)
	return nil
}

// saslAuthenticate takes the next token of a login.
func (s *server) saslAuthenticate(r *request, a *wire.SaslAuthenticateRequest) error {
	known := sessionOf(r.conn)
	if known.login == nil {
		r.reply(&wire.SaslAuthenticateResponse{Error: wire.IllegalSaslState, Message: "a login begins with SaslHandshake"})
		return nil
	}
	token, err := s.logIn(r.conn, a.Token)
	answer := &wire.SaslAuthenticateResponse{Token: token}
	if err != nil {
		answer.Error, answer.Message = wire.SaslAuthenticationFailed, err.Error()
	}
	r.reply(answer)
	return nil
}

// bareToken is saslAuthenticate for a client that sends nothing but the token. There is no word for a login that failed.
func (s *server) bareToken(c *transport.Conn, frame []byte, in Inbound) error {
	token, err := s.logIn(c, frame)
	if err != nil {
		return err
	}
	in.Reply(wire.BareToken(token))
	return nil
}

// failedLoginPause is how long a login that failed is not answered: whoever guesses passwords has to wait.
const failedLoginPause = 100 * time.Millisecond

func (s *server) logIn(c *transport.Conn, token []byte) ([]byte, error) {
	known, a := sessionOf(c), s.access.Load()
	answer, done, err := known.login.Next(token, func(user string) (identity.Keys, bool) {
		if account, ok := a.Users[user]; ok {
			return account.Keys, true
		}
		return identity.Decoy(a.files[0], user), true // all members have that file, and no stranger
	})
	if err != nil {
		s.rejectCaller(c, "its login has failed") // the error may quote what it has sent
		known.login, known.bare = nil, false
		wait := time.NewTimer(failedLoginPause)
		defer wait.Stop()
		select {
		case <-wait.C:
		case <-s.done:
		}
		return nil, err
	}
	if done {
		known.user, known.login, known.bare = known.login.User, nil, false
		c.Authenticated = true // the next frame may be a large append
	}
	return answer, nil
}

// deny answers a request that its sender may not make, in the one word for it that programs show to people and do not try again.
func (s *server) deny(r *request) error {
	const (
		topic, groups, cluster = wire.TopicAuthorization, wire.GroupAuthorization, raft.ClusterAuthorization
		sentence               = "the user has no role that allows it"
	)
	s.rejectCaller(r.conn, fmt.Sprintf("%v: %s", r.Header, sentence))
	r.errors = nil // those are of requests that were tried
	switch body := r.Body.(type) {
	case *wire.ProduceRequest:
		r.noAck = body.Acks == 0
		r.reply(&wire.ProduceResponse{Error: topic, Message: sentence + ": want append or admin", Hint: noHint})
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
		r.reply(&wire.FindCoordinatorResponse{Error: groups, Message: sentence + ": want read, append or admin", Coordinator: wire.Node{ID: raft.None}})
	case group.Request:
		r.reply(group.Refuse(body, groups))
	case *wire.DescribeClusterRequest:
		r.reply(&wire.DescribeClusterResponse{Error: cluster, Controller: raft.None})
	case *wire.DescribeConfigsRequest:
		r.reply(&wire.DescribeConfigsResponse{Error: cluster})
	case *wire.DescribeLogDirsRequest:
		r.reply(&wire.DescribeLogDirsResponse{Error: cluster})
	case *wire.UpdateFeaturesRequest:
		r.reply(&wire.UpdateFeaturesResponse{Error: cluster, Message: sentence + ": want admin"})
	case raft.DescribeQuorumRequest:
		r.reply(raft.DescribeQuorumResponse{Error: cluster, Leader: raft.None})
	case raft.AddRaftVoterRequest:
		r.reply(raft.AddRaftVoterResponse{Error: cluster, Message: sentence + ": want admin"})
	case raft.RemoveRaftVoterRequest:
		r.reply(raft.RemoveRaftVoterResponse{Error: cluster, Message: sentence + ": want admin"})
	default:
		return errAccess
	}
	return nil
}

// selfAsBroker is this member alone, as clients reach it. Java's client takes no metadata without a broker.
func (s *server) selfAsBroker() []wire.Node {
	e, _ := raft.Find(s.advertised, config.Client)
	return []wire.Node{{ID: s.cfg.NodeID, Host: e.Host, Port: e.Port}}
}
