package raft

import (
	"fmt"
	"slices"
)

// This file has the leader's side of voter set changes (KIP-853). Each change adds, removes or updates
// one voter, so that any majority of the old set overlaps any majority of the new one. Only one change
// runs at a time, because after two changes the old and new majorities might not overlap.

// change is the voter set change in progress.
type change struct {
	id          RequestID
	kind        ChangeKind
	voter       Voter // the affected voter; only its key for a removal, and empty for an upgrade
	early       bool  // respond when the record is appended, not when it commits
	conditional bool  // requested by ChangeVoters
	replaces    bool  // a removal, requested by a replica with the voter's node id and another disk
	offset      int64 // offset of the change's record; Unknown until it is appended
	held        bool  // the record waits to be appended
	deadline    Instant

	catchingUp bool    // the second voter fetches the log before its record is queued
	graceEnd   Instant // from then on, it need not reach the end of the log
}

// refusal says why a request cannot be granted; the zero refusal is none.
type refusal struct {
	code    ErrorCode
	message string
}

func refuse(code ErrorCode, format string, args ...any) refusal {
	return refusal{code, fmt.Sprintf(format, args...)}
}

func (n *Node) onAddVoter(id RequestID, r AddRaftVoterRequest) {
	n.onChange(r.ClusterID, &change{id: id, kind: ChangeAdd, voter: Voter{Key: r.Voter, Endpoints: r.Endpoints}, early: !r.AckWhenCommitted})
}

func (n *Node) onRemoveVoter(in Inbound, r RemoveRaftVoterRequest) {
	c := &change{id: in.ID, kind: ChangeRemove, voter: Voter{Key: r.Voter}}
	c.replaces = n.role == Leader && n.leader.sentByReplacement(in, r.Voter.ID)
	n.onChange(r.ClusterID, c)
}

// awaitsSilence handles a request to remove a voter that comes from a replica with the same node id
// and another disk. It delays the removal until the voter has been silent for a fetch timeout. If the
// voter fetches meanwhile, it is alive, and the requester merely runs with a copy of its node id. The
// result is true if the request was delayed or rejected here.
func (n *Node) awaitsSilence(c *change) bool {
	switch {
	case !c.replaces:
		return false
	case c.voter.Key == n.cfg.Self:
		n.answerChange(c, refuseRunningVoter(c))
		return true
	case n.now >= n.silentAt(c.voter.Key):
		return false
	}
	n.beginChange(c)
	n.leader.wakeFetches(n, n.leader.voter(c.voter.Key))
	return true
}

// silentAt returns when a voter will have been silent for a fetch timeout, counted from the leader's election at the earliest.
func (n *Node) silentAt(key ReplicaKey) Instant {
	last := n.since
	if p := n.leader.voter(key); p != nil {
		last = max(last, p.lastFetch, p.heard) // p.heard also counts FetchSnapshot requests
	}
	return last.Add(n.cfg.FetchTimeout)
}

// alive is called when a voter has sent a request. If another replica waits to replace that voter (see
// awaitsSilence), the replacement is rejected.
func (n *Node) alive(p *progress) {
	if c := n.leader.change; c != nil && c.replaces && c.probing() && c.voter.Key == p.key {
		n.endChange(refuseRunningVoter(c))
	}
}

func refuseRunningVoter(c *change) refusal {
	return refuse(RequestTimedOut, "node %s is a running voter: a process on another disk cannot replace it", c.voter.Key)
}

// sentByReplacement reports whether a request comes from a non-voter with this node id. That is either
// a member that lost its disk and wants its old place, or a process started with a copied node.id.
func (l *leaderState) sentByReplacement(in Inbound, id NodeID) bool {
	if in.From != nil {
		return in.From.Key.ID == id && l.voter(in.From.Key) == nil
	}
	return slices.ContainsFunc(l.observers, func(p progress) bool { return p.key.ID == id && p.lastConn == in.Conn })
}

