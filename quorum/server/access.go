package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// access is what a member's access files say: who it is, whom it believes, and who may do what. It never changes: newer files
// make another one. A member without such files has none, and then everything is plain and open.
type access struct {
	*identity.Access
	files  [3][]byte // what they hold
	name   identity.Name
	own    tls.Certificate
	trust  identity.Trust
	wall   func() time.Time
	member *tls.Config   // of CONTROLLER and ADMIN, which want a certificate
	client *tls.Config   // of CLIENT, where others log in
	plain  *plainCallers // passed on to the next one
}

// The files beside the one that Options.AccessFile names.
const (
	MemberFile    = identity.MemberFile
	AuthorityFile = identity.AuthorityFile
)

// accessPollInterval is how often a member looks whether its files are others.
const accessPollInterval = time.Second

// errAccess begins why somebody is turned away.
var errAccess = errors.New("no access")

// openAccess reads the files at the start. A member that cannot use them must not run: it would be open to everybody.
func (s *server) openAccess() error {
	if s.AccessFile == "" {
		return nil
	}
	files, err := s.readAccessFiles()
	var a *access
	if err == nil {
		a, err = s.parseAccess(files)
	}
	if err != nil {
		return &Fatal{ConfigInvalid, err.Error(), err}
	}
	s.access.Store(a)
	return nil
}

func (s *server) readAccessFiles() (files [3][]byte, err error) {
	for i, name := range s.accessFiles() {
		if files[i], err = vfs.ReadFile(s.FS, name); err != nil {
			return files, fmt.Errorf("%s: %s", name, rootCause(err))
		}
	}
	return files, nil
}

func (s *server) accessFiles() [3]string {
	dir := path.Dir(s.AccessFile)
	return [3]string{s.AccessFile, path.Join(dir, MemberFile), path.Join(dir, AuthorityFile)}
}

// parseAccess takes files only if they fit together, and fit this member.
func (s *server) parseAccess(files [3][]byte) (*access, error) {
	names := s.accessFiles()
	a := &access{files: files, wall: s.Wall, plain: &plainCallers{}}
	properties, err := config.ReadProperties(files[0])
	if err == nil {
		a.Access, err = identity.ParseAccess(properties)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", names[0], err)
	}
	key, chain, err := identity.ReadKeyPair(files[1])
	if err == nil {
		a.name, err = identity.NameOf(chain[0])
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", names[1], err)
	}
	a.own = tls.Certificate{PrivateKey: key, Leaf: chain[0]}
	for _, c := range chain {
		a.own.Certificate = append(a.own.Certificate, c.Raw)
	}
	a.trust.Cluster = a.name.Cluster
	if a.trust.Authorities, err = identity.ReadCertificates(files[2]); err != nil {
		return nil, fmt.Errorf("%s: %w", names[2], err)
	}
	if err := s.checkCertificate(a); err != nil {
		return nil, fmt.Errorf("%s: %w", names[1], err)
	}
	a.configure()
	return a, nil
}

// checkCertificate compares a certificate with this member.
func (s *server) checkCertificate(a *access) error {
	if !a.name.IsMember() || raft.NodeID(a.name.Node) != s.cfg.NodeID {
		return fmt.Errorf("it is the certificate of %s: want that of a member with node.id=%d", a.name, s.cfg.NodeID)
	}
	if dir := s.dir; dir != nil && dir.Meta().ClusterID != a.name.Cluster {
		return fmt.Errorf("it is the certificate of %s: want one of cluster %s, as in %s", a.name, dir.Meta().ClusterID, s.cfg.LogDir)
	}
	if _, err := a.trust.Verify([]*x509.Certificate{a.own.Leaf}, s.Wall()); err != nil {
		return err
	}
	for _, e := range s.cfg.Advertised {
		if e.Name != config.Health && a.own.Leaf.VerifyHostname(e.Host) != nil {
			return fmt.Errorf("the certificate does not name %s, which listener %s is advertised as: want quorum certificate --host %s", e.Host, e.Name, e.Host)
		}
	}
	return nil
}

func (a *access) configure() {
	authorities := x509.NewCertPool() // tells the other side which of its certificates to show
	for _, c := range a.trust.Authorities {
		authorities.AddCert(c)
	}
	a.member = &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		Certificates:                []tls.Certificate{a.own},
		ClientAuth:                  tls.RequireAnyClientCert,
		ClientCAs:                   authorities,
		SessionTicketsDisabled:      true, // a session could outlive its trust
		DynamicRecordSizingDisabled: true, // answers are large, or one packet
		VerifyConnection: func(c tls.ConnectionState) error {
			_, _, err := a.certified(&c)
			return err
		},
	}
	a.client = a.member.Clone()
	a.client.MinVersion = tls.VersionTLS12
	a.client.ClientAuth = tls.RequestClientCert
}

