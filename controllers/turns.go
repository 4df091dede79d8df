package controllers

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// A pass that acts needs one of the turns to read its objects from the API server, so a slow
// API server is not asked by ever more quorums. What follows may hang for one quorum
// alone: a member, or an admission webhook. For that a pass keeps its turn no longer
// than turnGrace, and goes on without.
const (
	turns     = 32
	turnGrace = 100 * time.Millisecond
)

// takeTurn waits for a turn. The context carries it, and the function gives it back if the pass still has it.
func (r *MetadataQuorumReconciler) takeTurn(ctx context.Context) (context.Context, func(), error) {
	if r.turns == nil {
		return ctx, func() {}, nil
	}
	select {
	case r.turns <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, fmt.Errorf("wait for a turn: %w", ctx.Err())
	}
	giveBack := sync.OnceFunc(func() { <-r.turns })
	return context.WithValue(ctx, turnKey{}, giveBack), giveBack, nil
}

type turnKey struct{}

// endTurnSoon starts turnGrace, if the pass has a turn.
func endTurnSoon(ctx context.Context) {
	if giveBack, ok := ctx.Value(turnKey{}).(func()); ok {
		time.AfterFunc(turnGrace, giveBack) //nolint:forbidigo // it decides nothing; its tests run in virtual time
	}
}
