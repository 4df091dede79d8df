package server

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

const firstStartEvery = 200 * time.Millisecond // how often the other voters are asked

// firstStart holds a static voter back that finds its directory empty, until it is sure that it is new. Its volume may not be
// mounted, and then it would vote without the records that it has acknowledged. For other members that is no danger: by its
// directory id another disk is another member, without a vote. A static voter is known by its node id alone.
//
// Only the others can tell. So they are asked, and who waits as this one does is answered meanwhile.
func (p *process) firstStart(ctx context.Context, listener net.Listener) error {
	_, votes := p.cfg.StaticVoters.ByID(p.cfg.NodeID)
	empty := func() bool {
		_, err := storage.ReadMeta(p.FS, p.cfg.LogDir)
		return storage.IsToken(err, storage.NotFormatted)
	}
	if !votes || p.cfg.ClusterID == "" || !empty() {
		return nil // if anything is wrong, open says it
	}
	codec := &wire.Codec{
		Serves: wire.Peers, Listener: p.cfg.ControllerListener, ClusterID: p.cfg.ClusterID, Topic: p.cfg.TopicName, TopicID: p.cfg.TopicID,
		ClientID: fmt.Sprintf("quorum-%d", p.cfg.NodeID), KRaft: &kraftVersions,
		Self: &wire.Introduction{ClusterID: p.cfg.ClusterID, Key: raft.ReplicaKey{ID: p.cfg.NodeID}, Port: p.port},
	}
	defer answerAsNew(codec, listener, p.secure(p.cfg.ControllerListener))()
	sleep, told := sleeper(ctx, p.Kill), ""
	for epoch := raft.Epoch(0); ctx.Err() == nil; sleep(firstStartEvery) {
		select {
		case <-p.Kill:
			return ErrKilled
		default:
		}
		words := p.askVoters(ctx, codec, epoch)
		if !empty() {
			return nil // somebody has mounted the volume, or run quorum format
		}
		isNew, why, err := judge(words, p.cfg.StaticVoters, p.cfg.NodeID)
		if isNew {
			return nil
		}
		if err != nil {
			return &Fatal{Token: NotFormatted, Message: fmt.Sprintf("%s is empty, but %v", p.cfg.LogDir, err), Err: err}
		}
		if why != told {
			p.Log.Warn("Empty directory of a static voter: look whether its volume is mounted. If the member is new, it waits for the others",
				"dir", p.cfg.LogDir, "reason", why)
			p.opening.Store(new(fmt.Sprintf("%s is empty: look whether its volume is mounted. If the member is new, it waits for the others: %s", p.cfg.LogDir, why)))
			told = why
		}
		for _, w := range words {
			epoch = max(epoch, w.epoch)
		}
	}
	return ctx.Err()
}

// word is what another voter says of the quorum.
type word struct {
	voter raft.NodeID
	level int16             // its kraft.version: from 1 on voters have directory ids
	epoch raft.Epoch        // 0: it is new, too
	table *wire.MemberTable // of a leader that has committed something in its epoch; else nil
}

// judge decides whether a static voter is new. It is if all others are. It also is if they have begun a moment earlier: a leader
// has been able to commit without it, and does not remember it. Why says what is waited for, and an error that the member is not new.
//
// Either way all must answer, however long that takes. A majority that says it is new may be without its volumes after a power
// cut, and who is silent may be the only one that has the records, or that knows of a later leader.
func judge(words []word, voters raft.VoterSet, self raft.NodeID) (isNew bool, why string, err error) {
	newest := word{voter: raft.None}
	silent := slices.DeleteFunc(slices.Clone(voters), func(v raft.Voter) bool { return v.Key.ID == self })
	for _, w := range words {
		silent = slices.DeleteFunc(silent, func(v raft.Voter) bool { return v.Key.ID == w.voter })
		if w.epoch > newest.epoch {
			newest = w
		}
	}
	switch {
	case newest.level > 0 && !slices.ContainsFunc(words, func(w word) bool { return w.epoch > 0 && w.level == 0 }):
		return true, "", nil // one word against another does not do: an address may lead to another quorum with this cluster id
	case newest.table != nil && newest.level == 0:
		for _, m := range newest.table.Members {
			if m.Key.ID == self && !m.Key.DirectoryID.IsZero() {
				return false, "", fmt.Errorf("node %d has run on another, with the id %s: look whether the volume is mounted, and whether log.dirs is right. "+
					"If the data is lost, run `quorum format`", self, m.Key.DirectoryID)
			}
		}
	case newest.epoch > 0:
		return false, fmt.Sprintf("the quorum is at epoch %d, and no leader says that this member is new. If it is, or if its data is lost for good, run `quorum format`", newest.epoch), nil
	}
	if len(silent) == 0 {
		return true, "", nil
	}
	why = "no answer from node"
	for _, v := range silent {
		why += fmt.Sprintf(" %d", v.Key.ID)
	}
	return false, why + ". To start a new member without an answer from all voters, run `quorum format`", nil
}

