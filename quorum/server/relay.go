package server

import (
	"errors"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/relay"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// This file connects package relay to the member. A follower or observer asks the leader for the end of the log, so that its
// readers need no connection to the leader (ADR 50).

// maxRelayLag is how far a member may be behind when it asks. Its readers would otherwise wait for it to reach the end.
const maxRelayLag = time.Second

// relayState belongs to the loop.
type relayState struct {
	relay.Queue[*request]
	leaderAt raft.Destination // the address of the last successful Fetch, which works even if the leader's name does not resolve
	// currentAt is when the member last had the end that the leader returned. After a stall of the leader, that response
	// may arrive before the one to the member's Fetch.
	currentAt raft.Instant
	cancel    func() // ends the last request; nil before the first
}

// relays reports whether this member offers to relay. It does not if clients may be unable to reach it.
func (s *server) relays() bool { return s.cfg.ReadReplicas != config.ReadLeader }

// relayEnd responds to a reader with the leader's end of the log.
func (l *Loop) relayEnd(r *request) {
	if l.over {
		r.drop()
		return
	}
	l.relay.Add(r)
	l.advanceRelay()
}

// advanceRelay ends the request to a leader that has been replaced, and sends the next one if readers wait.
func (l *Loop) advanceRelay() {
	leader := l.replica.Leader()
	hasLeader := leader != raft.None && !l.leads
	switch {
	case l.relay.IsOutdated(leader, l.epoch), l.relay.NeedsRequest() && !hasLeader:
		l.refuseRelay(raft.NotLeaderOrFollower)
	case !l.relay.NeedsRequest():
	case l.isTooFarBehindToRelay():
		l.refuseRelay(raft.OffsetNotAvailable)
	default:
		s, sent, to := l.server, l.relay.Start(leader, l.epoch), l.relay.leaderAt
		to.ID = leader // the address may be that of a bootstrap server
		l.relay.cancel = s.host.AskForEnd(to, sent.Epoch, func(end *wire.ListOffsetsResponse, err error) {
			_ = s.host.Post(func(l *Loop) { l.relayed(sent, end, err) }) // if the loop has ended, it has dropped the readers
		})
	}
}

func (l *Loop) isTooFarBehindToRelay() bool {
	hasFetchedInEpoch := l.leaderContact >= 0 && l.currentAt >= 0
	limit := max(maxRelayLag, 2*l.cfg.FetchMaxWait) // an idle member hears from the leader only once per wait
	return !hasFetchedInEpoch || l.now() > max(l.currentAt, l.relay.currentAt).Add(limit)
}

// relayed handles the leader's response, or the failure of the request.
func (l *Loop) relayed(sent relay.Request, end *wire.ListOffsetsResponse, err error) {
	switch {
	case !l.relay.IsInFlight(sent):
	case errors.Is(err, wire.ErrNoRelay):
		l.refuseRelay(raft.OffsetNotAvailable)
	case err != nil:
		l.Log.Debug("Could not get the end of the log from the leader", "leader", sent.Leader, "err", err)
		l.refuseRelay(raft.NotLeaderOrFollower)
	case end.Error != raft.NoError:
		l.refuseRelay(raft.NotLeaderOrFollower)
	default:
		if l.replica.HighWatermark() >= end.Offset {
			l.relay.currentAt = l.now()
		}
		for _, r := range l.relay.Finish(sent) {
			r.reply(end)
		}
		l.advanceRelay()
	}
}

// refuseRelay sends all waiting readers to the leader.
func (l *Loop) refuseRelay(code raft.ErrorCode) {
	if l.relay.cancel != nil {
		l.relay.cancel()
	}
	if l.viewIsStale() {
		l.Publish() // the readers will ask who leads
	}
	for _, r := range l.relay.Clear() {
		r.reply(&wire.ListOffsetsResponse{Error: code})
	}
}