// onUpdateVoter lets a voter correct its endpoints and kraft.version range.
func (n *Node) onUpdateVoter(id RequestID, r UpdateRaftVoterRequest) {
	if code := n.refuseCluster(r.ClusterID); code != NoError {
		n.answer(id, UpdateRaftVoterResponse{topError(code)})
		return
	}
	c := &change{id: id, kind: ChangeUpdate, voter: r.Voter, early: true}
	if code := n.refuseLeaderRPC(r.Epoch); code != NoError {
		n.answerChange(c, refusal{code: code})
		return
	}
	n.onChange(r.ClusterID, c)
}

// onChange starts a change of one voter, or rejects it.
func (n *Node) onChange(cluster *string, c *change) {
	why := n.refuseChange(cluster, c)
	switch {
	case why.code != NoError:
	case c.kind == ChangeRemove && n.awaitsSilence(c):
		return
	case c.kind == ChangeRemove: // a removal has no endpoint to probe
		n.beginChange(c)
		n.queueChange(c)
		return
	case c.kind == ChangeUpdate && c.voter.Key.ID == n.cfg.Self.ID:
		n.onEndpointConfirmed(c)
		return
	case c.kind == ChangeUpdate && n.upToDate(c.voter):
		n.updated(c)
		n.answerChange(c, refusal{})
		return
	default:
		why = n.probe(c)
	}
	if why.code != NoError {
		n.answerChange(c, why)
	}
}

// onEndpointConfirmed updates the leader's own entry after a follower has reached it at its advertised
// address. The leader cannot confirm that itself: for other members the address may lead to a
// different process.
func (n *Node) onEndpointConfirmed(c *change) {
	found, _ := Find(c.voter.Endpoints, n.cfg.Listener)
	own, _ := Find(n.cfg.Endpoints, n.cfg.Listener)
	if !found.same(own) || n.voters.version() == 0 || n.upToDate(n.ownEntry()) {
		n.answerChange(c, refusal{})
		return
	}
	c.voter = n.ownEntry()
	n.beginChange(c)
	n.queueChange(c)
}

// updated counts a voter's UpdateRaftVoter as a sign of life for check-quorum, as Kafka does. It is
// not needed for an update that changes the voter set, since that restarts the check-quorum timer.
func (n *Node) updated(c *change) {
	if p := n.leader.voter(c.voter.Key); p != nil {
		n.leader.markSeen(n, p)
	}
}

// upToDate reports whether an update would change nothing.
func (n *Node) upToDate(v Voter) bool {
	if n.voters.version() == 0 {
		known, ok := n.leader.known.ByID(v.Key.ID)
		// A voter without a directory id has nothing worth recording, because it cannot be upgraded.
		return v.Key.DirectoryID.IsZero() || ok && sameVoter(known, v)
	}
	current, _ := n.voters.current().ByID(v.Key.ID)
	return sameVoter(current, v)
}

// refuseChange validates a change of one voter. It accepts a missing cluster id, because Kafka's tools
// send none.
func (n *Node) refuseChange(cluster *string, c *change) refusal {
	if cluster != nil && *cluster != n.cfg.ClusterID {
		return refuse(InconsistentClusterID, "cluster id %s: this is cluster %s", *cluster, n.cfg.ClusterID)
	}
	if why := n.refuseNonLeader(); why.code != NoError {
		return why
	}
	key, version := c.voter.Key, n.voters.version()
	switch {
	case key.ID < 0:
		return refuse(InvalidRequest, "node id %d: expected 0 or more", key.ID)
	case key.DirectoryID.IsZero() && (version > 0 || c.kind != ChangeUpdate):
		return refuse(InvalidRequest, "node %d has no directory id: expected that of its metadata log directory", key.ID)
	}
	if c.kind != ChangeRemove {
		if _, ok := Find(c.voter.Endpoints, n.cfg.Listener); !ok {
			return refuse(InvalidRequest, "node %d has no endpoint for listener %s, where the voters reach each other", key.ID, n.cfg.Listener)
		}
	}
	if c.kind == ChangeUpdate {
		if r := c.voter.KRaft; r.Min < 0 || r.Max < r.Min || version < r.Min || version > r.Max {
			return refuse(InvalidRequest, "node %d supports kraft.version %d to %d: the quorum's is %d", key.ID, r.Min, r.Max, version)
		}
	} else if version < 1 {
		return refuse(UnsupportedVersion, "kraft.version is 0: upgrade it to 1 (kafka-features upgrade --feature kraft.version=1) "+
			"before voters are added or removed")
	}
	if why := n.refuseNow(c.kind); why.code != NoError {
		return why
	}
	return n.refuseVoter(c)
}

