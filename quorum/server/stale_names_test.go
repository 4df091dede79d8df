package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// named makes the members advertise the names member-0, member-1 and so on, and waits until the voter
// set has them.
func (c *cluster) named() {
	c.t.Helper()
	for _, m := range c.members {
		var advertised []string
		for _, name := range []string{config.Controller, config.Client, config.Admin, config.Health} {
			address := m.Listeners[name]
			if name == config.Controller {
				_, port, _ := net.SplitHostPort(address)
				address = fmt.Sprintf("member-%d:%s", m.ID, port)
				for _, o := range c.members {
					o.Bootstrap = append(o.Bootstrap, address)
				}
			}
			advertised = append(advertised, name+"://"+address)
		}
		m.extra += "\nadvertised.listeners=" + strings.Join(advertised, ",")
	}
	for _, m := range c.members {
		c.stop(m)
		c.start(m)
		c.leader()
	}
	c.await("the voter set to have the names", func() bool {
		for _, v := range c.status(c.leader()).Voters {
			for _, e := range v.Endpoints {
				if e.Name == config.Controller && !strings.HasPrefix(e.Host, "member-") {
					return false
				}
			}
		}
		return true
	})
}

// resolving returns a dial function that fails for stale names. IP addresses always work.
func (c *cluster) resolving(stale func(host string) bool) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		if strings.HasPrefix(host, "member-") {
			if stale(host) {
				return nil, &net.OpError{Op: "dial", Net: network, Err: errors.Join(syscall.ECONNREFUSED)}
			}
			host = "127.0.0.1"
		}
		return c.connect(ctx, network, net.JoinHostPort(host, port))
	}
}

// Both followers have new addresses that DNS does not know yet. The leader learns them from their
// Fetches, so a handoff succeeds, and the third member finds the new leader.
func TestHandoffPastStaleNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stale atomic.Bool
		var late atomic.Int32
		c := &cluster{t: t}
		c.dial = c.resolving(func(host string) bool {
			if !stale.Load() || host == "member-0" {
				return false
			}
			late.Add(1)
			return true
		})
		c.form(3, 0)
		c.named()
		leader, target := c.members[0], c.members[2]
		c.lead(leader)
		stale.Store(true)
		for _, m := range c.members[1:] {
			c.stop(m)
			c.start(m)
			c.leader()
		}
		l := c.load(4)
		c.awaitProgress()
		before := c.status(leader)
		began := time.Now()
		c.post(leader, status.HandoffRequest{ExpectEpoch: before.Epoch, Target: &status.ReplicaKey{NodeID: int32(target.ID)}})
		h := c.awaitHandoff(leader, before.Epoch)
		took := time.Since(began)
		if h.Phase != status.Succeeded || h.To != int32(target.ID) || h.ToEpoch != before.Epoch+1 {
			t.Errorf("the handoff ended as %+v", h)
		}
		c.await("all to follow", func() bool {
			for _, m := range c.members {
				if s := c.status(m); s == nil || s.Leader == nil || s.Leader.NodeID != int32(target.ID) || !s.Ready {
					return false
				}
			}
			return true
		})
		t.Logf("after %v, with %d dials of stale names; longest time without an acknowledged append: %v", took, late.Load(), l.end())
	})
}

// The leader does not resign in favor of a voter that it cannot reach.
func TestNoHandoffToAnUnreachableVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shut atomic.Bool
		c := &cluster{t: t}
		var deaf *testMember
		c.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			if shut.Load() && address == deaf.Listeners[config.Controller] {
				return nil, &net.OpError{Op: "dial", Net: network, Err: errors.Join(syscall.ECONNREFUSED)}
			}
			return c.connect(ctx, network, address)
		}
		deaf = &testMember{}
		c.form(3, 0)
		leader := c.leader()
		deaf = c.others(leader)[0]
		shut.Store(true)
		c.stop(deaf) // it reaches the others, and they do not reach it
		c.start(deaf)
		c.await("it to be ready", func() bool { s := c.status(deaf); return s != nil && s.Ready })
		epoch := c.status(leader).Epoch
		c.post(leader, status.HandoffRequest{Target: &status.ReplicaKey{NodeID: int32(deaf.ID)}})
		c.awaitHandoff(leader, epoch)
		s := c.status(leader)
		if s.Handoff.Phase != status.Aborted || !strings.Contains(s.Handoff.Message, "does not answer") || s.Role != raft.Leader.String() || s.Epoch != epoch {
			t.Errorf("%s of epoch %d, was %d; the handoff ended as %+v", s.Role, s.Epoch, epoch, s.Handoff)
		}
	})
}
