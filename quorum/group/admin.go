package group

import (
	"maps"
	"slices"
	"strings"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func (c *Coordinator) list(id raft.RequestID, r List) {
	wanted := func(filter []string, value string) bool {
		return len(filter) == 0 || slices.ContainsFunc(filter, func(f string) bool { return strings.EqualFold(f, value) })
	}
	l := Listed{}
	for _, name := range slices.Sorted(maps.Keys(c.groups)) {
		g := c.groups[name]
		if wanted(r.States, g.stateName()) && wanted(r.Types, g.typeName()) {
			l.Groups = append(l.Groups, Info{Group: name, State: g.stateName(), Type: g.typeName(), ProtocolType: g.protocolType})
		}
	}
	c.answer(id, l)
}

// typeName returns Kafka's name for the group's protocol. A group of no kind counts as classic.
func (g *state) typeName() string {
	if g.kind == consumers {
		return "consumer"
	}
	return "classic"
}

// stateName returns Kafka's name for the group's state.
func (g *state) stateName() string {
	switch {
	case len(g.members) == 0:
		return "Empty"
	case g.phase == joining:
		return "PreparingRebalance"
	case g.phase == syncing:
		return "CompletingRebalance"
	case slices.ContainsFunc(g.members, func(m *member) bool { return m.revokeBy > 0 }):
		return "Reconciling"
	}
	return "Stable"
}

// describe reports on either classic groups or KIP-848 consumer groups, as r.Consumer says. A group of
// the other type is reported as not found. Kafka's tools ask for both types and merge the results.
func (c *Coordinator) describe(id raft.RequestID, r Describe) {
	d := Described{}
	for _, name := range r.Groups {
		g := c.groups[name]
		switch {
		case g == nil:
			d.Groups = append(d.Groups, Info{Group: name, State: "Dead", Error: GroupIDNotFound, Message: "Group " + name + " not found."})
		case r.Consumer != (g.kind == consumers):
			kinds := map[bool]string{true: "consumer", false: "classic"}
			d.Groups = append(d.Groups, Info{Group: name, State: "Dead", Error: GroupIDNotFound, Message: "Group " + name + " is not a " +
				kinds[r.Consumer] + " group."})
		default:
			d.Groups = append(d.Groups, g.info())
		}
	}
	c.answer(id, d)
}

func (g *state) info() Info {
	i := Info{Group: g.name, State: g.stateName(), Type: g.typeName(), ProtocolType: g.protocolType, Protocol: g.protocol, Epoch: g.generation}
	owner := g.owner()
	for _, m := range g.members {
		i.Members = append(i.Members, MemberInfo{
			Member: m.id, Instance: m.instance, Client: m.client, Metadata: m.metadata(g.protocol), Assignment: m.assignment,
			Epoch: m.epoch, Topics: m.topics, Regex: m.regex, Has: m.has, Target: m == owner,
		})
	}
	return i
}

// delete removes the requested groups or, with r.OffsetsOnly, only their committed offsets. It refuses
// a group that has members.
func (c *Coordinator) delete(id raft.RequestID, r Delete) {
	d := Deleted{}
	for _, name := range r.Groups {
		g := c.groups[name]
		code := raft.NoError
		switch {
		case g == nil:
			code = GroupIDNotFound
		case r.OffsetsOnly && len(g.members) > 0 && g.protocolType == "consumer":
			code = GroupSubscribedToTopic
		case len(g.members) > 0:
			code = NonEmptyGroup
		case r.OffsetsOnly:
			g.position = NoPosition
			c.deleteRecord(offsetKey(name))
		default:
			c.deleteGroup(g)
		}
		d.Errors = append(d.Errors, code)
	}
	c.answerAfterCommit(id, d)
}
