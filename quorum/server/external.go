package server

import (
	"maps"
	"slices"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// The EXTERNAL listener serves clients in another network. It uses the handlers of CLIENT; this file
// then rewrites the addresses in the response to ones that those clients can reach.

// route maps a member to the address at which a group of clients can reach it. It reports false if
// there is none.
type route func(wire.Node) (wire.Node, bool)

// fromOutside is the route for clients on EXTERNAL: the member's entry in external.addresses.file if
// that is configured, otherwise its advertised address.
func (s *server) fromOutside(n wire.Node) (wire.Node, bool) {
	outside, listens := s.view.Load().Node(n.ID, config.External)
	if file := s.external.Load(); file != nil && listens {
		e, listed := (*file)[n.ID]
		outside.Host, outside.Port = e.Host, e.Port
		return outside, listed
	}
	return outside, listens
}

// reaches reports whether clients on this route can connect to a member. A nil route means that the
// clients use the CLIENT listener, and can reach every member.
func (to route) reaches(id raft.NodeID) bool {
	if to == nil {
		return true
	}
	_, ok := to(wire.Node{ID: id})
	return ok
}

// apply rewrites every address in a response. Members without an address are omitted, so that the
// client retries.
func (to route) apply(response any) {
	switch r := response.(type) {
	case *wire.MetadataResponse:
		r.Brokers = to.all(r.Brokers)
		if r.Error == raft.NoError && !slices.ContainsFunc(r.Brokers, func(n wire.Node) bool { return n.ID == r.Leader }) {
			r.Error = wire.LeaderNotAvailable
			r.Leader = raft.None
			r.Controller = raft.None
		}
	case *wire.DescribeClusterResponse:
		r.Nodes = to.all(r.Nodes)
	case *wire.FindCoordinatorResponse:
		if n, ok := to(r.Coordinator); ok {
			r.Coordinator = n
		} else if r.Error == raft.NoError {
			r.Error, r.Coordinator = wire.CoordinatorNotAvailable, wire.Node{ID: raft.None}
		}
	case *wire.ProduceResponse:
		r.Hint = to.hint(r.Hint)
	case *wire.ClientFetchResponse:
		r.Hint = to.hint(r.Hint)
	}
}

func (to route) all(inside []wire.Node) (reached []wire.Node) {
	for _, n := range inside {
		if n, ok := to(n); ok {
			reached = append(reached, n)
		}
	}
	return reached
}

func (to route) hint(h wire.LeaderHint) wire.LeaderHint {
	if h.Leader == raft.None {
		return h
	}
	n, ok := to(h.Node)
	if !ok {
		return noHint
	}
	h.Node = n
	return h
}

// followExternal loads external.addresses.file, and keeps reloading it until the member stops.
func (p *process) followExternal() {
	if p.cfg.ExternalAddresses == "" {
		return
	}
	p.external.Store(&map[raft.NodeID]raft.Endpoint{})
	p.followFile(p.cfg.ExternalAddresses, p.readExternal)
}

func (s *server) readExternal() error {
	file, err := vfs.ReadFile(s.FS, s.cfg.ExternalAddresses)
	if err != nil {
		return err
	}
	addresses, err := config.ParseExternalAddresses(file)
	if err != nil {
		return err
	}
	if before := s.external.Swap(&addresses); !maps.Equal(*before, addresses) {
		s.Log.Info("Reloaded external addresses", "file", s.cfg.ExternalAddresses)
	}
	return nil
}
