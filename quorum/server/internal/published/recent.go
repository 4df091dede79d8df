package published

import (
	"fmt"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// maxRecent bounds the events that a member remembers.
const maxRecent = 16

// RecentEvents returns the events of the previous view plus those that have happened since.
func RecentEvents(before, v *View, at time.Time) []status.Event {
	if before == nil {
		return nil
	}
	events := before.Recent
	add := func(e status.Event) {
		// Members may be in different time zones, and the status page sorts their events by the formatted time.
		e.At = at.UTC()
		events = append(slices.Clone(events), e) // clone, because other goroutines may still read the previous view
		events = events[max(len(events)-maxRecent, 0):]
	}
	epoch := int32(v.Election.Epoch)
	if sawElection(before, v) {
		add(status.Event{Kind: status.LeaderElected, Epoch: epoch, NodeID: int32(v.Leader), Message: fmt.Sprintf("node %d leads epoch %d", v.Leader, epoch)})
	}
	if h := v.Handoff; h.Phase != before.Handoff.Phase || h.WriteGap != before.Handoff.WriteGap {
		if e, ended := handoffEvent(h); ended {
			// If the end of this handoff was already reported without its write gap, replace that event.
			events = slices.DeleteFunc(slices.Clone(events), func(old status.Event) bool {
				return old.Kind == e.Kind && old.Epoch == e.Epoch
			})
			add(e)
		}
	}
	if b := v.WentBack; b != nil && b != before.WentBack {
		had := fmt.Sprintf("acknowledged records up to offset %d", b.Acknowledged)
		if b.Acknowledged == raft.Unknown {
			had = "written more as the leader"
		}
		add(status.Event{
			Kind: status.DiskWentBack, Epoch: epoch, NodeID: int32(b.Voter.ID),
			Message: fmt.Sprintf("node %d restarted with a log that ends at offset %d, although it had %s", b.Voter.ID, b.End, had),
		})
	}
	for _, voter := range v.Voters {
		if len(before.Voters) > 0 && !before.Voters.Contains(voter.Key) {
			add(status.Event{Kind: status.VoterAdded, Epoch: epoch, NodeID: int32(voter.Key.ID), Message: fmt.Sprintf("node %d became a voter", voter.Key.ID)})
		}
	}
	for _, voter := range before.Voters {
		if len(v.Voters) > 0 && !v.Voters.Contains(voter.Key) {
			add(status.Event{
				Kind: status.VoterRemoved, Epoch: epoch, NodeID: int32(voter.Key.ID),
				Message: fmt.Sprintf("node %d is no longer a voter", voter.Key.ID),
			})
		}
	}
	return events
}

// ActiveEpoch returns View.ActiveEpoch for v.
func ActiveEpoch(before, v *View) raft.Epoch {
	switch {
	case v.Role == raft.Leader:
		return v.Election.Epoch
	case before == nil:
		return 0
	case v.LeaderContact >= 0 && v.LeaderContact != before.LeaderContact:
		return v.Election.Epoch
	}
	return before.ActiveEpoch
}

// sawElection reports whether v's leader was elected just now. A member that has just started also
// learns of leaders that were elected long ago, and that may have stopped since.
func sawElection(before, v *View) bool {
	isNew := v.Leader != raft.None && (before.Leader != v.Leader || before.Election.Epoch != v.Election.Epoch)
	knewPredecessor := before.ActiveEpoch > 0 && before.ActiveEpoch < v.Election.Epoch
	return isNew && (v.Role == raft.Leader || knewPredecessor)
}

// handoffEvent describes how a handoff ended. ended is false while the handoff is in progress.
func handoffEvent(h raft.HandoffStatus) (e status.Event, ended bool) {
	e = status.Event{
		Kind: status.LeadershipTransferred, Epoch: int32(h.ToEpoch), NodeID: int32(h.To),
		WriteGap: status.Duration(h.WriteGap), MeasuredBy: h.MeasuredBy,
	}
	switch string(h.Phase) {
	case status.Succeeded:
		e.Message = fmt.Sprintf("node %d handed its leadership to node %d", h.From, h.To)
	case status.Aborted, status.Failed:
		e.Kind = status.HandoffFailed
		e.Epoch = int32(h.FromEpoch)
		e.NodeID = int32(h.From)
		e.Message = fmt.Sprintf("node %d did not hand its leadership to node %d: %s", h.From, h.Target.ID, h.Message)
	default:
		return e, false
	}
	return e, true
}