// refuseVoter checks a change against the current voter set.
func (n *Node) refuseVoter(c *change) refusal {
	key, set := c.voter.Key, n.voters.current()
	switch current, known := set.ByID(key.ID); {
	case c.kind == ChangeAdd && known && current.Key == key:
		return refuse(DuplicateVoter, "node %s is a voter already", key)
	case c.kind == ChangeAdd && known:
		return refuse(DuplicateVoter, "node %d is a voter with directory id %s: remove that one before its id is used again", key.ID, current.Key.DirectoryID)
	case c.kind != ChangeAdd && !known:
		return refuse(VoterNotFound, "node %d is not a voter", key.ID)
	case c.kind != ChangeAdd && current.Key != key && !current.Key.DirectoryID.IsZero():
		return refuse(VoterNotFound, "node %d is a voter with directory id %s, not %s", key.ID, current.Key.DirectoryID, key.DirectoryID)
	case c.kind == ChangeRemove && len(set) == 1:
		return refuse(VoterNotFound, "node %d is the last voter: add another before it is removed", key.ID)
	case c.kind == ChangeAdd:
		return n.refuseNewcomer(key)
	}
	return refusal{}
}

func (n *Node) refuseNonLeader() refusal {
	switch leader := n.clientHeader(NoError).Leader; {
	case n.role == Leader:
		return refusal{}
	case leader != None:
		return refuse(NotLeaderOrFollower, "node %d does not lead: ask node %d, the leader of epoch %d", n.cfg.Self.ID, leader, n.state.Epoch)
	}
	return refuse(NotLeaderOrFollower, "node %d does not lead and knows no leader: retry when one is elected", n.cfg.Self.ID)
}

// refuseNow returns why the leader cannot start a change at this moment. A later request may succeed.
func (n *Node) refuseNow(kind ChangeKind) refusal {
	switch c := n.leader.change; {
	case c != nil && !c.yields(kind):
		return refuse(RequestTimedOut, "another change is under way: %s; try again when it is done", c)
	case n.highWatermark == Unknown:
		return refuse(RequestTimedOut, "epoch %d has not committed its first record yet: try again", n.state.Epoch)
	case n.voters.offset() >= n.highWatermark:
		return refuse(RequestTimedOut, "the voter set at offset %d is not committed yet, the high watermark is %d: it needs %d of its %d voters",
			n.voters.offset(), n.highWatermark, n.voters.current().Majority(), len(n.voters.current()))
	case n.handoff.active():
		return refuseForHandoff(n.handoff.status.Target)
	case n.stopping() && kind != ChangeUpdate: // the requester has counted on this leader
		return refuse(RequestTimedOut, "node %d is stopping: retry at the next leader", n.cfg.Self.ID)
	}
	return refusal{}
}

func refuseForHandoff(target ReplicaKey) refusal {
	return refuse(RequestTimedOut, "leadership is being handed off to node %d: retry there", target.ID)
}

