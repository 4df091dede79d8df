package access

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Principal is the identity with which a request is authorized.
type Principal struct {
	kind        identity.Caller
	name        string      // for the log, such as user:ops or voter:0
	node        raft.NodeID // its node ID if it is a member, otherwise None
	groupPrefix string      // the user may use only groups whose id starts with it
	writePrefix string      // the user may write only keys that start with it

	readPrefixes []string // if there are any, the user may use only keys that start with one
}

var (
	anonymous = Principal{kind: identity.ByAnonymous, name: "anonymous", node: raft.None}
	plaintext = Principal{kind: identity.ByPlain, name: "anonymous", node: raft.None}
)

// connState is the authentication state of a connection. Only the connection's reader goroutine uses it.
type connState struct {
	Principal // of the latest request
	// files are the access files from which the principal was derived. If they are nil or no longer current,
	// refresh derives it again.
	files   *files
	counted time.Time // when the connection's address was last recorded in access.plain

	session *session // nil unless a user has authenticated

	login        *identity.Login // the login in progress, if any
	loginStarted time.Time
	ownClient    bool // the login is from quorum/client
	// bare is set if the client sends SASL tokens without a request header, as it does after SaslHandshake
	// version 0.
	bare bool
}

func stateOf(c *transport.Conn) *connState {
	if c.Session == nil {
		c.Session = &connState{Principal: anonymous}
	}
	s, _ := c.Session.(*connState)
	return s
}

// PrincipalOf returns the principal of the connection's latest request.
func PrincipalOf(c *transport.Conn) Principal { return stateOf(c).Principal }

// userName returns the name of the user, or false if the principal is not a user.
func (p Principal) userName() (string, bool) { return strings.CutPrefix(p.name, "user:") }

// certified verifies the peer's certificate, if it has presented one.
func (loaded *files) certified(c *tls.ConnectionState) (Principal, error) {
	if len(c.PeerCertificates) == 0 {
		return anonymous, nil
	}
	name, err := loaded.verified.verify(loaded.trust, c.PeerCertificates, loaded.wall())
	if err != nil {
		return anonymous, fmt.Errorf("%w: %w", errAccess, err)
	}
	switch name.Kind {
	case identity.Voter:
		return Principal{kind: identity.ByVoter, name: name.Principal(), node: raft.NodeID(name.Node)}, nil
	case identity.Observer:
		return Principal{kind: identity.ByObserver, name: name.Principal(), node: raft.NodeID(name.Node)}, nil
	case identity.Backup:
		return Principal{kind: identity.ByBackup, name: name.Principal(), node: raft.NodeID(name.Node)}, nil
	case identity.Operator:
		return Principal{kind: identity.ByAdmin, name: name.Principal(), node: raft.None}, nil
	default:
		if !loaded.Users[name.User].Accepts(c.PeerCertificates[0]) {
			return Principal{kind: identity.ByAnonymous, name: name.Principal(), node: raft.None}, nil
		}
		return loaded.user(name.User), nil
	}
}

// user returns the rights of an authenticated user. A user who was removed has none.
func (loaded *files) user(name string) Principal {
	account := loaded.Users[name]
	p := Principal{
		kind: identity.ByAnonymous, name: "user:" + name, node: raft.None,
		groupPrefix: account.GroupPrefix, writePrefix: account.WritePrefix, readPrefixes: account.ReadPrefixes,
	}
	switch account.Role {
	case identity.Admin:
		p.kind = identity.ByAdmin
	case identity.Append:
		p.kind = identity.ByAppender
	case identity.Read:
		p.kind = identity.ByReader
	case identity.None:
	}
	return p
}

// refresh updates the principal of connection c from these access files. Its rights may have
// changed since its previous request.
func (ctl *Control) refresh(loaded *files, c *transport.Conn) error {
	s := stateOf(c)
	switch {
	case c.TLS == nil:
		s.Principal = plaintext
		return loaded.checkPlain() // the connection may have been opened while plaintext was allowed
	case s.files == loaded:
		return nil
	case s.session != nil && s.session.certificate == nil:
		s.Principal, s.files = loaded.user(s.session.user), loaded
		next := *s.session
		next.account = loaded.Users[next.user]
		return ctl.track(c, &next)
	}

	p, err := loaded.certified(c.TLS)
	if err != nil {
		return err
	}
	s.Principal, s.files = p, loaded
	if name, isUser := p.userName(); isUser && p.kind != identity.ByAnonymous {
		return ctl.track(c, &session{user: name, certificate: c.TLS.PeerCertificates[0], account: loaded.Users[name]})
	}
	return nil
}

