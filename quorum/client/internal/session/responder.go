package session

import (
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/failure"
	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
)

// An address says little about who responds. A bootstrap address may be a Service or an alias, and
// while a DNS cache is outdated, a member's name may lead to any server. So the session pools a
// connection under the member that has responded, and the failure of one address ends no call. See
// ADR 66.

// identify returns the advertised address of the member that has sent the topology, or "". It also
// recognizes a known member that does not list itself, such as an observer that has restarted without a leader.
func (s *session) identify(t Topology, dialed string) string {
	_, listsItself := t.members[t.responderID]
	if !listsItself && s.topology().members[t.responderID] == dialed {
		return dialed
	}
	return t.responder
}

var errWrongMember = errors.New("does not lead to the member that advertises it")

// checkResponder fails if a new connection to a member's address has not reached that member.
func (s *session) checkResponder(k *Conn) error {
	isAdvertised := k.first.lists(k.dialed) || s.topology().lists(k.dialed)
	switch {
	case k.member == k.dialed || !isAdvertised:
		return nil
	case k.member == "":
		return errWrongMember
	}
	return fmt.Errorf("%w, but to %s", errWrongMember, k.member)
}

// blameSettings undoes failure.BlameAddress, for a lookup in which all addresses have failed. But if the
// session has found a leader before, a certificate for another name is still retried: the members
// may have swapped their IP addresses. The caller holds mu.
func (s *session) blameSettings(err error) error {
	if _, otherName := errors.AsType[x509.HostnameError](err); otherName && s.lastLeader != "" {
		return err
	}
	return failure.BlameSettings(err)
}

// alias is the last result of dialing an address that no member advertises.
type alias struct {
	member    string // the responder's advertised address; empty: unknown
	reachedAt time.Time
}

// takeIdleBehind returns an idle connection to the member that an alias has just led to, or nil. A
// later caller dials the alias again, and may reach a member that knows more. The caller holds mu.
func (s *session) takeIdleBehind(a alias) *Conn {
	if a.member == "" || time.Since(a.reachedAt) > s.settings.Timeout {
		return nil
	}
	return s.member(a.member).takeIdle()
}

// wasJustClosed reports whether the alias has just led to an unknown member. The session keeps no
// such connection, so asking in every round would cost a handshake each time.
func (a alias) wasJustClosed() bool {
	return a.member == "" && time.Since(a.reachedAt) < sleep.MaxBackoff
}

// openedAlias passes on a new connection whose responder does not advertise the dialed address. The
// caller holds mu.
func (s *session) openedAlias(m *member, k *Conn) {
	m.alias = alias{member: k.member, reachedAt: time.Now()}
	m.failWaiters(func(p purpose) error {
		if p.acceptsAnyMember() {
			return nil
		}
		return failure.WithAddress(m.address, errWrongMember)
	})

	if !m.passToWaiter(k) {
		s.put(k)
	}
}