// secure lets the callers of a listener speak TLS, and turns others away where nothing may be plain.
func (s *server) secure(listener string) transport.Secure {
	if s.access.Load() == nil {
		return nil
	}
	return func(hello bool) (*tls.Config, error) {
		switch a := s.access.Load(); {
		case hello && listener != s.cfg.ControllerListener && listener != config.Admin:
			return a.client, nil
		case hello:
			return a.member, nil
		default:
			return nil, a.checkPlain() // without an error it goes on in plain
		}
	}
}

// checkPlain refuses a connection that is plain where nothing may be.
func (a *access) checkPlain() error {
	if a.Step == identity.StepTLS && !a.PlainClients {
		return fmt.Errorf("%w: the connection is plain, and only TLS is let in", errAccess)
	}
	return nil
}

// certified says who a certificate makes of a caller, and its node id if it is a member.
func (a *access) certified(c *tls.ConnectionState) (identity.Caller, raft.NodeID, error) {
	if len(c.PeerCertificates) == 0 {
		return identity.ByAnonymous, raft.None, nil
	}
	name, err := a.trust.Verify(c.PeerCertificates, a.wall())
	if err != nil {
		return identity.ByAnonymous, raft.None, fmt.Errorf("%w: %w", errAccess, err)
	}
	switch name.Kind {
	case identity.Voter:
		return identity.ByVoter, raft.NodeID(name.Node), nil
	case identity.Observer:
		return identity.ByObserver, raft.NodeID(name.Node), nil
	case identity.Operator:
		return identity.ByAdmin, raft.None, nil
	default:
		return a.byRole(name.User), raft.None, nil
	}
}

func (a *access) byRole(user string) identity.Caller {
	switch a.Users[user].Role {
	case identity.Admin:
		return identity.ByAdmin
	case identity.Append:
		return identity.ByAppender
	case identity.Read:
		return identity.ByReader
	default:
		return identity.ByAnonymous
	}
}

// session is what a member knows of who is at the other end of a connection. The connection's reader alone uses it.
type session struct {
	files  *access // by which the certificate was judged, and the login begun
	caller identity.Caller
	node   raft.NodeID // of a member
	noted  time.Time   // when it was counted among the plain callers

	user  string          // who has logged in; empty: nobody
	login *identity.Login // that is under way
	bare  bool            // its tokens come without a request around them
}

func sessionOf(c *transport.Conn) *session {
	if c.Session == nil {
		c.Session = &session{}
	}
	s, _ := c.Session.(*session)
	return s
}

// callerOf says who asks, by the newest files: a role may have changed since the request before.
func (a *access) callerOf(c *transport.Conn) (identity.Caller, raft.NodeID, error) {
	if c.TLS == nil { // it may have been opened when that was still allowed
		return identity.ByPlain, raft.None, a.checkPlain()
	}
	known := sessionOf(c)
	if known.user != "" {
		// Or the thief of a password would have its role back as soon as the user has a new one.
		before, now := known.files.Users[known.user].Keys.Salt, a.Users[known.user].Keys.Salt
		if now != nil && !bytes.Equal(before, now) {
			return identity.ByAnonymous, raft.None, fmt.Errorf("%w: user %s has other keys by now, and must log in again", errAccess, known.user)
		}
		return a.byRole(known.user), raft.None, nil
	}
	if known.files != a {
		caller, node, err := a.certified(c.TLS)
		if err != nil {
			return caller, node, err
		}
		known.files, known.caller, known.node = a, caller, node
	}
	return known.caller, known.node, nil
}

// permit looks up whether a caller may ask this. An error closes the connection; refused says that the answer is to be one.
func (s *server) permit(listener string, c *transport.Conn, r *wire.Request) (refused bool, err error) {
	a := s.access.Load()
	if a == nil || c.TLS == nil && a.Step != identity.StepTLS {
		return false, nil
	}
	at := identity.Client
	if listener == s.cfg.ControllerListener {
		at = identity.Controller
	}
	caller, node, err := a.callerOf(c)
	if err != nil {
		return false, err
	}
	c.Authenticated = caller != identity.ByAnonymous
	speaker, speaks := claimedNode(r)
	_, votes := s.view.Load().Voters.ByID(speaker)
	vouches := r.Key == wire.UpdateRaftVoter && speaker == s.cfg.NodeID && (caller == identity.ByVoter || caller == identity.ByObserver)
	switch verdict := identity.Decide(at, r.Key, caller); {
	case vouches: // for where this leader is: nothing else can come of it
	case caller == identity.ByObserver && speaker == node && votes && (r.Key == wire.Fetch || r.Key == wire.FetchSnapshot):
		return false, fmt.Errorf("%w: node %d is a voter, and has the certificate of an observer: want one made with --observer=false", errAccess, speaker)
	case verdict == identity.Deny:
		return true, nil
	case verdict == identity.Self && speaks && speaker != node:
		return false, fmt.Errorf("%w: node %d sent %v as node %d", errAccess, node, r.Header, speaker)
	case verdict == identity.NonVoter && speaks && votes:
		return false, fmt.Errorf("%w: somebody sent %v in plain as node %d, which is a voter", errAccess, r.Header, speaker)
	case verdict == identity.Close:
		return false, fmt.Errorf("%w: the caller may not send %v", errAccess, r.Header)
	}
	if known := sessionOf(c); caller == identity.ByPlain && s.Wall().Sub(known.noted).Abs() > time.Minute {
		known.noted = s.Wall()
		a.plain.add(c.Remote.String(), known.noted)
	}
	if at == identity.Client || caller == identity.ByAdmin {
		r.From = nil // nobody there is a member's own connection
	}
	if r.Tag != nil {
		r.Tag.Listeners = a.certifiedHosts(c.TLS, r.Tag.Listeners)
	}
	return false, nil
}

