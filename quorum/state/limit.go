package state

import (
	"errors"
	"fmt"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// Above MaxProducers, every replica forgets the producer that has been idle the longest. A retry of
// that producer would be stored again, and could replace a later value. So the leader accepts no batch
// that could push out an active producer, which is one that has written within activePeriod. Followers
// need no such rule: they see the same batches in the same order, and so forget the same producers.

// activePeriod covers most retries of a batch. Some clients retry without a limit.
const activePeriod = 5 * time.Minute

// ErrTooManyProducers is the cause of a Decision that refuses a batch for that reason.
var ErrTooManyProducers = errors.New("the quorum is at its limit of producers")

// Replay is Append for a batch that may be old: one that was stored before a restart, or that a
// follower has fetched. Without its age, all producers of the last day would be active after a
// restart or a catch-up, and could keep new ones out.
//
// A client's clock may be wrong. So a batch is never older than the one before it, and a timestamp
// in the future counts for nothing.
func (p *Producers) Replay(now raft.Instant, age time.Duration, b Batch) {
	if age < 0 || age > activePeriod {
		age = activePeriod
	}
	activeUntil := now.Add(activePeriod - age)
	if newest := p.byAge.Back(); newest != nil {
		activeUntil = max(activeUntil, newest.Value.(*producer).activeUntil)
	}
	p.append(now, activeUntil, b)
}

// hasRoomFor reports whether a batch of a producer can be appended without pushing out an active one.
func (p *Producers) hasRoomFor(now raft.Instant, id int64) bool {
	// Each producer with a batch in flight may take a place too, or become active.
	mustBeIdle := p.Len() + len(p.pending) + 1 - p.options.MaxProducers
	if p.options.MaxProducers <= 0 || mustBeIdle <= 0 {
		return true
	}
	if known := p.find(id); (known != nil && now < known.activeUntil) || len(p.pending[id]) > 0 {
		return true
	}

	for element := p.byAge.Front(); mustBeIdle > 0; element = element.Next() {
		if element == nil || now < element.Value.(*producer).activeUntil {
			return false
		}
		mustBeIdle--
	}
	return true
}

// refuseForLimit also remembers the batch, so that its producer's later ones do not overtake it.
func (p *Producers) refuseForLimit(now raft.Instant, b Batch) Decision {
	p.refused.add(now, b, p.options.MaxProducers)
	cause := fmt.Errorf("%w: %d have written within %v: retry later, and reuse producers instead of starting one for each write",
		ErrTooManyProducers, p.options.MaxProducers, activePeriod)
	return Decision{Verdict: Refuse, Error: raft.NotEnoughReplicas, Message: cause.Error(), Cause: cause}
}
