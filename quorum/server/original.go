package server

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// A voter that starts cannot tell from its disk whether that is a copy, and the original runs elsewhere. If both took part in
// elections, two majorities could have no process in common. So the voter looks for the original first: it asks at the address of
// every voter, its own too, and at the bootstrap servers. Meanwhile it fetches, but its part in elections waits (ADR 18).

const (
	// lookingPrefix begins the client id of that question. The name of the process follows.
	lookingPrefix = "quorum-starting-"
	lookEvery     = 200 * time.Millisecond
)

// finding is what an answer says of the original. Of several the largest counts.
type finding int

const (
	noAnswer finding = iota
	notHeard         // a member hears no other process of this directory
	notSure          // a member has yet to ask its leader
	heardOf          // a member hears one
	metHere          // that process has answered itself
)

// lookout is what the loop keeps of the search.
type lookout struct {
	holding  bool // elections wait
	copied   bool // the original has answered: nothing is sent any more
	sends    map[raft.NodeID]raft.Send
	requests []*request
	contact  chan struct{} // capacity 1: another member has been heard
	accepted chan struct{} // closed once elections wait no more

	// For the questions of others.
	asked     raft.Epoch      // the last epoch in which a request to the leader has had an outcome
	answering raft.ReplicaKey // the leader, if it has served the last Fetch
}

// beginLookout starts the search, before the loop has sent anything.
func (p *process) beginLookout(l *Loop) {
	st := l.replica.Status()
	if !st.IsVoter || len(st.Voters) == 1 {
		return
	}
	var places []raft.Peer
	add := func(id raft.NodeID, host string, port uint16) {
		at := raft.Endpoint{Host: host, Port: port}
		if !slices.ContainsFunc(places, func(p raft.Peer) bool { return p.Address == at }) {
			places = append(places, raft.Peer{Key: raft.ReplicaKey{ID: id}, Address: at})
		}
	}
	for _, v := range st.Voters {
		if e, ok := raft.Find(v.Endpoints, p.cfg.ControllerListener); ok {
			add(v.Key.ID, e.Host, e.Port)
		}
	}
	for _, d := range p.cfg.Bootstrap {
		add(d.ID, d.Host, d.Port)
	}
	contact, accepted := make(chan struct{}, 1), make(chan struct{})
	l.lookout = lookout{holding: true, sends: map[raft.NodeID]raft.Send{}, contact: contact, accepted: accepted}
	p.workers.Go(func() { p.lookForOriginal(places, contact, accepted) })
}

// lookForOriginal asks in rounds. Silence counts only once another member has been heard: the network may not be up before.
func (p *process) lookForOriginal(places []raft.Peer, contact, accepted <-chan struct{}) {
	least := noAnswer
	for {
		found := max(least, p.askEverywhere(places))
		if err := p.Post(func(l *Loop) { l.looked(found) }); err != nil || found == notHeard {
			return
		}
		select {
		case <-contact:
			least, contact = notHeard, nil
		case <-time.After(lookEvery):
		case <-accepted:
			return
		case <-p.done:
			return
		}
	}
}

// askEverywhere is one round.
func (p *process) askEverywhere(places []raft.Peer) finding {
	ctx, cancel := context.WithTimeout(p.ended, p.cfg.FetchTimeout/2)
	defer cancel()
	found := make([]finding, len(places))
	var asked sync.WaitGroup
	for i, at := range places {
		asked.Go(func() {
			if found[i] = p.askForOriginal(ctx, at); found[i] == metHere {
				_ = p.Post(func(l *Loop) { l.lookout.copied = true }) // the round may take a while yet
			}
		})
	}
	asked.Wait()
	return slices.Max(append(found, noAnswer))
}