// askVoters asks all other voters at once. Who does not answer says nothing.
func (p *process) askVoters(ctx context.Context, codec *wire.Codec, epoch raft.Epoch) (words []word) {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.RequestTimeout)
	defer cancel()
	var mu sync.Mutex
	var asked sync.WaitGroup
	for _, v := range p.cfg.StaticVoters {
		address, ok := raft.Find(v.Endpoints, p.cfg.ControllerListener)
		if v.Key.ID == p.cfg.NodeID || !ok {
			continue
		}
		asked.Go(func() {
			w, err := p.askVoter(ctx, codec, raft.Peer{Key: v.Key, Address: address}, epoch)
			if err != nil {
				p.Log.Debug("Could not ask a voter whether the quorum has begun", "voter", v.Key.ID, "err", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			words = append(words, w)
		})
	}
	asked.Wait()
	return words
}

// askVoter fetches as a reader without an id does, of whom nobody takes note. The epoch must be the leader's, or it only says
// which one that is.
func (p *process) askVoter(ctx context.Context, codec *wire.Codec, voter raft.Peer, epoch raft.Epoch) (word, error) {
	w := word{voter: voter.Key.ID}
	fetch := raft.FetchRequest{ClusterID: &p.cfg.ClusterID, Replica: raft.NoReplica, Epoch: epoch, HighWatermark: raft.Unknown, MaxBytes: 1}
	h := wire.Header{Key: wire.Fetch, Correlation: 1}
	frame, err := transport.RoundTrip(ctx, p.dialMember(voter.Key.ID), codec, voter, func(speaks wire.Versions) (request []byte, err error) {
		if _, members := speaks.Of(wire.Vote); !members {
			return nil, transport.ErrMisdirected
		}
		w.level = speaks.Level
		h.Version, _ = speaks.VersionFor(fetch)
		return codec.EncodeRequest(h.Version, h.Correlation, fetch, &wire.FetchTag{})
	})
	if err != nil {
		return w, err
	}
	reply, err := codec.DecodeResponse(h, frame)
	if err != nil {
		return w, err
	}
	said := reply.Response.(raft.FetchResponse)
	if said.TopError != raft.NoError {
		return w, fmt.Errorf("it answers %s", wire.ErrorName(said.TopError))
	}
	if w.epoch = said.Epoch; said.Error == raft.NoError && said.HighWatermark >= 0 {
		w.table = reply.Table
	}
	return w, nil
}

// answerAsNew tells other voters that this one knows of no epoch, until stop is called. The listener stays open.
func answerAsNew(codec *wire.Codec, listener net.Listener, secure transport.Secure) (stop func()) {
	limits := transport.DefaultLimits()
	limits.FrameBytes = transport.Uncounted
	s := &transport.Server{Limits: limits, Secure: secure, Handle: func(in *transport.Inbound) error {
		r, err := codec.Decode(in.Frame)
		if err != nil {
			return err
		}
		switch r.Body.(type) {
		case nil:
			in.Reply(r.Answer)
		case raft.FetchRequest:
			in.Reply(codec.Encode(r, raft.FetchResponse{Header: raft.Header{Error: raft.NotLeaderOrFollower, Leader: raft.None}, HighWatermark: raft.Unknown}, wire.Extra{}))
		default:
			return fmt.Errorf("%v cannot be served before the first start", r.Header)
		}
		return nil
	}}
	lent, ok := listener.(interface{ SetDeadline(t time.Time) error })
	if !ok {
		return func() {}
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(lentListener{listener, lent.SetDeadline}) })
	return func() {
		s.Close()
		serving.Wait()
		_ = lent.SetDeadline(time.Time{})
	}
}

// lentListener stops accepting when it is closed, and can be used again.
type lentListener struct {
	net.Listener
	setDeadline func(time.Time) error
}

func (l lentListener) Close() error { return l.setDeadline(time.Unix(1, 0)) }
