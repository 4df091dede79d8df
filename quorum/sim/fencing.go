package sim

import (
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/fencing"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// A clone is a process that runs on a copy of another running member's disk. If plan.fencing is set,
// each process drives a fencing.Guard to detect clones, as package server does. The invariants are:
//
//	OnlyClonesAreFenced  no restart, partition or rollback makes a member take itself for a clone
//	ClonesAreFenced      a clone never takes part in an election (fencing_test.go starts the clones)

// cloneProbe is the request by which a starting voter checks whether another process runs with its
// directory id.
type cloneProbe struct{}

// hostAddress is a connection's remote address.
type hostAddress int

func (h hostAddress) String() string { return fmt.Sprint("host ", int(h)) }

func (m *member) now() raft.Instant { return m.clock.read(m.w.now) }

// applyFencing schedules what the member's fencing.Guard has decided: to hold back or release
// elections and requests, to exit as a clone, or to send the next round of probes.
func (m *member) applyFencing() {
	if m.guard == nil {
		return
	}
	hold, changed := m.guard.Hold()
	if changed || m.guard.IsClone() {
		m.scheduleIfAlive(m.w.now, func() {
			if !m.guard.IsClone() {
				m.step(replica.Core{Event: hold}, "holds %+v", hold)
				return
			}
			if !m.clone {
				m.w.violate("OnlyClonesAreFenced", "node %d takes itself for a clone, and no disk was copied", m.id)
			}
			m.w.trace.member(m, "exits as a clone")
			m.die(false)
		})
	}
	if due := m.guard.Deadline(); due != raft.Never && due != m.probesAt {
		m.probesAt = due
		m.scheduleIfAlive(m.clock.when(due), m.probeForOriginal)
	}
}

// probeForOriginal sends a round of cloneProbe requests if one is due, to find out whether this
// process is a clone of a running member. Each probe has its own connection.
func (m *member) probeForOriginal() {
	guard := m.guard
	for _, to := range guard.StartRound(m.now()) {
		m.probesAt = raft.Never
		k := &caller{n: m.w.net, from: m.host, timeout: guard.ProbeTimeout()}
		k.address = raft.Destination{ID: to.Key.ID, Host: to.Address.Host, Port: to.Address.Port}
		k.call(cloneProbe{}, func(answer any, _ raft.Failure) {
			k.close()
			if m.guard == guard {
				result, _ := answer.(fencing.ProbeResult)
				m.whenAwake(func() {
					m.w.trace.member(m, "probe of %s: result %d", to.Address.Host, result)
					guard.OnProbe(m.now(), result)
					m.applyFencing()
				})
			}
		})
	}
}

// answerProbe handles a cloneProbe. As a shortcut, it returns the result that the sender would derive
// from the response.
func (m *member) answerProbe(x *exchange) fencing.ProbeResult {
	if x.conn.kind != controller || x.conn.dialer == m.host {
		return fencing.NoResponse
	}
	c := m.callerOf(x)
	return fencing.ResultOf(m.guard.AnswerProbe(m.now(), c).Code, c.From != nil && c.From.Key == m.key)
}

// fence returns the guard's rejection of a peer's request, or nil.
func (m *member) fence(x *exchange, r raft.Request) any {
	if m.guard == nil {
		return nil
	}
	defer m.applyFencing()
	c := m.callerOf(x)
	fetch, isFetch := r.(raft.FetchRequest)
	if code := m.guard.Admit(m.now(), c, r).Code; code != raft.NoError {
		m.w.trace.member(m, "<- %d: %s, fenced with error %d", m.w.hostName(x.conn.dialer), about{r}, code)
		if isFetch {
			return replica.FetchResult{FetchResponse: fencing.Rejection(r, code).(raft.FetchResponse)}
		}
		return fencing.Rejection(r, code)
	}
	if leads, _ := m.replica.Leads(); leads && isFetch && fetch.Replica.ID >= 0 && fetch.Replica.ID != m.id {
		m.guard.OnFetch(m.now(), c, fetch.Replica)
	}
	return nil
}

func (m *member) callerOf(x *exchange) fencing.Caller {
	c := fencing.Caller{Conn: x.conn.id, Remote: hostAddress(x.conn.dialer), Tag: x.tag}
	if at := x.conn.dialer; at < len(m.w.members) {
		c.From = m.w.members[at].introduced(m)
	}
	return c
}

// tagFor returns the extra field that the fencing check adds to a Fetch request, or nil for other
// requests. It also checks that a clone sends no election request.
func (m *member) tagFor(r raft.Request) *wire.FetchTag {
	switch r.(type) {
	case raft.VoteRequest, raft.EndQuorumEpochRequest:
		m.takesPartInElection(r)
	case raft.FetchRequest:
		if m.guard != nil && !m.ended {
			return &wire.FetchTag{Uptime: time.Duration(m.now() - m.clock.base), Fingerprint: m.guard.Fingerprint(m.now())}
		}
	default:
	}
	return nil
}

func (m *member) takesPartInElection(message any) {
	if m.clone {
		m.w.violate("ClonesAreFenced", "the clone of node %d sends %s", m.id, about{message})
	}
}

// reportToGuard passes the outcome of a request to the guard.
func (m *member) reportToGuard(s raft.Send, answer any, f raft.Failure, who *raft.Peer) {
	if m.guard != nil {
		response, _ := bare(answer).(raft.Response)
		m.guard.OnOutcome(m.now(), s.To.ID, raft.Outcome{Correlation: s.Correlation, Response: response, Failure: f, From: who})
		m.applyFencing()
	}
}
