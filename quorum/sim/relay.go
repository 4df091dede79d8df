package sim

import (
	"fmt"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
)

// A member that does not lead relays a client's request for the latest offset, as server/relay.go does. Unlike the server, it does
// so however far it is behind, because linearizability must not depend on that check.

// relayEnd responds to a client with the leader's latest offset.
func (m *member) relayEnd(x *exchange) {
	m.w.trace.member(m, "<- %s: ListOffsets latest, to relay", m.w.callerName(x))
	m.relay.Add(x)
	m.advanceRelay()
}

// advanceRelay ends the request to a leader that has been replaced, and sends the next one if clients wait.
func (m *member) advanceRelay() {
	leads, epoch := m.replica.Leads()
	id := m.replica.Leader()
	if m.relay.IsOutdated(id, epoch) {
		m.refuseRelay()
	}
	if !m.relay.NeedsRequest() {
		return
	}
	leader := m.w.memberWithID(id)
	if leads || leader == nil {
		m.refuseRelay()
		return
	}
	if k := m.toLeader; k == nil || k.to != leader {
		m.toLeader = &caller{n: m.w.net, from: m.host, to: leader, timeout: m.w.plan.requestTimeout}
	}
	sent, life := m.relay.Start(id, epoch), m.life
	call := clientCall{what: "ListOffsets latest, relayed", event: func(id raft.RequestID) replica.Event {
		return replica.ListOffsets{ID: id, LeaderEpoch: epoch, Timestamp: replica.Latest}
	}}
	m.toLeader.call(call, func(answer any, _ raft.Failure) {
		m.whenAwake(func() {
			if !m.up || m.life != life || !m.relay.IsInFlight(sent) {
				return
			}
			end, ok := answer.(replica.ListOffsetsResult)
			if !ok || end.Error != raft.NoError {
				m.refuseRelay()
				return
			}
			m.w.saw(endRelayed)
			for _, x := range m.relay.Finish(sent) {
				x.reply(end)
			}
			m.advanceRelay()
		})
	})
}

func (m *member) refuseRelay() {
	for _, x := range m.relay.Clear() {
		x.reply(replica.ListOffsetsResult{Header: raft.Header{Error: raft.NotLeaderOrFollower, Leader: raft.None}})
	}
}

func (w *world) memberWithID(id raft.NodeID) *member {
	for _, m := range w.members {
		if m.id == id {
			return m
		}
	}
	return nil
}

// callerName returns the name in traces of a client, or of a member that relays for its clients.
func (w *world) callerName(x *exchange) string {
	if host := x.conn.dialer; host < len(w.members) {
		return fmt.Sprint(w.members[host].id)
	}
	return fmt.Sprint("c", x.conn.dialer-len(w.members))
}