// probe requests the kraft.version range from the voter's endpoint. An endpoint must respond before it
// enters the voter set, which takes effect at once: an unreachable address could make the next
// election impossible (KAFKA-20661).
func (n *Node) probe(c *change) refusal {
	e, _ := Find(c.voter.Endpoints, n.cfg.Listener)
	to := n.conn(c.voter.Key.ID)
	if !n.idle(to) {
		return refuse(RequestTimedOut, "node %d has another request in flight: try again", c.voter.Key.ID)
	}
	n.beginChange(c)
	if c.kind == ChangeUpdate {
		// Keep the probe short, because the voter sends no Fetch until it has the response.
		c.deadline = min(c.deadline, n.now.Add(n.cfg.safeFetchPause()))
	}
	n.transmit(to, e, ApiVersionsRequest{})
	return refusal{}
}

// onApiVersions completes the probe of an endpoint. r is nil if the probe failed.
func (n *Node) onApiVersions(from *conn, who *Peer, r *ApiVersionsResponse, f Failure) {
	if n.role != Leader || n.leader.change == nil {
		return
	}
	c := n.leader.change
	if !c.probing() || c.kind == ChangeRemove || c.voter.Key.ID != from.id {
		return
	}
	key, version := c.voter.Key, n.voters.version()
	e, _ := Find(c.voter.Endpoints, n.cfg.Listener)
	switch {
	case f == Misdirected:
		n.endChange(refuse(RequestTimedOut, "the listener at %s:%d is not the %s listener of node %d: "+
			"it belongs to another quorum or member, or serves clients", e.Host, e.Port, n.cfg.Listener, key.ID))
	case r == nil:
		n.endChange(refuse(RequestTimedOut, "node %d cannot be reached at %s:%d", key.ID, e.Host, e.Port))
	case who != nil && who.Key != key:
		n.endChange(refuse(RequestTimedOut, "the listener at %s:%d is node %s, not %s", e.Host, e.Port, who.Key, key))
	case who == nil && n.leader.identified(key):
		n.endChange(refuse(RequestTimedOut, "the listener at %s:%d does not identify itself as node %s", e.Host, e.Port, key))
	case r.Error != NoError:
		n.endChange(refuse(RequestTimedOut, "node %d at %s:%d answers ApiVersions with error %d", key.ID, e.Host, e.Port, r.Error))
	case r.KRaft == nil:
		n.endChange(refuse(InvalidRequest, "node %d at %s:%d does not offer kraft.version: "+
			"it can only be an observer (observer.only=true) or is too old", key.ID, e.Host, e.Port))
	case version < r.KRaft.Min || version > r.KRaft.Max:
		n.endChange(refuse(InvalidRequest, "node %d at %s:%d supports kraft.version %d to %d: the quorum's is %d", key.ID, e.Host, e.Port,
			r.KRaft.Min, r.KRaft.Max, version))
	case c.kind == ChangeUpdate && *r.KRaft != c.voter.KRaft:
		n.endChange(refuse(InvalidRequest, "node %d says kraft.version %v, the listener at %s:%d says %v", key.ID, c.voter.KRaft, e.Host, e.Port, *r.KRaft))
	case version == 0:
		// Static voters have no record in the log. Keep the entry in memory, for an upgrade of kraft.version.
		n.leader.known = n.leader.known.with(c.voter)
		n.updated(c)
		n.endChange(refusal{})
	default:
		c.voter.KRaft = *r.KRaft
		if c.kind == ChangeAdd {
			why := n.refuseNewcomer(key)
			if why.code == NoError && c.conditional {
				why = n.refuseWithoutMajority(c)
			}
			if why.code != NoError {
				n.endChange(why)
				return
			}
			if n.awaitsCatchUp(c) {
				return
			}
		}
		n.queueChange(c)
	}
}

// yields reports whether the change gives way to one of another kind. An administrator's request
// overrides a voter's own update that is still being probed, because a voter with an unreachable
// address keeps retrying.
func (c *change) yields(to ChangeKind) bool {
	return c.kind == ChangeUpdate && to != ChangeUpdate && c.probing()
}

