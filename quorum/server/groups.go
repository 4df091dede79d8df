package server

import (
	"net"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/group"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// groupRetention is how long groups are remembered; 0 if there are none. Offsets are kept by compaction, which opaque topics
// know nothing of.
func (s *server) groupRetention() time.Duration {
	if s.cfg.TopicMode == config.Opaque {
		return 0
	}
	return s.cfg.OffsetsRetention
}

// findCoordinator names the leader. Where there are no groups it names this member, so that its client hears of that at once.
func (s *server) findCoordinator() *wire.FindCoordinatorResponse {
	v := s.view.Load()
	coordinator := v.leaderForClients()
	if s.groupRetention() == 0 {
		coordinator = v.Self.ID
	}
	n, reachable := node(v.table, coordinator, config.Client)
	if !reachable {
		return &wire.FindCoordinatorResponse{Error: wire.CoordinatorNotAvailable, Coordinator: wire.Node{ID: raft.None}}
	}
	return &wire.FindCoordinatorResponse{Coordinator: n}
}

// askGroup has the coordinator answer, which is this member if it leads.
func (s *server) askGroup(r *request, asked group.Request) error {
	if _, lists := asked.(group.List); s.groupRetention() == 0 && lists {
		r.reply(group.Listed{})
		return nil
	} else if s.groupRetention() == 0 {
		s.refuseGroup(r, asked)
		return nil
	}
	switch joins := asked.(type) {
	case group.Join:
		joins.Client = r.client()
		asked = joins
	case group.ConsumerHeartbeat:
		joins.Client = r.client()
		asked = joins
	default: // the coordinator knows the sender by its member id
	}
	if group.Oversized(asked) {
		if s.groupLog.allow(s.now()) {
			s.Log.Warn("Refused a member of a consumer group: its names, subscription or assignment exceed 4 KiB, so subscribe to the one topic alone", "peer", r.conn.Remote.String())
		}
		r.reply(group.RefuseTooLarge(asked))
		return nil
	}
	return s.host.Post(func(l *Loop) {
		ask(l, r, replica.Group{ID: r.id, Request: asked}, func(done group.Response) {
			if listed, ok := done.(group.Listed); ok && listed.Error == group.NotCoordinator {
				done = s.listElsewhere()
			}
			if group.ErrorOf(done) == raft.UnknownServerError && s.groupLog.allow(s.now()) {
				s.Log.Warn("Refused a consumer group: all groups together take too much room", "peer", r.conn.Remote.String())
			}
			r.reply(done)
		})
	})
}

// listElsewhere answers a List where this member does not coordinate: tools ask every member, and put the answers together. So
// it has no groups, if it knows who has them.
func (s *server) listElsewhere() group.Listed {
	if leader := s.view.Load().leaderForClients(); leader == raft.None || leader == s.cfg.NodeID {
		return group.Listed{Error: wire.CoordinatorNotAvailable}
	}
	return group.Listed{}
}

// client is who sent a request, as Kafka shows it.
func (r *request) client() group.Client {
	host := r.conn.Remote.String()
	if tcp, ok := r.conn.Remote.(*net.TCPAddr); ok {
		host = tcp.IP.String()
	}
	return group.Client{ID: r.ClientID, Host: "/" + host}
}

// refuseGroup answers a member of a group with the one error that every client gives up with at once. It has no room for a
// sentence of ours, so that is logged.
func (s *server) refuseGroup(r *request, asked group.Request) {
	r.reply(group.Refuse(asked, raft.UnsupportedVersion))
	if s.groupLog.allow(s.now()) {
		s.Log.Warn("Refused a consumer group: topic.mode=opaque has none, so read with assign()", "peer", r.conn.Remote.String())
	}
}

// groupRecordsState is what this member says of its notes when it fetches.
func (l *Loop) groupRecordsState() wire.GroupRecords {
	if l.replica.Groups().Complete {
		return wire.GroupRecordsComplete
	}
	return wire.GroupRecordsIncomplete
}

// repeatEvery is how often a leader may write all notes once more, or try to give the lead to somebody who knows them.
const repeatEvery = 10 * time.Second

// repairGroupRecords sees to it that every member knows all notes, where some have been too old to keep them: they made snapshots
// without, and whoever begins with such a snapshot may miss committed offsets. A leader that knows all repeats them for the
// others. One that does not gives the lead to a voter that does. If a majority of the voters does not either, nobody has any:
// but one that is silent may, and is waited for.
func (l *Loop) repairGroupRecords() {
	if !l.leads || l.now() < l.nextGroupRepair || l.groupRetention() == 0 {
		return
	}
	l.nextGroupRepair = l.now().Add(beatEvery)
	voters := l.replica.Status().Voters
	missing, said, alike, successor := false, 0, 0, raft.NoReplica
	for id, notes := range l.groupRecords {
		if m := l.members.byID[id]; m.lastFetch.Add(l.cfg.FetchTimeout) < l.now() {
			delete(l.groupRecords, id) // gone: what it said last says nothing
			continue
		}
		voter, votes := voters.ByID(id)
		missing = missing || notes == wire.GroupRecordsIncomplete
		if votes {
			said++
		}
		switch {
		case votes && notes == wire.GroupRecordsIncomplete:
			alike++
		case votes && notes == wire.GroupRecordsComplete:
			successor = voter.Key
		}
	}
	_, votes := voters.ByID(l.cfg.NodeID)
	if votes {
		said, alike = said+1, alike+1
	}
	waited := said == len(voters) || l.now() >= l.ledSince.Add(forgetAfter)
	complete := l.replica.Groups().Complete
	switch {
	case complete && missing, !complete && successor == raft.NoReplica && alike >= voters.Majority() && waited:
		l.nextGroupRepair = l.now().Add(repeatEvery)
		l.step(replica.RewriteGroups{})
	case !complete && successor != raft.NoReplica:
		l.nextGroupRepair = l.now().Add(repeatEvery)
		l.Log.Info("Handing over to a voter that knows the consumer groups", "voter", successor.String())
		h := raft.Handoff{ID: l.newID(), Target: successor, MaxPause: l.cfg.HandoffMaxPause, CatchUpTimeout: l.cfg.HandoffCatchUpTimeout}
		l.ask(h.ID, waiter{reply: func(any) {}, drop: func() {}}, replica.Core{Event: h}) // how it goes is in the status
	}
}