// certifiedHosts leaves out what is not in a member's certificate. Clients would be sent there.
func (a *access) certifiedHosts(c *tls.ConnectionState, listeners []raft.Endpoint) []raft.Endpoint {
	if a.Step != identity.StepTLS {
		return listeners // they may all be plain
	}
	return slices.DeleteFunc(listeners, func(e raft.Endpoint) bool {
		return c == nil || c.PeerCertificates[0].VerifyHostname(e.Host) != nil
	})
}

// claimedNode is the member that a request speaks for, if it does for one.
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
		id = body.Replica.ID // none: a reader that is not tracked
	case raft.FetchSnapshotRequest:
		id = body.Replica.ID
	default:
		if r.From != nil {
			id = r.From.Key.ID
		}
	}
	return id, id != raft.None
}

// secureMember makes a connection to a member safe, from the step both on. It finds out who answers there, which must be the one
// that was meant. It must be a voter, too: an answer can name a leader, and bring records.
func (s *server) secureMember(ctx context.Context, conn net.Conn, to raft.NodeID) (net.Conn, raft.NodeID, error) {
	a := s.access.Load()
	if a == nil || a.Step == identity.StepPlain {
		return conn, raft.None, nil
	}
	var answers identity.Name
	safe, _, err := transport.Connect(ctx, conn, &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		GetClientCertificate:        func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &a.own, nil },
		DynamicRecordSizingDisabled: true,
		InsecureSkipVerify:          true, //nolint:gosec // the name of the node is checked below, which says more than a host's
		VerifyConnection: func(c tls.ConnectionState) error {
			name, err := a.trust.Verify(c.PeerCertificates, s.Wall())
			switch {
			case err != nil:
				return err
			case !name.IsMember(), to >= 0 && raft.NodeID(name.Node) != to:
				return fmt.Errorf("%w: it has the certificate of %s", transport.ErrMisdirected, name)
			}
			answers = name
			return nil
		},
	})
	switch {
	case err != nil:
		if ctx.Err() == nil && s.memberTLSLog.allow(s.now()) {
			s.Log.Warn("Could not speak TLS with a member", "peer", conn.RemoteAddr().String(), "err", err)
		}
		return nil, raft.None, err
	case answers.Kind != identity.Voter:
		_ = safe.Close()
		if s.observerPeerLog.allow(s.now()) {
			s.Log.Info("Passed over a member with the certificate of an observer: want a voter", "peer", conn.RemoteAddr().String())
		}
		return nil, raft.None, transport.ErrObserver
	}
	return safe, raft.NodeID(answers.Node), nil
}

// watchAccess takes over newer files. What does not fit is left alone, so a half written file does no harm.
func (p *process) watchAccess() {
	ticker := time.NewTicker(accessPollInterval)
	defer ticker.Stop()
	said := ""
	for {
		select {
		case <-ticker.C:
		case <-p.done:
			return
		}
		files, err := p.readAccessFiles()
		if err == nil && slices.EqualFunc(files[:], p.access.Load().files[:], bytes.Equal) {
			said = ""
			continue
		}
		var next *access
		if err == nil {
			next, err = p.parseAccess(files)
		}
		if err != nil {
			if said != err.Error() {
				said = err.Error()
				p.Log.Warn("Kept the access files that are in use, since newer ones do not fit", "err", err)
			}
			continue
		}
		next.plain = p.access.Load().plain
		p.access.Store(next)
		p.peers.Renew()
		p.Log.Info("Took over new access files", "file", p.AccessFile, "step", string(next.Step))
	}
}

// logLimiter keeps a log short when something happens all the time.
type logLimiter struct{ last atomic.Int64 }

// allow reports whether it is time to say it again.
func (s *logLimiter) allow(at raft.Instant) bool {
	last := s.last.Load()
	return (last == 0 || int64(at)-last > int64(time.Minute)) && s.last.CompareAndSwap(last, int64(at))
}
