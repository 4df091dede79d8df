package group

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Kafka's way to change the assignor is two rolling restarts: with both assignors, then with the new one.
func TestStaticMembersChangeTheirAssignor(t *testing.T) {
	b := newBoard(t)
	b.delay = time.Second
	b.lead()
	start := func(instance string, assignors ...string) raft.RequestID {
		r := join("")
		r.Instance, r.Protocols = instance, nil
		for _, name := range assignors {
			r.Protocols = append(r.Protocols, Protocol{Name: name})
		}
		return b.ask(r)
	}
	first, second := start("a", "range"), start("b", "range")
	b.pass(5 * time.Second)
	b.share(first, second)

	got[Joined](b, start("a", "roundrobin", "range"))
	b.recreate() // the new coordinator must still know both assignors of a
	if !b.waits(start("b", "roundrobin", "range")) {
		t.Fatal("the group did not rebalance when all members preferred another assignor")
	}
	if j := got[Joined](b, start("a", "roundrobin")); j.Error != raft.NoError || j.Protocol != "roundrobin" {
		t.Errorf("got %+v, want a generation with roundrobin", j)
	}
}
