package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/fakemember"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

func TestSilenceEndsAnAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := must(newClient(t).OpenLog([]string{fakemember.StartSilent(t)}, FromEarliest))
		defer log.Close()
		ctx, cancel := log.WithSilence(t.Context(), 200*time.Millisecond)
		defer cancel()
		if _, err := log.Append(ctx, []byte("k"), nil); err == nil {
			t.Error("appended")
		}
		if _, ok := errors.AsType[*SilenceError](context.Cause(ctx)); !ok {
			t.Errorf("ended by %v", context.Cause(ctx))
		}
	})
}

func TestAnotherMemberIsAskedWhoLeads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := startMember(t)
		m.nodes = []wire.Node{fakemember.Node(t, 1, m.address)}
		m.leader.Store(1)
		m.leads.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond) // less than the limit of one attempt
		defer cancel()
		if _, err := newClient(t).DescribeQuorum(ctx, []string{fakemember.StartSilent(t), m.address}); err != nil {
			t.Error(err)
		}
	})
}

func TestSilenceEndsAReadWhoseLeaderCannotBeReached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gone := must(memnet.For(t).Listen(t.Context(), "tcp", "127.0.0.1:0"))
		leader := fakemember.Node(t, 1, gone.Addr().String())
		follower := fakemember.Start(t, wire.Clients, func(self wire.Node, _ any) any {
			return &wire.MetadataResponse{Brokers: []wire.Node{self, leader}, Leader: 1, Epoch: 1}
		})
		_ = gone.Close()
		log := must(newClient(t).OpenLog([]string{follower}, FromEarliest))
		defer log.Close()
		patience, giveUp := context.WithTimeout(t.Context(), 15*time.Second)
		defer giveUp()
		ctx, cancel := log.WithSilence(patience, 500*time.Millisecond)
		defer cancel()
		for _, err := range log.Records(ctx, ReadOptions{}) {
			t.Log(err)
		}
		if _, ok := errors.AsType[*SilenceError](context.Cause(ctx)); !ok {
			t.Errorf("ended by %v", context.Cause(ctx))
		}
	})
}
