package server

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// keepSpares keeps a voter connected to the other voters, so that an election does not have to wait for
// connections.
func (p *process) keepSpares() {
	ticker := time.NewTicker(transport.KeepSparesEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			p.peers.KeepSpares(p.ended, otherVoters(p.view.Load(), p.cfg.ControllerListener))
		case <-p.done:
			return
		}
	}
}

// otherVoters returns the addresses of the other voters. For each voter, the address in the voter set
// comes first, and then the one from which the leader has seen it connect.
func otherVoters(v *view, listener string) map[raft.NodeID][]raft.Destination {
	if !v.IsVoter {
		return nil
	}
	others := map[raft.NodeID][]raft.Destination{}
	add := func(id raft.NodeID, e raft.Endpoint) {
		if id != v.Self.ID {
			others[id] = append(others[id], raft.Destination{ID: id, Host: e.Host, Port: e.Port})
		}
	}
	for _, voter := range v.Voters {
		if e, ok := raft.Find(voter.Endpoints, listener); ok {
			add(voter.Key.ID, e)
		}
	}
	for _, seen := range located(v.Table).Members {
		if v.Voters.Contains(seen.Key) {
			add(seen.Key.ID, seen.Address)
		}
	}
	return others
}
