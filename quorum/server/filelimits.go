package server

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/server/internal/admin"
)

// connectionsForFiles returns a listener's share of the open-file limit. A quarter of the limit is
// left for the log and for outgoing connections.
func connectionsForFiles(listener string, files int) int {
	share := files / 16 // HEALTH and ADMIN
	switch listener {
	case config.Client:
		share = files / 2
	case config.Health, config.Admin:
	default: // CONTROLLER, whatever its name
		share = files / 8
	}
	return max(share, 1)
}

// baseConnections is the default connection limit of CONTROLLER, HEALTH and ADMIN.
const baseConnections = 1000

// wantedConnections returns the configured connection limit of a listener. The default of
// max.connections is sized for many consumers, so it applies only to the client listeners.
func (s *server) wantedConnections(listener string) int {
	if _, set := s.cfg.Set["max.connections"]; !set && listener != config.Client {
		return min(s.cfg.MaxConnections, baseConnections)
	}
	return s.cfg.MaxConnections
}

// connectionLimit returns the maximum number of connections of a listener.
func (s *server) connectionLimit(listener string) int {
	most := connectionsForFiles(listener, openFiles())
	if listener == config.Client && s.cfg.ServesExternal() {
		most = max(most/2, 1) // EXTERNAL gets the other half
	}
	return min(s.wantedConnections(listener), most)
}

// checkedConnectionLimit is connectionLimit with a warning if the open-file limit lowers it.
func (s *server) checkedConnectionLimit(listener string) int {
	limit := s.connectionLimit(listener)
	if limit < s.wantedConnections(listener) {
		s.Log.Warn("The limit of open files allows fewer connections than max.connections: raise it (ulimit -n)", "listener", listener,
			"connections", limit)
	}
	return limit
}

// fileRetryTimeout is how long the log retries opening a file. The loop may be blocked meanwhile, so
// the retries must end before /livez reports it as stuck.
const fileRetryTimeout = admin.HungAfter / 2

// waitForFiles is called when the log cannot open a file for lack of file descriptors or memory. It
// closes the longest idle connection of each listener and then sleeps.
func (p *process) waitForFiles(why error, d time.Duration) {
	if now := int64(p.Now()); p.paused.Swap(now) < now-int64(time.Second) {
		p.Log.Warn("Paused the log: the process is out of file descriptors or memory", "err", why)
	}
	if servers := p.servers.Load(); servers != nil {
		for _, s := range *servers {
			s.EvictIdleConn(why)
		}
	}
	time.Sleep(d)
}
