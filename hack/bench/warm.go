package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"
)

// A JVM compiles its code under load, and needs minutes to reach its speed on few cores. So Kafka's
// turns share one cluster, which the first of them warms up. Each turn gets a new topic.

const (
	// plateauWindows is the number of measurements of the rate within -kafka-plateau.
	plateauWindows = 6
	// plateauRise is the factor by which the rate may still grow on a plateau.
	plateauRise = 1.03
)

// warmUpWindow is the time over which the rate is measured. Each turn also runs its own load for
// that long before it measures, because its topic is new, and its leader may have been restarted.
func (o *options) warmUpWindow() time.Duration { return o.kafkaPlateau / plateauWindows }

// stoppedRising reports whether the last rates were no better than the best one before them.
func stoppedRising(rates []float64) bool {
	earlier := len(rates) - plateauWindows
	return earlier > 0 && slices.Max(rates[earlier:]) <= plateauRise*slices.Max(rates[:earlier])
}

// up prepares the cluster for a turn, and returns the leader of a new topic. That is always the same
// node, so a stop or a crash leaves the other two warm.
func (k apacheKafka) up(ctx context.Context, c *cluster) (*member, error) {
	if c.warmLeader == nil {
		if err := k.startWarm(ctx, c); err != nil {
			return nil, err
		}
	}

	if err := deleteTopic(ctx, c); err != nil {
		return nil, err
	}
	if err := startStopped(ctx, c); err != nil {
		return nil, err
	}
	return c.warmLeader, k.createTopic(ctx, c, c.warmLeader)
}

// startStopped starts the nodes that are not running. They outlive the turn.
func startStopped(ctx context.Context, c *cluster) error {
	for _, m := range c.members {
		if m.stopped() {
			if err := c.start(context.WithoutCancel(ctx), m); err != nil {
				return err
			}
		}
	}
	return awaitBrokers(ctx, c)
}

// startWarm starts the nodes, and writes until their rate stops rising. It leaves a topic behind.
func (k apacheKafka) startWarm(ctx context.Context, c *cluster) error {
	if err := c.addVoters(ctx); err != nil {
		return err
	}
	if err := startStopped(ctx, c); err != nil {
		return err
	}

	// If the leader were also the active controller, its crash would add an election to the pause.
	controller, err := activeController(ctx, c)
	if err != nil {
		return err
	}
	c.warmLeader = c.after(controller, 1)

	// The successor leads first, so that it does not load the classes for that during a pause.
	k.flush = false
	once := func(rates []float64) bool { return len(rates) > 0 }
	if err := k.writeUntil(ctx, c, c.after(c.warmLeader, 1), once); err != nil {
		return err
	}
	if err := deleteTopic(ctx, c); err != nil {
		return err
	}
	return k.writeUntil(ctx, c, c.warmLeader, stoppedRising)
}

// writeUntil creates the topic, and writes to it until the rates of the windows so far are enough.
func (k apacheKafka) writeUntil(ctx context.Context, c *cluster, leader *member, enough func(rates []float64) bool) error {
	if err := k.createTopic(ctx, c, leader); err != nil {
		return err
	}
	l, err := startLoad(ctx, c, leader, usual(16, 1))
	if err != nil {
		return err
	}
	defer l.stop()
	if err := l.warmUp(ctx); err != nil {
		return err
	}

	var rates []float64
	for !enough(rates) {
		began, before := now(), len(l.acknowledged())
		if !pause(ctx, c.options.warmUpWindow()) {
			return fmt.Errorf("warm up Kafka, at %.0f writes a second: %w", rates, context.Cause(ctx))
		}
		rates = append(rates, float64(len(l.acknowledged())-before)/(now()-began).Seconds())
	}
	fmt.Fprintf(os.Stderr, "Kafka's node %d has warmed up, at %.0f writes a second\n", leader.ID, rates)
	return nil
}
