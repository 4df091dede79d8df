package access

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// A request is authorized when it arrives. But a Fetch may wait for records, and an idle connection
// sends no request. So the member remembers how each user's connection has authenticated, and closes
// it when new access files end its password or let it read less.

// session is the authentication of one user's connection. It is immutable.
type session struct {
	user        string
	storedKey   []byte            // identifies the password of a login
	certificate *x509.Certificate // nil after a login
	account     identity.Account  // as of the connection's latest request

	loggedIn  time.Time // zero with a certificate
	ownClient bool      // the login is from quorum/client
}

// sessions holds the session of each open connection that has one. Its lock also orders the
// replacement of the access files with new sessions.
type sessions struct {
	mu     sync.Mutex
	byConn map[*transport.Conn]*session
}

// track sets the session of a connection. It returns an error if the access files have been replaced
// by ones that end the session.
func (ctl *Control) track(c *transport.Conn, s *session) error {
	ctl.sessions.mu.Lock()
	defer ctl.sessions.mu.Unlock()
	if err := s.check(ctl.files.Load()); err != nil {
		return err
	}

	if ctl.sessions.byConn == nil {
		ctl.sessions.byConn = map[*transport.Conn]*session{}
	}
	ctl.sessions.byConn[c] = s
	stateOf(c).session = s
	return nil
}

func (ctl *Control) untrack(c *transport.Conn) {
	ctl.sessions.mu.Lock()
	defer ctl.sessions.mu.Unlock()
	delete(ctl.sessions.byConn, c)
}

// replaceFiles puts new access files in use. It first closes the connections whose sessions they end,
// so that none is left once the member's status shows the files.
func (ctl *Control) replaceFiles(next *files) {
	ctl.sessions.mu.Lock()
	defer ctl.sessions.mu.Unlock()
	for c, s := range ctl.sessions.byConn {
		if err := s.check(next); err != nil {
			c.Close(err)
		}
	}
	ctl.files.Store(next)
}

// check returns an error if the session ends under these access files.
func (s *session) check(loaded *files) error {
	account := loaded.Users[s.user]
	switch {
	case s.certificate != nil && !account.Accepts(s.certificate):
		return fmt.Errorf("%w: the certificate of user %s was revoked", errAccess, s.user)
	case s.certificate == nil && !bytes.Equal(s.storedKey, account.Keys.Stored) && !s.hasPreviousPassword(loaded):
		return fmt.Errorf("%w: the password of user %s has ended: log in with its current one", errAccess, s.user)
	case account.ReadsLessThan(s.account):
		return fmt.Errorf("%w: user %s may read less than before: connect again", errAccess, s.user)
	}
	return nil
}
