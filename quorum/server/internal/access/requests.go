package access

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Principal is the authenticated sender of a request.
type Principal struct {
	caller      identity.Caller
	name        string      // for the log, such as user:ops or voter:0
	node        raft.NodeID // the sender's node ID if it is a member, otherwise None
	groupPrefix string      // the user may use only groups whose id starts with it
	writePrefix string      // the user may write only keys that start with it
}

var (
	anonymous = Principal{caller: identity.ByAnonymous, name: "anonymous", node: raft.None}
	plaintext = Principal{caller: identity.ByPlain, name: "anonymous", node: raft.None}
)

// connState is the authentication state of a connection. Only the connection's reader goroutine uses it.
type connState struct {
	Principal // the sender of the latest request
	// files are the access files from which the principal was derived. If they are nil or no longer current,
	// refresh derives it again.
	files   *files
	counted time.Time // when the connection's address was last recorded in access.plain

	user string // the user who has logged in, if any
	salt []byte // the salt of the user's password at login, to detect a revocation

	login        *identity.Login // the login in progress, if any
	loginStarted time.Time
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

// PrincipalOf returns the sender of the connection's latest request.
func PrincipalOf(c *transport.Conn) Principal { return stateOf(c).Principal }

// certified verifies the peer's certificate, if it has presented one.
func (a *files) certified(c *tls.ConnectionState) (Principal, error) {
	if len(c.PeerCertificates) == 0 {
		return anonymous, nil
	}
	name, err := a.verified.verify(a.trust, c.PeerCertificates, a.wall())
	if err != nil {
		return anonymous, fmt.Errorf("%w: %w", errAccess, err)
	}
	switch name.Kind {
	case identity.Voter:
		return Principal{caller: identity.ByVoter, name: name.Principal(), node: raft.NodeID(name.Node)}, nil
	case identity.Observer:
		return Principal{caller: identity.ByObserver, name: name.Principal(), node: raft.NodeID(name.Node)}, nil
	case identity.Backup:
		return Principal{caller: identity.ByBackup, name: name.Principal(), node: raft.NodeID(name.Node)}, nil
	case identity.Operator:
		return Principal{caller: identity.ByAdmin, name: name.Principal(), node: raft.None}, nil
	default:
		return a.user(name.User), nil
	}
}

// user returns the rights of an authenticated user. A user who was removed has none.
func (a *files) user(name string) Principal {
	account := a.Users[name]
	p := Principal{
		caller: identity.ByAnonymous, name: "user:" + name, node: raft.None,
		groupPrefix: account.GroupPrefix, writePrefix: account.WritePrefix,
	}
	switch account.Role {
	case identity.Admin:
		p.caller = identity.ByAdmin
	case identity.Append:
		p.caller = identity.ByAppender
	case identity.Read:
		p.caller = identity.ByReader
	case identity.None:
	}
	return p
}

// refresh updates the principal of connection c from the access files a. The caller's rights may have
// changed since its previous request.
func (a *files) refresh(c *transport.Conn) error {
	s := stateOf(c)
	switch {
	case c.TLS == nil:
		s.Principal = plaintext
		return a.checkPlain() // the connection may have been opened while plaintext was allowed
	case s.files == a:
		return nil
	case s.user != "":
		// A new salt means that the password was revoked, so close the connection. A planned password rotation
		// keeps the salt, so connections stay open.
		if account, ok := a.Users[s.user]; ok && !bytes.Equal(s.salt, account.Keys.Salt) {
			return fmt.Errorf("%w: the password of user %s has changed: authenticate again", errAccess, s.user)
		}
		s.Principal, s.files = a.user(s.user), a
		return nil
	}
	p, err := a.certified(c.TLS)
	if err == nil {
		s.Principal, s.files = p, a
	}
	return err
}

// Permit authorizes a request. If denied is true, the request gets an authorization error. An error closes the connection.
func (ctl *Control) Permit(listener string, c *transport.Conn, r *wire.Request) (denied bool, err error) {
	a := ctl.files.Load()
	if a == nil || c.TLS == nil && a.Step != identity.StepTLS {
		return false, nil
	}
	at := identity.Client
	if listener == ctl.Config.ControllerListener {
		at = identity.Controller
	}
	return ctl.authorize(a, at, c, r)
}

func (ctl *Control) authorize(a *files, at identity.Listener, c *transport.Conn, r *wire.Request) (denied bool, err error) {
	if err := a.refresh(c); err != nil {
		return false, err
	}
	from := stateOf(c)
	c.Authenticated = from.caller != identity.ByAnonymous
	claimed, claims := claimedNode(r)
	votes := ctl.IsVoter(claimed)
	isMember := from.caller == identity.ByVoter || from.caller == identity.ByObserver
	neverVotes := from.caller == identity.ByObserver || from.caller == identity.ByBackup
	switch verdict := identity.Decide(at, r.Key, from.caller); {
	case r.Key == wire.UpdateRaftVoter && claimed == ctl.Config.NodeID && isMember:
		// The request names this leader itself as the voter. Any member may send that, to tell the leader at
		// which address it has reached it. The request has no other effect.
	case neverVotes && claimed == from.node && votes && (r.Key == wire.Fetch || r.Key == wire.FetchSnapshot):
		return false, fmt.Errorf("%w: node %d is a voter but has an observer certificate: use one made with --observer=false", errAccess, claimed)
	case verdict == identity.Deny:
		ctl.rejectCaller(c, fmt.Sprintf("%v: %s", r.Header, noRole))
		return true, nil
	case verdict == identity.Self && claims && claimed != from.node:
		return false, fmt.Errorf("%w: node %d sent %v as node %d", errAccess, from.node, r.Header, claimed)
	case verdict == identity.NonVoter && claims && votes:
		return false, fmt.Errorf("%w: a plaintext client sent %v as node %d, which is a voter", errAccess, r.Header, claimed)
	case verdict == identity.Close:
		return false, fmt.Errorf("%w: the caller may not send %v", errAccess, r.Header)
	case !from.mayUseGroups(r.Body):
		ctl.rejectCaller(c, fmt.Sprintf("%v: the user may only use groups whose id starts with %s", r.Header, from.groupPrefix))
		return true, nil
	}
	if from.caller == identity.ByPlain && ctl.Wall().Sub(from.counted).Abs() > time.Minute {
		from.counted = ctl.Wall()
		a.plain.add(c.Remote.String(), from.counted)
	}
	r.Sender = from.caller.Sender()
	if at == identity.Client || from.caller == identity.ByAdmin {
		// Ignore the introduction, so that a client or an admin cannot pose as a member.
		r.From = nil
	}
	switch {
	case r.Tag == nil:
	case from.caller == identity.ByBackup: // whatever it offers, no client is sent to it
		r.Tag.Listeners, r.Tag.Load = nil, nil
	default:
		r.Tag.Listeners = a.certifiedHosts(c.TLS, r.Tag.Listeners)
	}
	return false, nil
}

// certifiedHosts filters the listeners that a peer advertises. It drops those whose host is not in the
// peer's certificate, so that no client is sent there.
func (a *files) certifiedHosts(c *tls.ConnectionState, listeners []raft.Endpoint) []raft.Endpoint {
	if a.Step != identity.StepTLS {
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
