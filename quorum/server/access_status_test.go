package server

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// TestALoginEndsWithItsPassword, also on a connection that is open and says nothing while the user has no role.
func TestALoginEndsWithItsPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := newSecureCluster(t, 1, 0)
		m := c.leader()
		thief, open := asker{name: "a thief", tls: k.tls(identity.Name{}), user: "read"}, map[string]*talk{}
		first := k.access.Users["read"].Keys
		second, err := first.For("second")
		if err != nil {
			t.Fatal(err)
		}
		second.Former = &first
		for _, test := range []struct {
			what string
			keys identity.Keys
			want outcome
		}{{"its password", first, answered}, {"its former password", second, answered}, {"a password that has ended", k.access.Users["none"].Keys, closed}} {
			before := c.status(m).Access.Generation
			k.access.Users["read"] = identity.Account{Role: identity.Read, Keys: test.keys}
			k.write(m)
			c.await("the member to take its new files", func() bool {
				err := c.client(c.withTLS(thief.tls), login("read", "read")).Ping(t.Context())
				return c.status(m).Access.Generation != before && (err == nil) == (test.want == answered)
			})
			if got := thief.ask(c, open, m.listeners[config.Client], of(wire.Metadata, raft.None)); got != test.want {
				t.Errorf("a connection with %s was %s, want %s", test.what, got, test.want)
			}
		}
	})
}

func TestPlainCallersAreBoundedAndForgotten(t *testing.T) {
	var p plainCallers
	now := time.Now()
	for i := range 1000 {
		p.note(fmt.Sprintf("[2001:db8::%x]:1", i), now)
	}
	p.note("192.0.2.1:1", now.Add(time.Hour))
	p.note("192.0.2.1:2", now.Add(time.Hour))
	if got := len(p.list(now)); got != plainCallersMax {
		t.Errorf("%d are kept, want %d", got, plainCallersMax)
	}
	if got := p.list(now.Add(plainCallersFor + time.Minute)); !slices.Equal(got, []string{"192.0.2.1"}) {
		t.Errorf("a day later: %v", got)
	}
}

// TestPlainObserver: an observer without files goes on while the voters move to TLS, and counts as a plain caller.
func TestPlainObserver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := &cluster{t: t}, newKeeper(t)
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
