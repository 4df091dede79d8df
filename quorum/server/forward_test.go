package server

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// The address of the leader leads to another quorum, as addresses are used again. What that one says is not passed on: under a
// producer id of its own, an append could pass for a repeat here and never be written.
func TestNoAnswersOfAnotherQuorum(t *testing.T) {
	var here, there atomic.Value
	here.Store("")
	a := &cluster{t: t, mayErr: true, dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == here.Load() {
			address = there.Load().(string)
		}
		return (&net.Dialer{}).DialContext(ctx, network, address)
	}}
	a.form(3, 0)
	b := newCluster(t, 1, 0)
	b.mayErr = true // the one that has committed more logs whom it refuses
	leader, asked := a.members[1], a.members[2]
	a.lead(leader)
	a.await("the other two to know the leader", func() bool { s := a.status(asked); return s.Ready && s.Leader.NodeID == 1 })
	there.Store(b.leader().listeners[config.Client])
	first := a.producerID(asked)
	here.Store(leader.listeners[config.Client])

	response, err := a.raw(asked, kmsg.NewPtrInitProducerIDRequest())
	if err != nil {
		t.Fatal(err)
	}
	if r := response.(*kmsg.InitProducerIDResponse); r.ErrorCode != int16(wire.CoordinatorLoadInProgress) {
		t.Errorf("producer id %#x with error %v, want none until the leader can be asked", r.ProducerID, code(r.ErrorCode))
	}
	here.Store("")
	if second := a.producerID(asked); first == second || min(first, second) < 1<<62 {
		t.Errorf("producer ids %#x and %#x, want two that nobody else has", first, second)
	}
}
