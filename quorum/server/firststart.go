package server

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/fencing"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

const firstStartEvery = 200 * time.Millisecond // how often firstStart queries the other voters

// firstStart blocks the startup of a static voter with an empty directory until the other voters
// confirm that it is new, and has not lost its disk (see fencing.IsNewVoter). While it waits, it
// responds to the same question from other new voters. Other members need no such check, because a new
// disk has a new directory ID and so no vote.
func (p *process) firstStart(ctx context.Context, listener net.Listener) error {
	_, votes := p.cfg.StaticVoters.ByID(p.cfg.NodeID)
	empty := func() bool {
		_, err := storage.ReadMeta(p.FS, p.cfg.LogDir)
		return storage.IsToken(err, storage.NotFormatted)
	}
	if !votes || p.cfg.ClusterID == "" || !empty() {
		return nil // if the directory has another problem, server.open reports it
	}
	codec := &wire.Codec{
		Serves: wire.Peers, Listener: p.cfg.ControllerListener, ClusterID: p.cfg.ClusterID, Topic: p.cfg.TopicName, TopicID: p.cfg.TopicID,
		ClientID: fmt.Sprintf("quorum-%d", p.cfg.NodeID), KRaft: &kraftVersions,
		Self: &wire.Introduction{ClusterID: p.cfg.ClusterID, Key: raft.ReplicaKey{ID: p.cfg.NodeID}, Port: p.port},
	}
	defer answerAsNew(codec, listener, p.access.SecureListener(p.cfg.ControllerListener))()
	sleep, told := sleeper(ctx, p.Kill), ""
	for epoch := raft.Epoch(0); ctx.Err() == nil; sleep(firstStartEvery) {
		select {
		case <-p.Kill:
			return ErrKilled
		default:
		}
		reports := p.askVoters(ctx, codec, epoch)
		if !empty() {
			return nil // the volume was mounted or formatted meanwhile
		}
		isNew, why, err := fencing.IsNewVoter(reports, p.cfg.StaticVoters, p.cfg.NodeID)
		if isNew {
			return nil
		}
		if err != nil {
			return &Fatal{Token: NotFormatted, Message: fmt.Sprintf("%s is empty, but %v", p.cfg.LogDir, err), Err: err}
		}
		if why != told {
			p.Log.Warn("Empty directory of a static voter: check that its volume is mounted. If the member is new, it waits for the others",
				"dir", p.cfg.LogDir, "reason", why)
			p.opening.Store(new(fmt.Sprintf("%s is empty: check that its volume is mounted. If the member is new, it waits for the others: %s",
				p.cfg.LogDir, why)))
			told = why
		}
		for _, report := range reports {
			epoch = max(epoch, report.Epoch)
		}
	}
	return ctx.Err()
}

// askVoters asks all other voters concurrently, and returns the reports of those that respond.
func (p *process) askVoters(ctx context.Context, codec *wire.Codec, epoch raft.Epoch) (reports []fencing.VoterReport) {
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
			report, err := p.askVoter(ctx, codec, raft.Peer{Key: v.Key, Address: address}, epoch)
			if err != nil {
				p.Log.Debug("Could not ask a voter whether the quorum has started", "voter", v.Key.ID, "err", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			reports = append(reports, report)
		})
	}
	asked.Wait()
	return reports
}

// askVoter learns a voter's state by sending it a Fetch without a replica ID, which the voter does not
// track. If the argument epoch is not the current one, the response contains only the current epoch,
// and the caller must ask again.
func (p *process) askVoter(ctx context.Context, codec *wire.Codec, voter raft.Peer, epoch raft.Epoch) (fencing.VoterReport, error) {
	report := fencing.VoterReport{Voter: voter.Key.ID}
	fetch := raft.FetchRequest{ClusterID: &p.cfg.ClusterID, Replica: raft.NoReplica, Epoch: epoch, HighWatermark: raft.Unknown, MaxBytes: 1}
	h := wire.Header{Key: wire.Fetch, Correlation: 1}
	frame, err := transport.RoundTrip(ctx, p.dialMember(voter.Key.ID), codec, voter, func(speaks wire.Versions) (request []byte, err error) {
		if _, members := speaks.Of(wire.Vote); !members {
			return nil, transport.ErrMisdirected
		}
		report.KRaftVersion = speaks.Level
		h.Version, _ = speaks.VersionFor(fetch)
		return codec.EncodeRequest(h.Version, h.Correlation, fetch, &wire.FetchTag{})
	})
	if err != nil {
		return report, err
	}
	reply, err := codec.DecodeResponse(h, frame)
	if err != nil {
		return report, err
	}
	response := reply.Response.(raft.FetchResponse)
	if response.TopError != raft.NoError {
		return report, fmt.Errorf("the response is %s", wire.ErrorName(response.TopError))
	}
	report.Epoch = response.Epoch
	if response.Error == raft.NoError && response.HighWatermark >= 0 {
		report.Table = reply.Table
	}
	return report, nil
}

// answerAsNew responds to other voters' fetches on listener, saying that this voter knows no epoch or
// leader yet. It does so until stop is called, which leaves the listener open.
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
			in.Reply(codec.Encode(r, raft.FetchResponse{
				Header:        raft.Header{Error: raft.NotLeaderOrFollower, Leader: raft.None},
				HighWatermark: raft.Unknown,
			}, wire.Extra{}))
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

// lentListener wraps a listener whose Close only interrupts Accept, so that it can be served again later.
type lentListener struct {
	net.Listener
	setDeadline func(time.Time) error
}

func (l lentListener) Close() error { return l.setDeadline(time.Unix(1, 0)) }