func (c *change) probing() bool { return c.offset == Unknown && !c.held && !c.catchingUp }

func (n *Node) beginChange(c *change) {
	if n.leader.change != nil {
		n.endChange(refusal{code: RequestTimedOut})
	}
	c.offset = Unknown
	c.deadline = n.now.Add(n.cfg.RequestTimeout)
	n.leader.change = c
}

// queueChange puts the record for a change of one voter ahead of the waiting proposals. It may still have to
// wait for the running flush.
func (n *Node) queueChange(c *change) {
	set := n.voters.current().without(c.voter.Key.ID)
	if c.kind != ChangeRemove {
		set = set.with(c.voter)
	}
	c.held = true
	n.proposals.jump([]ControlRecord{Voters{set}})
}

// changeAppended records that the change is in the log, and responds if the requester does not wait
// for the commit. A voter that updates its own entry must not wait: it does not fetch meanwhile, and
// the commit may need its Fetch.
func (n *Node) changeAppended() {
	c := n.leader.change
	if c == nil || !c.held {
		return
	}
	c.held, c.offset = false, n.voters.offset()
	if c.early {
		n.answerChange(c, refusal{})
	}
}

// changeCommitted ends the change whose record is below the high watermark.
func (n *Node) changeCommitted() {
	if c := n.leader.change; c != nil && c.offset != Unknown && c.offset < n.highWatermark {
		n.endChange(refusal{})
	}
}

// endChange finishes the change and responds to its request. A record that is not appended yet is
// withdrawn, so that a cancelled change has no effect. An appended record stays, and may still commit.
func (n *Node) endChange(why refusal) {
	c := n.leader.change
	n.leader.change = nil
	if c.held {
		n.proposals.withdraw()
	}
	if c.offset != Unknown && c.early {
		return // changeAppended has already responded
	}
	n.answerChange(c, why)
}

// changeDue returns when changeTimedOut must run.
func (n *Node) changeDue() Instant {
	c := n.leader.change
	if c.replaces && c.probing() {
		return n.silentAt(c.voter.Key)
	}
	return c.deadline
}

// changeTimedOut ends the change at its deadline.
func (n *Node) changeTimedOut() {
	switch c := n.leader.change; {
	case c.replaces && c.probing(): // the voter has stayed silent
		c.deadline = max(c.deadline, n.now.Add(n.cfg.RetryBackoff))
		n.queueChange(c)
	case c.catchingUp:
		n.endChange(refuse(RequestTimedOut, "node %s did not fetch the latest records within %v: nothing was changed, so retry when it has caught up",
			c.voter.Key, n.cfg.RequestTimeout))
	case c.offset != Unknown:
		n.endChange(refuse(RequestTimedOut, "%s is in the log at offset %d but was not committed within %v: it may still commit, "+
			"so check the voters", c, c.offset, n.cfg.RequestTimeout))
	case c.held:
		n.endChange(refuse(RequestTimedOut, "the disk of node %d accepted no record within %v: nothing was changed", n.cfg.Self.ID, n.cfg.RequestTimeout))
	default:
		e, _ := Find(c.voter.Endpoints, n.cfg.Listener)
		n.endChange(refuse(RequestTimedOut, "node %d did not answer at %s:%d within %v: nothing was changed", c.voter.Key.ID, e.Host, e.Port,
			n.cfg.RequestTimeout))
	}
}

// abandonChange responds to the pending change of a replica that is no longer the leader.
func (n *Node) abandonChange(c *change) {
	switch {
	case c == nil || c.offset != Unknown && c.early:
	case c.offset != Unknown:
		n.answerChange(c, refuse(NotLeaderOrFollower, "node %d lost leadership before %s was committed: it may still commit, so check the voters",
			n.cfg.Self.ID, c))
	default:
		n.answerChange(c, refuse(NotLeaderOrFollower, "node %d lost leadership: nothing was changed", n.cfg.Self.ID))
	}
}

