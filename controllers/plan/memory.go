package plan

import "time"

// Remember returns the Memory to store in the status for the next reconcile.
func Remember(o Observation) Memory {
	m := o.Memory
	m.HibernatedRevision = hibernatedRevision(o)
	m.TriedRevisions = triedRevisions(o)
	m.HealthyRevisions = healthyRevisions(o)
	m.Leaderless = m.Leaderless.advance(o)
	m.Update = o.update()
	m.NodeGoneSince = goneNodes(o)
	m.Leader = nil
	if v := o.View; v != nil && v.Leader >= 0 {
		m.Leader = new(v.Leader)
	}
	if v := o.View; v != nil && v.Leader >= 0 && v.Epoch != m.Epoch {
		if m.Epoch > 0 {
			m.LeaderChanges++
		}
		m.Epoch, m.LastLeaderChange = v.Epoch, o.Now
	}
	// Elections during a long outage must not hold up the update that ends it.
	if m.Revision != o.Revision.Name || !rolling(o) || o.Memory.Leaderless.lasts(o) || o.Now.Sub(m.LastLeaderChange) >= leadershipStableAfter {
		m.Revision, m.LeaderChanges = o.Revision.Name, 0
	}
	if h := o.Handoff; h != nil && !h.Running && h.ID != m.LastHandoffID {
		m.LastHandoffID, m.LastHandoffEnd = h.ID, o.Now
		if h.Succeeded {
			m.HandoffFailures = 0
		} else {
			m.HandoffFailures++
		}
	}
	return m
}

// goneNodes returns the next Memory.NodeGoneSince.
func goneNodes(o Observation) map[string]time.Time {
	var gone map[string]time.Time
	for _, c := range o.Claims {
		if since := NodeGoneSince(o, c.Name); !since.IsZero() {
			if gone == nil {
				gone = map[string]time.Time{}
			}
			gone[c.Name] = since
		}
	}
	return gone
}
