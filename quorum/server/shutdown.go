package server

import "github.com/kraft-operator/kraft-operator/quorum/replica"

// Stop begins a graceful shutdown. The replica makes all of its decisions: see replica/stop.go.
func (l *Loop) Stop() {
	l.Log.Info("Stopping", "role", l.replica.Status().Role.String(), "epoch", l.epoch)

	_, explicit := l.cfg.Set["shutdown.timeout.ms"]
	stop := replica.Stop{Timeout: l.cfg.ShutdownTimeout, TimeoutIncludesDrain: explicit, HasClients: l.hasClients()}
	if n, _ := l.readers.Load(); n > 0 {
		stop.Readers = l.readers
	}
	l.step(stop)
}

// applyDrain passes the state of the drain on to the balancer, and logs a wait for Tables.
func (l *Loop) applyDrain(d *replica.Drain) {
	lasts := d.EndReason == ""
	l.readers.SetDraining(lasts)

	switch {
	case d.Extended && lasts:
		l.Log.Info("Delayed the stop until Tables and sidecars have their next connection", "tables", d.Tables)
	case d.Extended:
		l.Log.Info("Ended the wait for Tables and sidecars", "reason", d.EndReason, "tables", d.Tables, "duration", d.Duration)
	}
}