func (n *Node) answerChange(c *change, why refusal) {
	if c.conditional {
		n.answer(c.id, ChangeVotersResult{Error: why.code, Message: why.message})
		return
	}
	switch c.kind {
	case ChangeAdd:
		n.answer(c.id, AddRaftVoterResponse{Error: why.code, Message: why.message})
	case ChangeRemove:
		n.answer(c.id, RemoveRaftVoterResponse{Error: why.code, Message: why.message})
	case ChangeUpdate:
		n.answer(c.id, UpdateRaftVoterResponse{n.header(why.code)}) // this response has no field for a message
	case ChangeUpgrade:
		n.answer(c.id, UpgradeResult{Error: why.code, Message: why.message})
	}
}

func (c *change) String() string {
	switch c.kind {
	case ChangeAdd:
		return "the addition of voter " + c.voter.Key.String()
	case ChangeRemove:
		return "the removal of voter " + c.voter.Key.String()
	case ChangeUpdate:
		return "an update of voter " + c.voter.Key.String()
	case ChangeUpgrade:
	}
	return "the upgrade of kraft.version"
}

// onUpgrade raises kraft.version from 0 to 1, once all static voters have reported their directory ids
// to this leader. From then on the log defines the voter set, and every node ignores the configured
// one.
func (n *Node) onUpgrade(u UpgradeKRaft) {
	c := &change{id: u.ID, kind: ChangeUpgrade, voter: Voter{Key: NoReplica}}
	current := n.voters.version()
	var set VoterSet
	why := n.refuseNonLeader()
	switch {
	case why.code != NoError:
	case u.ExpectEpoch != 0 && u.ExpectEpoch != n.state.Epoch:
		why = refuse(NotLeaderOrFollower, "epoch is %d, expected %d", n.state.Epoch, u.ExpectEpoch)
	case u.Version == current:
		n.answerChange(c, refusal{})
		return
	case u.Version < current:
		why = refuse(InvalidUpdateVersion, "kraft.version is %d and cannot go back to %d", current, u.Version)
	case u.Version > min(n.cfg.KRaft.Max, 1):
		why = refuse(InvalidUpdateVersion, "kraft.version %d: node %d supports up to %d", u.Version, n.cfg.Self.ID, min(n.cfg.KRaft.Max, 1))
	default:
		why = n.refuseNow(c.kind)
		if why.code == NoError {
			set, why = n.upgradedVoters(u.Version)
		}
	}
	if why.code != NoError {
		n.answerChange(c, why)
		return
	}
	n.beginChange(c)
	c.held = true
	n.proposals.jump([]ControlRecord{KRaftVersion{1}, Voters{set}})
}

// upgradedVoters builds the voter set from the entries that the static voters have reported to this
// leader.
func (n *Node) upgradedVoters(version int16) (VoterSet, refusal) {
	var set VoterSet
	for _, v := range n.voters.current() {
		entry, known := n.leader.known.ByID(v.Key.ID)
		if v.Key.ID == n.cfg.Self.ID {
			entry, known = n.entryInPlaceOf(v), !n.cfg.Self.DirectoryID.IsZero()
		}
		switch {
		case !known:
			return nil, refuse(InvalidUpdateVersion, "node %d has not reported its directory id to this leader: it must run, have one, "+
				"and support kraft.version %d", v.Key.ID, version)
		case version < entry.KRaft.Min || version > entry.KRaft.Max:
			return nil, refuse(InvalidUpdateVersion, "node %d supports kraft.version %d to %d: expected %d", v.Key.ID, entry.KRaft.Min,
				entry.KRaft.Max, version)
		}
		set = append(set, entry)
	}
	return set, refusal{}
}