// askForOriginal asks at one address. The question is a pre-vote of epoch 0, which changes nothing at a member that takes it for
// just that.
func (p *process) askForOriginal(ctx context.Context, at raft.Peer) finding {
	codec := *p.codecs.controller
	codec.ClientID = p.lookingID
	question := raft.VoteRequest{ClusterID: &codec.ClusterID, Voter: raft.NoReplica, Replica: codec.Self.Key, PreVote: true}
	h, same := wire.Header{Key: wire.Vote, Correlation: 1}, false
	frame, err := transport.RoundTrip(ctx, p.dialMember(at.Key.ID), &codec, at, func(speaks wire.Versions) ([]byte, error) {
		version, ok := speaks.VersionFor(question)
		if !ok || speaks.Peer == nil {
			return nil, errors.ErrUnsupported
		}
		h.Version, same = version, speaks.Peer.Key == codec.Self.Key
		return codec.EncodeRequest(h.Version, h.Correlation, question, nil)
	})
	if errors.Is(err, errors.ErrUnsupported) {
		return notHeard // Kafka, or the first release
	}
	if err != nil {
		return noAnswer
	}
	reply, err := codec.DecodeResponse(h, frame)
	if err != nil {
		return noAnswer
	}
	switch code := reply.Response.(raft.VoteResponse).TopError; {
	case code == raft.DuplicateVoter && same:
		return metHere
	case code == raft.DuplicateVoter:
		return heardOf
	case code == raft.BrokerNotAvailable:
		return notSure
	case same:
		return noAnswer // this very process
	}
	return notHeard
}

// looked takes in the outcome of a round.
func (l *Loop) looked(found finding) {
	switch found {
	case metHere:
		l.endAsCopy()
	case heardOf: // or a process that has just ended: that passes
		l.lookout.drop()
		l.heed(raft.Header{TopError: raft.DuplicateVoter})
	case notHeard:
		l.joinElections()
	case noAnswer, notSure:
	}
}

// joinElections lets go what has waited.
func (l *Loop) joinElections() {
	o := &l.lookout
	if !o.holding || o.copied || l.over {
		return
	}
	sends, requests := o.sends, o.requests
	o.holding, o.sends, o.requests = false, nil, nil
	close(o.accepted)
	for _, s := range sends {
		l.host.Send(s, nil)
	}
	for _, r := range requests {
		l.serveCore(r, r.Body.(raft.Request))
	}
}

// holdsSend keeps a request of an election back. Only the newest request to a member is of use.
func (o *lookout) holdsSend(s raft.Send) bool {
	if !o.holding {
		return o.copied
	}
	switch s.Request.(type) {
	case raft.VoteRequest, raft.EndQuorumEpochRequest:
		o.sends[s.To.ID] = s
		return true
	default:
		delete(o.sends, s.To.ID)
		return o.copied
	}
}

// drop lets those go who wait for a vote.
func (o *lookout) drop() {
	for _, r := range o.requests {
		r.drop()
	}
	o.requests = nil
}

// hears notes that the network works.
func (o *lookout) hears() {
	select {
	case o.contact <- struct{}{}:
	default:
	}
}

// takesVote reports whether a request for a vote is kept from the core: it is the question of a voter that starts, or must wait.
func (l *Loop) takesVote(r *request) bool {
	switch o := &l.lookout; {
	case l.over:
		return false
	case strings.HasPrefix(r.ClientID, lookingPrefix):
		r.reply(refusalOf(raft.VoteRequest{}, l.knowsOriginal(r)))
	case o.holding || o.copied:
		o.requests = append(o.requests, r)
		o.hears()
	default:
		return false
	}
	return true
}

// knowsOriginal answers that question.
func (l *Loop) knowsOriginal(r *request) raft.ErrorCode {
	switch from := r.conn.From.Load(); {
	case from == nil || r.ClientID == l.lookingID:
		return raft.NoError
	case from.Key == l.members.self.Key,
		from.Key == l.lookout.answering && l.leaderContact >= 0 && l.now() <= l.leaderContact.Add(l.cfg.FetchTimeout/2):
		return raft.DuplicateVoter
	case l.leads:
		return l.doubled(r.conn, nil)
	case l.lookout.asked < l.epoch && l.replica.Status().Role == raft.Follower:
		return raft.BrokerNotAvailable
	}
	return raft.NoError
}

// noteOutcome learns from the outcome of any request, before the core does.
func (l *Loop) noteOutcome(r transport.Reply) {
	o, from := &l.lookout, r.Outcome.From
	if o.holding && r.Outcome.Response != nil && (from == nil || from.Key != l.members.self.Key) {
		o.hears()
	}
	if o.asked < l.epoch && r.To.ID == l.replica.Status().Leader {
		o.asked = l.epoch
	}
	switch fetch, ok := r.Outcome.Response.(raft.FetchResponse); {
	case ok && from != nil && fetch.TopError == raft.NoError && fetch.Error == raft.NoError:
		o.answering = from.Key
	case r.To.ID == o.answering.ID && (ok || r.Outcome.Response == nil):
		o.answering = raft.NoReplica
	}
}
