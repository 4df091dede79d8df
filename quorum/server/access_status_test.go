package server

import (
	"testing"
	"testing/synctest"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

// An observer without access files keeps following while the voters move to TLS, and is listed as a
// plaintext caller.
func TestPlainObserver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := &cluster{t: t}, newIssuer(t)
		k.access.Step, k.access.PlainClients = identity.StepPlain, true
		c.prepare = func(m *testMember) {
			if m.ID < 1000 {
				k.write(m)
			}
		}
		c.form(1, 1)
		leader, observer := c.leader(), c.members[1]
		k.access.Step = identity.StepTLS
		k.write(leader)
		c.await("the observer to be counted", func() bool { return len(c.status(leader).Access.PlainCallers) == 1 })
		c.append(c.client(), keyed("k", "v"))
		c.await("the observer to follow", func() bool {
			s := c.status(observer)
			return s != nil && s.Access == nil && s.LogEndOffset == c.status(leader).LogEndOffset
		})
	})
}
