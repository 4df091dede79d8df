package group

import (
	"cmp"
	"fmt"
	"strings"
	"time"
	"unicode"
)

const (
	// minIdle is how long an empty group is safe from eviction, so that its consumers can restart. An
	// empty group without a committed offset is deleted after that time.
	minIdle = time.Minute
	// minFamily is how many group ids must share a prefix (see the function family) before evict assumes
	// that an application generates them, and may delete those groups.
	minFamily = 100
)

// Limits describes the coordinator's limits in words, for log and error messages.
var Limits = fmt.Sprintf("the limits are %d groups, %d members per group, and %d bytes for all groups", maxGroups, maxMembers, maxRecordBytes)

// Usage returns how full the coordinator is, where 1 means that a limit is reached. It is the larger
// of two fractions: the number of groups out of maxGroups, and the size of their records out of
// maxRecordBytes.
func (c *Coordinator) Usage() float64 {
	return max(float64(len(c.groups))/maxGroups, float64(c.size)/maxRecordBytes)
}

// Evicted returns how many groups were deleted before their retention time to admit new ones.
func (c *Coordinator) Evicted() int { return c.evicted }

// createGroup adds a group with an unused name. It returns nil if the limits allow no more groups. To make room, it
// evicts only groups whose ids start with userPrefix, so that a confined user cannot delete the offsets of others.
func (c *Coordinator) createGroup(name, userPrefix string) *state {
	for c.Usage() >= 1 {
		if !c.evict(userPrefix) {
			return nil
		}
	}
	g := &state{name: name, position: NoPosition, emptySince: c.wall}
	c.groups[name] = g
	return g
}

// idleFor returns for how many milliseconds a group has had no members and no commits, or -1 if it is in use.
func (c *Coordinator) idleFor(g *state) int64 {
	if len(g.members) > 0 || len(g.pendingIDs) > 0 {
		return -1
	}
	return max(c.wall-max(g.emptySince, g.committed, g.used), 0)
}

// expireGroup deletes a group that has been idle for the retention time. A group without a committed offset has nothing
// to retain, and goes after minIdle.
func (c *Coordinator) expireGroup(g *state) {
	retention := c.o.Retention
	if c.sizes[offsetKey(g.name)] == 0 {
		retention = min(retention, minIdle)
	}
	if c.idleFor(g) >= retention.Milliseconds() {
		c.deleteGroup(g)
	}
}

// evict deletes one idle group to make room for a new one, and reports whether it found one. It
// considers only families, which are groups whose ids share a prefix, of at least minFamily groups.
// From the largest of them it takes the group that has been idle longest.
//
// An application that generates a group id at each start leaves one group behind each time. Those must
// not lock out new groups, but evicting the oldest of all groups would lose the offset of, say, a
// weekly job.
func (c *Coordinator) evict(userPrefix string) bool {
	size := map[string]int{}
	for name := range c.groups {
		size[family(name)]++
	}
	var oldest *state
	for _, g := range c.groups {
		n := size[family(g.name)]
		if n < minFamily || !strings.HasPrefix(g.name, userPrefix) || c.idleFor(g) < minIdle.Milliseconds() {
			continue
		}
		if oldest == nil || cmp.Or(
			cmp.Compare(n, size[family(oldest.name)]), cmp.Compare(c.idleFor(g), c.idleFor(oldest)), cmp.Compare(g.name, oldest.name),
		) > 0 {
			oldest = g
		}
	}
	if oldest != nil {
		c.deleteGroup(oldest)
		c.evicted++
	}
	return oldest != nil
}

// family returns the part of a group id before the first word that contains a digit: "web-" for "web-7d9f8b-x2k4z", and
// "" for a UUID. An id without digits is a family of its own.
func family(name string) string {
	digit := strings.IndexFunc(name, unicode.IsDigit)
	if digit < 0 {
		return name
	}
	return strings.TrimRightFunc(name[:digit], unicode.IsLetter)
}
