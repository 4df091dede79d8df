package server

import (
	"fmt"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// handlePeer takes in a request on the CONTROLLER listener.
func (s *server) handlePeer(r *request) error {
	switch body := r.Body.(type) {
	case *wire.DescribeClusterRequest:
		r.reply(s.describeCluster(s.cfg.ControllerListener))
		return nil
	case *wire.UpdateFeaturesRequest:
		return s.updateFeatures(r, body)
	case raft.FetchRequest:
		return s.host.Post(func(l *Loop) { l.peerFetch(r, body) })
	case raft.FetchSnapshotRequest:
		return s.fetchSnapshot(r, body)
	case raft.Request:
		return s.askCore(r, body)
	default:
		return fmt.Errorf("%v cannot be served", r.Header)
	}
}

// askCore has the core answer.
func (s *server) askCore(r *request, body raft.Request) error {
	return s.host.Post(func(l *Loop) {
		if _, vote := body.(raft.VoteRequest); !vote || !l.takesVote(r) {
			l.serveCore(r, body)
		}
	})
}

func (l *Loop) serveCore(r *request, body raft.Request) {
	if refusalOf(body, raft.NoError) != nil {
		if code := l.refuses(r); code != raft.NoError {
			r.reply(refusalOf(body, code))
			return
		}
	}
	if begin, ok := body.(raft.BeginQuorumEpochRequest); ok {
		if from := r.conn.From.Load(); from != nil && from.Key.ID == begin.Leader {
			l.leaderFrom, l.leaderOf = *from, begin.Epoch
		}
	}
	ask(l, r, r.inbound(body), func(result any) {
		r.replyWith(result, wire.Extra{Now: l.now(), Wall: l.Wall()})
	})
}

// refusalOf is the answer with that error to a request of who votes, leads, or changes the voters; nil for others.
func refusalOf(body raft.Request, code raft.ErrorCode) raft.Response {
	h := raft.Header{TopError: code, Leader: raft.None}
	switch body.(type) {
	case raft.VoteRequest:
		return raft.VoteResponse{Header: h}
	case raft.BeginQuorumEpochRequest:
		return raft.BeginQuorumEpochResponse{Header: h}
	case raft.EndQuorumEpochRequest:
		return raft.EndQuorumEpochResponse{Header: h}
	case raft.UpdateRaftVoterRequest:
		return raft.UpdateRaftVoterResponse{Header: h}
	case raft.AddRaftVoterRequest:
		return raft.AddRaftVoterResponse{Error: code}
	case raft.RemoveRaftVoterRequest:
		return raft.RemoveRaftVoterResponse{Error: code}
	default:
		return nil
	}
}

// inbound is the event that a peer's request is.
func (r *request) inbound(body raft.Request) replica.Event {
	return replica.Core{Event: raft.Inbound{ID: r.id, Conn: raft.ConnID(r.conn.ID), From: r.conn.From.Load(), Request: body}}
}

// updateFeatures raises kraft.version. Kafka's client goes to another member if this one does not lead.
func (s *server) updateFeatures(r *request, u *wire.UpdateFeaturesRequest) error {
	return s.host.Post(func(l *Loop) {
		ask(l, r, replica.Core{Event: raft.UpgradeKRaft{ID: r.id, Version: u.KRaftVersion}}, func(done raft.UpgradeResult) {
			if done.Error == raft.NotLeaderOrFollower {
				done.Error = raft.NotController
			}
			r.reply(&wire.UpdateFeaturesResponse{Error: done.Error, Message: done.Message})
		})
	})
}

func (s *server) fetchSnapshot(r *request, f raft.FetchSnapshotRequest) error {
	return s.host.Post(func(l *Loop) {
		ask(l, r, r.inbound(f), func(found replica.SnapshotResult) {
			r.replyRecords(found.FetchSnapshotResponse, wire.Extra{}, storage.Records{Bytes: found.Data, Section: found.Section})
		})
	})
}

// peerFetch takes in a replica's Fetch: what it says of itself goes into the member table, and if its copy of the table
// is old, the answer brings the new one.
func (l *Loop) peerFetch(r *request, f raft.FetchRequest) {
	st := l.view.Load()
	if code := l.refuses(r); l.leads && code != raft.NoError || code == raft.InconsistentClusterID {
		r.reply(raft.FetchResponse{Header: raft.Header{TopError: code, Leader: raft.None}, HighWatermark: raft.Unknown})
		return
	}
	if l.leads && f.Replica.ID >= 0 && f.Replica.ID != st.Self.ID {
		if l.tooManyObservers(st, f.Replica) {
			l.metrics.refusedObservers.Add(1)
			r.reply(raft.FetchResponse{Header: raft.Header{TopError: raft.ThrottlingQuotaExceeded, Leader: raft.None}})
			return
		}
		l.claimed(r.conn, f.Replica, r.Tag)
		if r.Tag != nil && f.Epoch == l.epoch {
			l.members.recordFetch(l.now(), l.epoch, f.Replica, r.Tag, r.conn.From.Load())
			l.groupRecords[f.Replica.ID] = r.Tag.GroupRecords
		}
	}
	if r.Tag != nil {
		f.BelowReserve = r.Tag.BelowReserve
	}
	ask(l, r, r.inbound(f), func(fetched replica.FetchResult) {
		extra := wire.Extra{}
		if l.leads && r.Tag != nil && r.Tag.TableVersion != l.members.version {
			extra.Table = l.members.table(l.view.Load().Voters)
		}
		r.replyRecords(fetched.FetchResponse, extra, storage.Records{Bytes: fetched.Records, Section: fetched.Section})
		if l.leads && st.Voters.Contains(f.Replica) && f.Offset >= min(l.trace.sent.end, l.trace.committed.end) {
			l.trace.sent.reach(fetched.End, l.now())
		}
	})
	l.repairGroupRecords()
}

// refuses tells those that a member must not listen to: the double of another one, and who is of another quorum. That one must not
// even hear who leads, as it would write that down for its own epoch.
func (l *Loop) refuses(r *request) raft.ErrorCode {
	var code raft.ErrorCode
	if l.leads {
		code = l.doubled(r.conn, r.Tag)
	} else {
		code = l.doublesLeader(r.conn)
	}
	if code != raft.NoError {
		return code
	}
	if c := l.claims.byConn[raft.ConnID(r.conn.ID)]; r.Tag != nil && (c == nil || !c.ours) && l.contradicts(r.Tag.Fingerprint) {
		l.logForeign(r.conn.Remote.String())
		return raft.InconsistentClusterID
	}
	return raft.NoError
}

// tooManyObservers reports whether an observer is over the bound: a new one when the places are taken by others that still
// fetch. Two that came at once may both have been let in, as the view is a moment old; then the order of the view decides,
// so that one stays.
func (s *server) tooManyObservers(v *view, key raft.ReplicaKey) bool {
	if v.Voters.Contains(key) {
		return false
	}
	observers := 0
	for _, p := range v.Progress {
		if p.Key == key {
			break
		}
		if !v.Voters.Contains(p.Key) && p.LastFetch.Add(forgetAfter) > v.now {
			observers++
		}
	}
	return observers >= s.cfg.MaxObservers
}

// describeCluster lists the members as that listener's callers reach them.
func (s *server) describeCluster(listener string) *wire.DescribeClusterResponse {
	v := s.view.Load()
	return &wire.DescribeClusterResponse{Controller: v.leaderForClients(), Nodes: nodes(v.table, listener)}
}
