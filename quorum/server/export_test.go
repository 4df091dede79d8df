package server

import "context"

// RunScaled returns a Run for tests in which each client stands for several. It divides the limits
// that count clients.
func RunScaled(weight int) func(context.Context, Options) error {
	return func(ctx context.Context, o Options) error {
		o.Config.MaxConnections /= weight
		o.Config.MaxConnectionRate /= weight

		p := newProcess(o)
		p.maxUnauthenticatedClients = maxUnauthenticated/weight + o.Config.MaxConnectionRate
		p.readers.MovesPerSecond /= weight
		return p.run(ctx)
	}
}
