package server

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

func TestPlainCallersAreBoundedAndForgotten(t *testing.T) {
	var p plainCallers
	now := time.Now()
	for i := range 1000 {
		p.add(fmt.Sprintf("[2001:db8::%x]:1", i), now)
	}
	p.add("192.0.2.1:1", now.Add(time.Hour))
	p.add("192.0.2.1:2", now.Add(time.Hour))
	if got := len(p.list(now)); got != plainCallersMax {
		t.Errorf("%d are kept, want %d", got, plainCallersMax)
	}
	if got := p.list(now.Add(plainCallersTTL + time.Minute)); !slices.Equal(got, []string{"192.0.2.1"}) {
		t.Errorf("a day later: %v", got)
	}
}

// An observer without access files keeps following while the voters move to TLS, and is listed as a
// plaintext caller.
func TestPlainObserver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := &cluster{t: t}, newIssuer(t)
		k.access.Step, k.access.PlainClients = identity.StepPlain, true
		c.prepare = func(m *testMember) {
			if m.id < 1000 {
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
