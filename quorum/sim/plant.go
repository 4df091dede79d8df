package sim

import (
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/state"
)

// plant is a deliberate bug in the simulated environment of a replica: its disk, its messages or its
// clients. The tests in planted_driver_test.go check that the oracle finds each one. The fields are
// hooks that inject the bug. A nil plant or a nil field does nothing.
type plant struct {
	dirUnsynced func(dir string, newState bool) bool        // if it returns true, SyncDir does nothing
	noSync      func(name string) bool                      // if it returns true, Sync does nothing
	noTruncate  func(name string) bool                      // if it returns true, Truncate does nothing
	afterCrash  func(m *member, before *raft.ElectionState) // corrupts the disk of a dead process
	send        func(m *member, s *raft.Send)
	swallows    func(m *member, s *raft.Send) bool // if it returns true, the request is dropped
	receive     func(m *member, r raft.Request) raft.Request
	answer      func(m *member, a *replica.Answer)
	// clientAnswer may return a made-up response, which the client gets at once. If it returns nil, the
	// replica responds as usual.
	clientAnswer func(m *member, request replica.Event) any
	fetched      func(m *member, f *replica.Fetched)
	chunk        func(data []byte) // modifies snapshot bytes in transit
	producers    func(*state.Options)
	clientBatch  func(raw []byte) []byte
	script       func(w *world) // injects additional faults
	trusting     bool           // members keep connections that reach the wrong member
	// pipelined lets a member have several requests in flight on one connection to a peer, which rule 6 in
	// raft/doc.go forbids.
	pipelined bool
}

func (p *plant) keepsDirUnsynced(dir string, newState bool) bool {
	return p != nil && p.dirUnsynced != nil && p.dirUnsynced(dir, newState)
}

func (p *plant) skipsSync(name string) bool {
	return p != nil && p.noSync != nil && p.noSync(name)
}

func (p *plant) skipsTruncate(name string) bool {
	return p != nil && p.noTruncate != nil && isSegment(name) && p.noTruncate(name)
}
