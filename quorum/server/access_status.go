package server

import (
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/status"
)

// accessStatus tells which files are in use; nil: there are none.
func (s *server) accessStatus() *status.Access {
	a := s.access.Load()
	if a == nil {
		return nil
	}
	return &status.Access{
		Step: string(a.Step), Generation: identity.Generation(a.files[0], a.files[1], a.files[2]),
		CertificateEnds: a.own.Leaf.NotAfter, PlainCallers: a.plain.list(s.Wall()),
	}
}

// plainCallers are the addresses that were let in without TLS at the step tls: who would be cut off if that ended.
type plainCallers struct {
	mu   sync.Mutex
	seen map[string]time.Time
}

const (
	plainCallersMax = 256
	plainCallersTTL = 24 * time.Hour
)

// add takes HOST:PORT. When there are too many, any other one is forgotten.
func (p *plainCallers) add(address string, now time.Time) {
	host, _, _ := net.SplitHostPort(address)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.seen == nil {
		p.seen = map[string]time.Time{}
	}
	delete(p.seen, host)
	maps.DeleteFunc(p.seen, func(string, time.Time) bool { return len(p.seen) >= plainCallersMax })
	p.seen[host] = now
}

func (p *plainCallers) list(now time.Time) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.seen, func(_ string, at time.Time) bool { return now.Sub(at) > plainCallersTTL })
	return slices.Sorted(maps.Keys(p.seen))
}
