package group

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

// The state that the next leader needs is stored in the log as group records. Values are JSON, so that
// fields can be added and older versions ignore them. A group has two records, because offsets change
// much more often than membership.
const (
	groupPrefix  = "group/"
	offsetPrefix = "offset/"
)

// Of returns the name of the group that a record belongs to.
func Of(n record.GroupRecord) string {
	_, name, _ := strings.Cut(string(n.Key), "/")
	return name
}

func groupKey(name string) string  { return groupPrefix + name }
func offsetKey(name string) string { return offsetPrefix + name }

type groupValue struct {
	Kind         kind          `json:"kind,omitempty"`
	Generation   int32         `json:"generation"`
	ProtocolType string        `json:"protocolType,omitempty"`
	Protocol     string        `json:"protocol,omitempty"`
	Leader       string        `json:"leader,omitempty"`
	EmptySince   int64         `json:"emptySince,omitempty"`
	Members      []memberValue `json:"members,omitempty"`
}

type memberValue struct {
	ID                 string `json:"id"`
	Instance           string `json:"instance,omitempty"`
	ClientID           string `json:"clientId,omitempty"`
	Host               string `json:"host,omitempty"`
	SessionMs          int64  `json:"sessionMs"`
	RebalanceTimeoutMs int64  `json:"patienceMs"`
	Metadata           []byte `json:"metadata,omitempty"` // the member's metadata for the group's protocol
	Assignment         []byte `json:"assignment,omitempty"`
	// Protocols names all of the member's protocols in order of preference, if it has more than one.
	Protocols []string `json:"protocols,omitempty"`

	Epoch  int32    `json:"epoch,omitempty"`
	Topics []string `json:"topics,omitempty"`
	Regex  string   `json:"regex,omitempty"`
	Has    bool     `json:"has,omitempty"`
	Away   bool     `json:"away,omitempty"`
}

type offsetValue struct {
	Offset    int64      `json:"offset"`
	Epoch     raft.Epoch `json:"epoch"`
	Metadata  string     `json:"metadata,omitempty"`
	Committed int64      `json:"committed"` // Unix milliseconds
}

// saveGroup writes the group's membership and assignment.
func (c *Coordinator) saveGroup(g *state) {
	n := groupValue{Kind: g.kind, Generation: g.generation, ProtocolType: g.protocolType, Protocol: g.protocol, Leader: g.leader, EmptySince: g.emptySince}
	for _, m := range g.members {
		n.Members = append(n.Members, memberValue{
			ID: m.id, Instance: m.instance, ClientID: m.client.ID, Host: m.client.Host,
			SessionMs: m.session.Milliseconds(), RebalanceTimeoutMs: m.rebalanceTimeout.Milliseconds(),
			Metadata: m.metadata(g.protocol), Assignment: m.assignment, Protocols: m.protocolNames(),
			Epoch: m.epoch, Topics: m.topics, Regex: m.regex, Has: m.has, Away: m.away,
		})
	}
	c.putRecord(groupKey(g.name), n)
}

// saveOffset writes the group's committed offset.
func (c *Coordinator) saveOffset(g *state) {
	c.putRecord(offsetKey(g.name), offsetValue{Offset: g.position.Offset, Epoch: g.position.Epoch, Metadata: g.position.Metadata, Committed: g.committed})
}

func (c *Coordinator) putRecord(key string, value any) {
	raw, err := json.Marshal(value)
	if err != nil {
		panic(fmt.Sprintf("group: record %s: %v", key, err))
	}
	c.write(key, raw)
}

func (c *Coordinator) deleteRecord(key string) {
	if c.sizes[key] > 0 {
		c.write(key, nil)
	}
}

func (c *Coordinator) write(key string, value []byte) {
	c.out.Records = append(c.out.Records, record.GroupRecord{Key: []byte(key), Value: value})
	c.trackSize(key, value)
}

// protocolNames returns the value of memberValue.Protocols.
func (m *member) protocolNames() (names []string) {
	if len(m.protocols) > 1 {
		for _, p := range m.protocols {
			names = append(names, p.Name)
		}
	}
	return names
}

// protocols rebuilds a member's list of protocols from its record. Only the protocol that the group
// has chosen gets its metadata back. That is enough, because members send all metadata again in their
// Join before the group can choose another protocol.
func (v memberValue) protocols(chosen string) []Protocol {
	if len(v.Protocols) == 0 {
		return []Protocol{{chosen, v.Metadata}}
	}
	all := make([]Protocol, len(v.Protocols))
	for i, name := range v.Protocols {
		all[i].Name = name
		if name == chosen {
			all[i].Metadata = v.Metadata
		}
	}
	return all
}

// trackSize updates the size accounting for a record that is written or deleted.
func (c *Coordinator) trackSize(key string, value []byte) {
	c.size -= c.sizes[key]
	delete(c.sizes, key)
	if value != nil {
		c.sizes[key] = len(key) + len(value)
		c.size += c.sizes[key]
	}
}

// load applies a record that an earlier leader wrote. Records that cannot be decoded are skipped,
// because a later version may write other kinds.
func (c *Coordinator) load(n record.GroupRecord) {
	key := string(n.Key)
	if name, ok := strings.CutPrefix(key, offsetPrefix); ok {
		var o offsetValue
		if json.Unmarshal(n.Value, &o) != nil {
			return
		}
		g := c.loadedGroup(name)
		g.position, g.committed = Position{Offset: o.Offset, Epoch: o.Epoch, Metadata: o.Metadata}, o.Committed
	} else if name, ok := strings.CutPrefix(key, groupPrefix); ok {
		var saved groupValue
		if json.Unmarshal(n.Value, &saved) != nil {
			return
		}
		g := c.loadedGroup(name)
		g.kind = saved.Kind
		g.generation = saved.Generation
		g.emptySince = saved.EmptySince
		g.protocolType = saved.ProtocolType
		g.protocol = saved.Protocol
		g.leader = saved.Leader
		for _, m := range saved.Members {
			loaded := &member{
				id: m.ID, instance: m.Instance, client: Client{m.ClientID, m.Host},
				session: time.Duration(m.SessionMs) * time.Millisecond, rebalanceTimeout: time.Duration(m.RebalanceTimeoutMs) * time.Millisecond,
				classicMember: classicMember{protocols: m.protocols(saved.Protocol), assignment: m.Assignment},
				consumer:      consumer{epoch: m.Epoch, hasSince: m.Epoch, has: m.Has, away: m.Away},
			}
			loaded.subscribe(m.Topics, m.Regex, c.o.Topic)
			g.members = append(g.members, loaded)
		}
		if g.kind == classics {
			g.phase = stable
		}
	} else {
		return
	}
	c.trackSize(key, n.Value)
}

func (c *Coordinator) loadedGroup(name string) *state {
	g := c.groups[name]
	if g == nil {
		g = &state{name: name, position: NoPosition}
		c.groups[name] = g
	}
	return g
}

// PositionOf decodes a group's position from the value of its offset record. A nil value means that no
// offset is committed.
func PositionOf(value []byte) Position {
	var o offsetValue
	if value == nil || json.Unmarshal(value, &o) != nil {
		return NoPosition
	}
	return Position{Offset: o.Offset, Epoch: o.Epoch, Metadata: o.Metadata}
}
