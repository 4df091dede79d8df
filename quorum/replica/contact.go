package replica

import "github.com/kraft-operator/kraft-operator/quorum/raft"

// leaderContact tells a stopping member whether it still gets records for its readers. The core's
// role does not tell that, because a follower keeps its role for a while after its leader is gone.
type leaderContact struct {
	leader    raft.NodeID      // the leader that got the last request
	pending   raft.Correlation // of that request; 0 once its outcome is known
	failed    bool             // the last outcome was a failure, or a rejected Fetch
	currentAt raft.Instant     // when the member last had all committed records

	wasCurrent bool // it has had them since it started
}

func (c *leaderContact) noteCurrent(now raft.Instant) {
	c.currentAt = now
	c.wasCurrent = true
}

// recordSends remembers the request that goes to the leader, if there is one.
func (r *Replica) recordSends(sends []raft.Send) {
	c := &r.contact
	for _, s := range sends {
		if s.To.ID != r.leader {
			continue
		}
		if c.pending != 0 && c.leader == r.leader {
			c.failed = true // the core has given up the previous request
		}
		c.leader = r.leader
		c.pending = s.Correlation
	}
}

// recordOutcome must run before the core sees the event, which may change the leader.
func (r *Replica) recordOutcome(event Event) {
	var request raft.Correlation
	var failed bool
	switch e := event.(type) {
	case Fetched:
		request = e.Correlation
		failed = e.Response.Error != raft.NoError
	case FetchedSnapshot:
		request = e.Correlation
	case Core:
		outcome, _ := e.Event.(raft.Outcome)
		request = outcome.Correlation
		failed = outcome.Response == nil
	default:
	}

	if c := &r.contact; request != 0 && request == c.pending && c.leader == r.leader {
		c.pending = 0
		c.failed = failed
	}
}

// recordCatchUp must run after the records of the response were appended.
func (r *Replica) recordCatchUp(f raft.FetchResponse) {
	served := f.TopError == raft.NoError && f.Error == raft.NoError && f.Diverging == nil && f.Epoch == r.epoch
	if served && f.HighWatermark >= 0 && r.log.End() >= f.HighWatermark {
		r.contact.noteCurrent(r.now)
	}
}