// Permit authorizes a request. If denied is true, the request gets an authorization error. An error closes the connection.
func (ctl *Control) Permit(listener string, c *transport.Conn, r *wire.Request) (denied bool, err error) {
	loaded := ctl.files.Load()
	if loaded == nil || c.TLS == nil && loaded.Step != identity.StepTLS {
		return false, nil
	}
	at := identity.Client
	if listener == ctl.Config.ControllerListener {
		at = identity.Controller
	}
	return ctl.authorize(loaded, at, c, r)
}

func (ctl *Control) authorize(loaded *files, at identity.Listener, c *transport.Conn, r *wire.Request) (denied bool, err error) {
	if err := ctl.refresh(loaded, c); err != nil {
		return false, err
	}
	principal := stateOf(c)
	c.Authenticated = principal.kind != identity.ByAnonymous
	claimed, claims := claimedNode(r)
	votes := ctl.IsVoter(claimed)
	isMember := principal.kind == identity.ByVoter || principal.kind == identity.ByObserver
	neverVotes := principal.kind == identity.ByObserver || principal.kind == identity.ByBackup
	switch verdict := identity.Decide(at, r.Key, principal.kind); {
	case r.Key == wire.UpdateRaftVoter && claimed == ctl.Config.NodeID && isMember:
		// The request names this leader itself as the voter. Any member may send that, to tell the leader at
		// which address it has reached it. The request has no other effect.
	case neverVotes && claimed == principal.node && votes && (r.Key == wire.Fetch || r.Key == wire.FetchSnapshot):
		return false, fmt.Errorf("%w: node %d is a voter but has an observer certificate: use one made with --observer=false", errAccess, claimed)
	case verdict == identity.Deny:
		ctl.rejectCaller(c, fmt.Sprintf("%v: %s", r.Header, noRole))
		return true, nil
	case verdict == identity.Self && claims && claimed != principal.node:
		return false, fmt.Errorf("%w: node %d sent %v as node %d", errAccess, principal.node, r.Header, claimed)
	case verdict == identity.NonVoter && claims && votes:
		return false, fmt.Errorf("%w: a plaintext client sent %v as node %d, which is a voter", errAccess, r.Header, claimed)
	case verdict == identity.Close:
		return false, fmt.Errorf("%w: the caller may not send %v", errAccess, r.Header)
	case !principal.mayFetch(r.Body, ctl.Config.TopicMode):
		why := principal.fetchRefusal(r.Body.(*wire.ClientFetchRequest), ctl.Config.TopicMode)
		ctl.rejectCaller(c, fmt.Sprintf("%v: %s", r.Header, why))
		return true, nil
	case !principal.mayUseGroups(r.Body):
		ctl.rejectCaller(c, fmt.Sprintf("%v: the user may only use groups whose id starts with %s", r.Header, principal.groupPrefix))
		return true, nil
	}
	if principal.kind == identity.ByPlain && ctl.Wall().Sub(principal.counted).Abs() > time.Minute {
		principal.counted = ctl.Wall()
		loaded.plain.add(c.Remote.String(), principal.counted)
	}
	r.Sender = principal.kind.Sender()
	if at == identity.Client || principal.kind == identity.ByAdmin {
		// Ignore the introduction, so that a client or an admin cannot pose as a member.
		r.From = nil
	}
	switch {
	case r.Tag == nil:
	case principal.kind == identity.ByBackup: // whatever it offers, no client is sent to it
		r.Tag.Listeners, r.Tag.Load = nil, nil
	default:
		r.Tag.Listeners = loaded.certifiedHosts(c.TLS, r.Tag.Listeners)
	}
	return false, nil
}

// certifiedHosts filters the listeners that a peer advertises. It drops those whose host is not in the
// peer's certificate, so that no client is sent there.
func (loaded *files) certifiedHosts(c *tls.ConnectionState, listeners []raft.Endpoint) []raft.Endpoint {
	if loaded.Step != identity.StepTLS {
		return listeners // members may have no certificates yet
	}
	return slices.DeleteFunc(listeners, func(e raft.Endpoint) bool {
		return c == nil || c.PeerCertificates[0].VerifyHostname(e.Host) != nil
	})
}

// claimedNode returns the node id that a request claims to come from, if any.
func claimedNode(r *wire.Request) (raft.NodeID, bool) {
	id := raft.None
	switch body := r.Body.(type) {
	case raft.VoteRequest:
		id = body.Replica.ID
	case raft.BeginQuorumEpochRequest:
		id = body.Leader
	case raft.EndQuorumEpochRequest:
		id = body.Leader
	case raft.UpdateRaftVoterRequest:
		id = body.Voter.Key.ID
	case raft.AddRaftVoterRequest:
		id = body.Voter.ID
	case raft.RemoveRaftVoterRequest:
		id = body.Voter.ID
	case raft.FetchRequest:
		id = body.Replica.ID // None for a reader that the leader does not track
	case raft.FetchSnapshotRequest:
		id = body.Replica.ID
	default:
		if r.From != nil {
			id = r.From.Key.ID
		}
	}
	return id, id != raft.None
}
