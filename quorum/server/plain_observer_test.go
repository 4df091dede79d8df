package server

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// TestPlainObserverOutlastsItsRefusal: somebody's own observer has no certificate. It follows while plain clients
// are let in. When they are not, it gets nothing, and its process stays up until they are again.
func TestPlainObserverOutlastsItsRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, k := &cluster{t: t}, newKeeper(t)
		k.access.Step, k.access.PlainClients = identity.StepPlain, true
		c.prepare = func(m *testMember) {
			if m.id < 1000 {
				k.write(m)
			}
		}
		c.form(3, 1)
		c.leader()
		voters, observer := c.members[:3], c.members[3]
		for _, next := range []struct {
			step  identity.Step
			plain bool
		}{{identity.StepBoth, true}, {identity.StepTLS, true}, {identity.StepTLS, false}, {identity.StepTLS, true}} {
			k.access.Step, k.access.PlainClients = next.step, next.plain
			k.tell(c, voters...)
			if !next.plain {
				c.await("the observer to lose its leader", func() bool { s := c.status(observer); return s != nil && !s.Ready })
			}
			// Until the step tls, clients are told of the observer, which speaks only plain.
			client := c.client()
			if next.step == identity.StepTLS {
				seeds := kgo.SeedBrokers(c.bootstrap(voters...)...)
				for _, voter := range c.appender(k, seeds).SeedBrokers() {
					c.await("clients to be told of the voters alone", func() bool {
						told, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), voter)
						return err == nil && len(told.Brokers) == len(voters)
					})
				}
				client = c.appender(k, seeds)
			}
			r := keyed("k", "v")
			c.append(client, r)
			has := func() bool { s := c.status(observer); return s != nil && s.LogEndOffset > r.Offset }
			if next.plain {
				c.await("the observer to follow at step "+string(next.step), has)
			} else if has() {
				t.Error("the observer has a record that was appended when only TLS was let in")
			}
		}
	})
}

// tell gives members a new access.properties, and waits until they use it. It is one rename, so each takes over files once.
func (k *keeper) tell(c *cluster, members ...*testMember) {
	k.t.Helper()
	taken := func(m *testMember) int { return len(m.said.with("Took over new access files")) }
	before := map[*testMember]int{}
	for _, m := range members {
		before[m] = taken(m)
		if err := vfs.WriteFileAtomic(c.disk, m.access, k.access.Render()); err != nil {
			k.t.Fatal(err)
		}
	}
	c.await("the members to take their new files", func() bool {
		return !slices.ContainsFunc(members, func(m *testMember) bool { return taken(m) == before[m] })
	})
}
