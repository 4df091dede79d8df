package published

import (
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// OmittedVoter is a voter that Nodes omits for clients, because it has stopped fetching.
type OmittedVoter struct {
	Node  wire.Node    // with its CLIENT address
	Since raft.Instant // when this member learned that
}

// OmittedVoters returns the omitted voters of a view's table, given the view before it. It leaves
// out those that were already omitted in this member's first table, since they may be long gone.
func OmittedVoters(before, v *View) []OmittedVoter {
	if before == nil || before.Table.Version == 0 {
		return nil
	}

	var omitted []OmittedVoter
	for _, voter := range v.Voters {
		id := voter.Key.ID
		if _, listed := v.Node(id, config.Client); listed {
			continue
		}
		if node, wasListed := before.Node(id, config.Client); wasListed {
			omitted = append(omitted, OmittedVoter{Node: node, Since: v.Now})
		} else if i := slices.IndexFunc(before.Omitted, func(o OmittedVoter) bool { return o.Node.ID == id }); i >= 0 {
			omitted = append(omitted, before.Omitted[i])
		}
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
