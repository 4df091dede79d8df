package server

import (
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
)

// connectionsForFiles is how many connections a listener may have when so many files may be open. A quarter of them is left for the
// log, and for the connections that this member makes.
func connectionsForFiles(listener string, files int) int {
	share := files / 16 // of HEALTH and ADMIN
	switch listener {
	case config.Client:
		share = files / 2
	case config.Health, config.Admin:
	default: // CONTROLLER, whatever its name
		share = files / 8
	}
	return max(share, 1)
}

// connectionLimit is how many connections that listener gets.
func (s *server) connectionLimit(listener string) int {
	most := connectionsForFiles(listener, openFiles())
	if listener == config.Client && s.cfg.ServesExternal() {
		most = max(most/2, 1) // EXTERNAL gets the other half
	}
	if most < s.cfg.MaxConnections {
		s.Log.Warn("The limit of open files allows fewer connections than max.connections: raise it (ulimit -n)", "listener", listener,
			"connections", most)
	}
	return min(s.cfg.MaxConnections, most)
}

// fileRetryTimeout is how long the log waits for a file that it may not open: less than makes /livez ask for a restart.
const fileRetryTimeout = hungAfter / 2

// waitForFiles is what the log does when it may not open a file, or there is no memory: it closes the connection that has been idle
// for longest, and waits.
func (p *process) waitForFiles(why error, d time.Duration) {
	if now := int64(p.Now()); p.paused.Swap(now) < now-int64(time.Second) {
		p.Log.Warn("The log waits: the process can open no more files, or gets no memory", "err", why)
	}
	if servers := p.servers.Load(); servers != nil {
		for _, s := range *servers {
			s.EvictIdleConn(why)
		}
	}
	time.Sleep(d)
}
