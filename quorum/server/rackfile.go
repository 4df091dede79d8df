package server

import (
	"fmt"
	"strings"

	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// rackBytesMax is the maximum length of a rack name, the same as for broker.rack.
const rackBytesMax = 249

// followRack loads Options.RackFile, and keeps reloading it until the member stops.
func (p *process) followRack() {
	if p.RackFile != "" {
		p.followFile(p.RackFile, p.readRack)
	}
}

func (s *server) readRack() error {
	text, err := vfs.ReadFile(s.FS, s.RackFile)
	if err != nil {
		return err
	}
	rack := strings.TrimSpace(string(text))
	if len(rack) > rackBytesMax {
		return fmt.Errorf("the rack has %d bytes, and the limit is %d", len(rack), rackBytesMax)
	}
	s.rackFromFile.Store(&rack)
	return nil
}

// rack returns the member's rack: the content of Options.RackFile, or broker.rack if that is empty.
func (s *server) rack() string {
	if rack := s.rackFromFile.Load(); rack != nil && *rack != "" {
		return *rack
	}
	return s.cfg.Rack
}
