package write

import (
	"math"
	"slices"
	"sync"
)

// A batch that the client has given up may still be on its way, in a proxy or at a stalled leader,
// and would replace the values of later writes. So its producer goes on with the next epoch. That
// fences the batch: a log that has a producer's batch takes none of its earlier epochs.
//
// Each write fences one producer. If several batches are given up at once, it takes as many writes.

// producer is an idempotent producer with at most one batch in flight.
type producer struct {
	id       int64 // the producer id that a member has issued; -1: none yet
	epoch    int16
	sequence int32 // the sequence number of the producer's next batch
}

// producerPool holds the idle producers of a Table or Log.
type producerPool struct {
	mu      sync.Mutex
	idle    []producer
	fencing []producer // they have given up a batch, and have appended none since
}

// take returns the producer for a new batch.
func (pool *producerPool) take() producer {
	pool.mu.Lock()
	defer pool.mu.Unlock()

	from := &pool.idle
	if len(pool.fencing) > 0 {
		from = &pool.fencing
	}
	n := len(*from)
	if n == 0 {
		return producer{id: -1}
	}
	p := (*from)[n-1]
	*from = slices.Delete(*from, n-1, n)
	return p
}

// committed takes back a producer whose batch had so many records.
func (pool *producerPool) committed(p producer, records int) {
	if p.epoch > math.MaxInt16/2 {
		return // replace it while it has nothing to fence, long before its epochs run out
	}
	p.sequence = int32((int64(p.sequence) + int64(records)) & math.MaxInt32)
	pool.put(p)
}

// gaveUp takes back a producer whose batch may still be appended.
func (pool *producerPool) gaveUp(p producer) {
	if p.epoch < math.MaxInt16 {
		pool.put(producer{id: p.id, epoch: p.epoch + 1})
	}
}

// put takes back a producer whose sequence number is unused.
func (pool *producerPool) put(p producer) {
	pool.mu.Lock()
	defer pool.mu.Unlock()

	switch {
	case p.id < 0:
	case p.epoch > 0 && p.sequence == 0:
		pool.fencing = append(pool.fencing, p)
	default:
		pool.idle = append(pool.idle, p)
	}
}
