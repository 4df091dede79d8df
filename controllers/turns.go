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

// A pass on the cache needs a turn of another kind, until it asks the members. So passes that lack
// processor time wait before they ask. Otherwise hundreds would share the processor while their
// members' second runs, take healthy quorums for silent, and so look at them ever more often.
// Such a pass seldom calls the API server; for that it keeps its turn no longer than cacheTurnMax.
const (
	cacheTurns   = 4
	cacheTurnMax = 200 * time.Millisecond
)

// takeTurn waits for a turn to act. The context carries it, and the function gives it back if the pass still has it.
func (r *MetadataQuorumReconciler) takeTurn(ctx context.Context) (context.Context, func(), error) {
	giveBack, err := oneOf(ctx, r.turns)
	return context.WithValue(ctx, turnKey{}, func() { after(turnGrace, giveBack) }), giveBack, err
}

// takeCacheTurn waits for a turn to read the cache. The context carries it, and it ends by itself.
func (r *MetadataQuorumReconciler) takeCacheTurn(ctx context.Context) (context.Context, error) {
	giveBack, err := oneOf(ctx, r.cacheTurns)
	if err != nil {
		return nil, err
	}
	after(cacheTurnMax, giveBack)
	return context.WithValue(ctx, turnKey{}, giveBack), nil
}

// oneOf waits for one of some turns; of nil there are enough. The function gives it back, and may be called again.
func oneOf(ctx context.Context, turns chan struct{}) (func(), error) {
	if turns == nil {
		return func() {}, nil
	}
	select {
	case turns <- struct{}{}:
		return sync.OnceFunc(func() { <-turns }), nil
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for a turn: %w", ctx.Err())
	}
}

func after(d time.Duration, f func()) {
	time.AfterFunc(d, f) //nolint:forbidigo // it decides nothing; its tests run in virtual time
}

// turnKey is for what ends the turn of a pass when it asks the members.
type turnKey struct{}

// endTurnSoon tells the turn, if the pass has one, that the members are asked now.
func endTurnSoon(ctx context.Context) {
	if end, ok := ctx.Value(turnKey{}).(func()); ok {
		end()
	}
}
