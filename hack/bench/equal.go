package main

import "context"

// adjustable is a peer whose clients can also do the work that Tables do on their defaults.
type adjustable interface {
	// workingLikeTables returns the system with such clients.
	workingLikeTables() system
}

// withEqualWork returns a measurement in which etcd's clients watch the keys that a Table follows,
// and those of NATS hear from their member each second.
func withEqualWork(measure measurement) measurement {
	return func(ctx context.Context, c *cluster) (figures, error) {
		if peer, ok := c.system.(adjustable); ok {
			c.system = peer.workingLikeTables()
		}
		return measure(ctx, c)
	}
}
