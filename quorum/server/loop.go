package server

import (
	"errors"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// Loop is what one goroutine at a time owns: the replica, and all that is decided with it. Nobody else has a Loop. It is handed to
// what is posted (Host.Post), so a method or function runs on the loop if, and only if, it has one.
//
// What a Loop has done beside it (Host.Beside) must not use it again: such functions belong to server, and post what came
// of their work.
//
// # Contract of the driver
//
// It calls Start, and then, in turns, Publish, Ended, and whatever happens next: a function that was posted, Flushed, or,
// when the instant of Due has come, Tick. To stop the member it calls Stop, and goes on until Ended reports true. Then come
// End and, once no flush and no job is outstanding, Close or Abandon.
type Loop struct {
	*server
	replica *replica.Replica
	members *members
	claims  claims
	lookout lookout
	trace   trace

	waiting map[raft.RequestID]waiter // who is answered by the replica
	jobs    map[*replica.Job]struct{} // that run

	fatal    *Fatal
	stopping bool
	stopped  bool // the replica has nothing left to do
	over     bool // the loop has ended: nothing happens to the replica any more

	leads          bool
	ledSince       raft.Instant // the last time that it began to
	epoch          raft.Epoch
	leaderContact  raft.Instant
	leaderFrom     raft.Peer    // who led when it last said so, and where it came from
	leaderOf       raft.Epoch   // … and which epoch that was
	refusedSince   raft.Instant // since when others say that they know another process of this directory …
	refusedLast    raft.Instant // … and when one last did; 0: none does
	lastLeaderSeen raft.Instant // when it last heard from a leader, of whatever epoch, or led itself
	caughtUp       bool
	nextPrune      raft.Instant
	late           raft.Instant // the last deadline that was met late

	mark      wire.Fingerprint // shown to the leader
	nextMark  raft.Instant     // when to look for a newer one
	strangers logLimiter       // whether to log that one was refused

	groupRecords    map[raft.NodeID]wire.GroupRecords // leader: what the others have said since it leads
	nextGroupRepair raft.Instant                      // leader: when to look at that again
}

func newLoop(s *server, r *replica.Replica) *Loop {
	return &Loop{
		server:         s,
		replica:        r,
		members:        newMembers(wire.Member{Key: r.Status().Self, Listeners: s.advertised, Rack: s.cfg.Rack}),
		claims:         newClaims(s.cfg.FetchTimeout),
		waiting:        map[raft.RequestID]waiter{},
		jobs:           map[*replica.Job]struct{}{},
		leaderContact:  -1,
		lastLeaderSeen: s.now(),
	}
}

// beatEvery is how often the loop comes round even if nothing happens, which /livez watches.
const beatEvery = time.Second

// Start does the work that a fresh replica has.
func (l *Loop) Start() { l.apply(l.replica.Start(l.now())) }

// Due is when the loop has to come round next.
func (l *Loop) Due() raft.Instant {
	return min(l.replica.Deadline(), l.now().Add(beatEvery))
}

// Tick lets the time pass.
func (l *Loop) Tick() {
	l.step(replica.Tick{})
	l.repairGroupRecords()
}

// Stop begins a graceful stop: a leader hands over, everybody else has nothing to wait for.
func (l *Loop) Stop() {
	l.stopping = true
	l.Log.Info("Stopping", "role", l.replica.Status().Role.String(), "epoch", l.epoch)
	l.step(replica.Core{Event: raft.Shutdown{Timeout: l.cfg.ShutdownTimeout}})
}

// Ended reports whether the member has come to its end: after Stop, or by a *Fatal.
func (l *Loop) Ended() (bool, error) {
	if l.fatal != nil {
		return true, l.fatal
	}
	return l.stopped, nil
}

// End lets everybody go who still waits. What is posted after it finds a member that has ended.
func (l *Loop) End() {
	l.over = true
	for _, w := range l.waiting {
		w.drop()
	}
	clear(l.waiting)
	l.lookout.drop()
	for job := range l.jobs {
		job.Cancel()
	}
}

// Close lets go of the directory after a graceful stop.
func (l *Loop) Close() error {
	if err := l.replica.Close(); err != nil {
		return fatalOf(l.cfg.LogDir, err)
	}
	return nil
}

// Abandon lets go of the directory as a crash would.
func (l *Loop) Abandon() { l.replica.Abandon() }

// step lets one event happen to the replica and does what comes of it.
func (l *Loop) step(event replica.Event) {
	if l.fatal == nil && !l.over {
		l.apply(l.replica.Step(l.now(), event))
	}
}

// ask is step for an event that is answered: it carries that id.
func (l *Loop) ask(id raft.RequestID, w waiter, event replica.Event) {
	if l.over {
		w.drop()
		return
	}
	l.waiting[id] = w
	l.step(event)
}

// apply does the work of an Output.
func (l *Loop) apply(out replica.Output) {
	if out.Fatal != nil {
		l.fatal = &Fatal{Token: out.Fatal.Reason, Message: out.Fatal.Message}
		return
	}
	l.syncLeadership()
	if l.leads {
		l.traceLog()
	}
	for _, err := range out.Dropped {
		l.metrics.droppedBatches.Add(1)
		l.Log.Warn("Dropped fetched records", "err", err)
	}
	if out.Flush != nil {
		l.host.Flush(out.Flush)
	}
	if out.WriteCommitted {
		l.requestCommittedWrite()
	}
	for _, job := range out.Jobs {
		l.jobs[job] = struct{}{}
		s := l.server
		s.host.Go(func() { s.runJob(job) })
	}
	if len(out.Answers) > 0 && l.viewIsStale() {
		l.Publish() // an answer may leave at once, and its client may ask for the status next
	}
	for _, a := range out.Answers {
		w := l.waiting[a.ID]
		delete(l.waiting, a.ID)
		w.reply(a.Result)
	}
	for _, send := range out.Sends {
		if l.lookout.holdsSend(send) {
			continue
		}
		var tag *wire.FetchTag
		if _, ok := send.Request.(raft.FetchRequest); ok {
			tag = &wire.FetchTag{
				TableVersion: l.members.version,
				Listeners:    l.advertised,
				Rack:         l.cfg.Rack,
				BelowReserve: l.replica.BelowReserve(),
				GroupRecords: l.groupRecordsState(),
				Fingerprint:  l.newestMark(),
				Uptime:       time.Duration(l.now()),
			}
		}
		l.host.Send(send, tag)
	}
	l.stopped = l.stopped || out.Stopped
}

// syncLeadership keeps the member table and the log of what happened in step with the core.
func (l *Loop) syncLeadership() {
	leads, epoch := l.replica.Leads()
	if leads {
		l.lastLeaderSeen = l.now()
		if !l.leads || l.epoch != epoch {
			l.members.lead(l.now(), epoch)
			l.trace = trace{} // offsets may have other records by now
			l.ledSince, l.nextPrune = l.now(), l.now().Add(forgetAfter)
			l.groupRecords, l.nextGroupRepair = map[raft.NodeID]wire.GroupRecords{}, 0
		}
		l.members.setSelf(l.now(), epoch, l.replica.BelowReserve())
		if l.now() >= l.nextPrune {
			l.members.prune(l.now(), epoch, l.replica.Status().Voters)
			l.nextPrune = l.now().Add(beatEvery)
		}
	}
	if epoch != l.epoch {
		l.leaderContact, l.caughtUp = -1, l.caughtUp && !leads
	}
	l.leads, l.epoch = leads, epoch
}

// Flushed takes in the outcome of a flush.
func (l *Loop) Flushed(f *replica.Flush, err error, took time.Duration) {
	l.metrics.fsync.observe(took)
	l.step(replica.Flushed{Flush: f, Err: err})
}

// Lost takes in the end of a connection to a peer.
func (l *Loop) Lost(lost raft.ConnectionLost) { l.step(replica.Core{Event: lost}) }

// Replied takes in a peer's answer, or what became of a request without one.
func (l *Loop) Replied(r transport.Reply) {
	defer r.Recycle() // the replica keeps no bytes of it
	l.noteOutcome(r)
	if piece, ok := r.Outcome.Response.(raft.FetchSnapshotResponse); ok {
		l.step(replica.FetchedSnapshot{Correlation: r.Outcome.Correlation, From: r.Outcome.From, Response: piece, Data: r.Records})
		if piece.TopError == raft.NoError && piece.Error == raft.NoError && piece.Epoch == l.epoch {
			l.leaderContact, l.lastLeaderSeen = l.now(), l.now()
		}
		return
	}
	switch said := r.Outcome.Response.(type) {
	case raft.VoteResponse:
		l.heed(said.Header)
	case raft.EndQuorumEpochResponse:
		l.heed(said.Header)
	case raft.FetchResponse:
		l.heed(said.Header)
	default: // no other request is refused for a second process
	}
	fetch, ok := r.Outcome.Response.(raft.FetchResponse)
	if !ok {
		l.step(replica.Core{Event: r.Outcome})
		return
	}
	if r.Table != nil && !l.leads && r.Table.Version > l.members.version {
		l.members.learn(r.Table)
		l.step(replica.Core{Event: located(r.Table)})
	}
	l.step(replica.Fetched{Correlation: r.Outcome.Correlation, From: r.Outcome.From, Response: fetch, Records: r.Records})
	if fetch.TopError == raft.NoError && fetch.Error == raft.NoError && fetch.Diverging == nil && fetch.Epoch == l.epoch {
		l.leaderContact, l.lastLeaderSeen, l.refusedLast = l.now(), l.now(), 0
		if fetch.HighWatermark >= 0 && l.dir.Log.End() >= fetch.HighWatermark {
			l.caughtUp = true
		}
		l.joinElections() // the leader takes this process for the member
	}
}

// requestCommittedWrite has the committed file renewed beside the loop, by one goroutine at a time.
func (s *server) requestCommittedWrite() {
	if s.renewals.Add(1) == 1 {
		s.host.Go(s.writeCommitted)
	}
}

// writeCommitted renews the committed file. A fault of the disk ends the process at once: the log serves nobody after it,
// and in a quiet hour nothing else would notice.
func (s *server) writeCommitted() {
	for asked := int32(0); !s.renewals.CompareAndSwap(asked, 0); {
		asked = s.renewals.Load()
		err := s.dir.WriteCommitted()
		if err == nil {
			continue
		}
		s.Log.Warn("Could not write the committed file", "err", err)
		if _, ok := errors.AsType[*storage.Fault](err); ok {
			_ = s.host.Post(func(l *Loop) { l.fail(fatalOf(s.cfg.LogDir, err)) }) // who has ended needs no end
			return
		}
	}
}

// fail ends the process, unless something else has before.
func (l *Loop) fail(f *Fatal) {
	if l.fatal == nil {
		l.fatal = f
	}
}
