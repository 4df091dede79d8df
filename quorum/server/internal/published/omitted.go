package published

import (
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// OmittedVoter is a voter that Nodes omits for clients, because it has stopped fetching.
type OmittedVoter struct {
	Node  wire.Node    // with its CLIENT address
	Since raft.Instant // when this member learned that
}

// OmittedVoters returns the omitted voters of a view's table. The view before it may be nil.
func OmittedVoters(before, v *View) []OmittedVoter {
	since := map[raft.NodeID]raft.Instant{}
	if before != nil {
		for _, o := range before.Omitted {
			since[o.Node.ID] = o.Since
		}
	}

	var omitted []OmittedVoter
	for _, m := range v.Table.Members {
		e, servesClients := raft.Find(m.Listeners, config.Client)
		if _, votes := v.Voters.ByID(m.Key.ID); !votes || !servesClients || !m.Silent {
			continue
		}
		o := OmittedVoter{Node: wire.Node{ID: m.Key.ID, Host: e.Host, Port: e.Port, Rack: m.Rack}, Since: v.Now}
		if earlier, known := since[m.Key.ID]; known {
			o.Since = earlier
		}
		omitted = append(omitted, o)
	}
	return omitted
}

// VotersOmittedAfter returns the voters that have stopped fetching after the given time.
func (v *View) VotersOmittedAfter(t raft.Instant) []wire.Node {
	var nodes []wire.Node
	for _, o := range v.Omitted {
		if o.Since > t {
			nodes = append(nodes, o.Node)
		}
	}
	return nodes
}
