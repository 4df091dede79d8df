package readers

import "time"

// A sticky client keeps its preferred read replica after that member has gone, so it reads at the
// leader. Those for which the leader has no room, the overflow, read at other members until it has.
// They must not lock out the readers that can only read at the leader. A full leader therefore admits
// such a reader beyond its capacity, and then moves a sticky one.

// extraRoom returns by how many readers this member may exceed its capacity to admit r.
func (b *Balancer) extraRoom(r *reader) int {
	if r.yields || b.self != b.pool.leader {
		return 0
	}

	limit := max(b.capacity/6, 1) // half of the connections that a listener keeps for writers
	if r.cameBack {               // it may have lost its place here, as aiokafka does, which ignores redirects without a rack
		return limit
	}

	elsewhere := 0
	for _, m := range b.pool.members {
		if m.ID != b.self && b.rank(m.Member, Fetch{Sticky: true}) != never {
			elsewhere += max(m.Capacity-m.Readers, 0)
		}
	}
	return min(len(b.yielding), elsewhere, limit)
}

// mustYield reports whether r has to make room for a reader that was admitted beyond the capacity.
func (b *Balancer) mustYield(r *reader) bool { return r.yields && b.count > b.capacity }

// overflowReturnWindow replaces returnWindow for the overflow. @platformatic/kafka asks the leader
// again every five seconds, and must then be sent on again, even if it has not got a record.
const overflowReturnWindow = 3 * time.Second

func (b *Balancer) returnWindowFor(f Fetch) time.Duration {
	if f.Sticky && b.count >= b.capacity {
		return overflowReturnWindow
	}
	return returnWindow
}

// TakesOverflow reports whether another member leads, and is full.
func (b *Balancer) TakesOverflow() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	leader, found := b.pool.find(b.pool.leader)
	return found && leader.ID != b.self && leader.Readers >= leader.Capacity
}
