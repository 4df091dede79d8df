package state

import (
	"maps"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// When the leader rejects a batch, later batches of the same producer may already be in flight, and
// the leader rejects those too. The client stops sending when it gets the error, and starts again from
// the rejected batch. But the client may also drop that batch, so the leader cannot reject the later
// ones forever. It counts them as well as waiting: elapsed time alone does not prove that they have
// all arrived, because the leader or the network may have been paused.
const (
	// holdMin is the shortest time for which the later batches are rejected.
	holdMin = 5 * time.Second
	// maxInFlightAfter is how many later batches a client can have in flight. Rejecting continues beyond
	// holdMin until that many have arrived.
	maxInFlightAfter = 4
	// holdMax is the longest time for which the later batches are rejected.
	holdMax = 5 * time.Minute
)

// refusals tracks the batches that were recently rejected with a retriable error.
//
// A client has up to five batches in flight. If the leader rejects the first and accepts the second,
// the retry of the first is out of order: librdkafka treats that as fatal, and kafka-python drops the
// message. For a known producer the leader sees the gap in the sequence numbers. An unknown producer
// may begin with any sequence number, so the leader must remember which batch is missing.
type refusals struct {
	first map[int64]refusal // each producer's rejected batch with the lowest sequence number
	sweep raft.Instant      // when to delete expired entries next
}

type refusal struct {
	epoch    int16
	sequence int32
	at       raft.Instant
	heldOff  int
}

func (f refusal) expired(now raft.Instant) bool {
	return now >= f.at.Add(holdMax) || now >= f.at.Add(holdMin) && f.heldOff >= maxInFlightAfter
}

// add remembers a rejected batch, unless an earlier batch of its producer is already missing. The
// argument most limits the number of producers that are tracked.
func (r *refusals) add(now raft.Instant, b Batch, most int) {
	if now >= r.sweep {
		r.sweep = now.Add(time.Second)
		full := most > 0 && len(r.first) >= most
		maps.DeleteFunc(r.first, func(_ int64, f refusal) bool { return f.expired(now) || full && now >= f.at.Add(holdMin) })
	}
	if r.first == nil {
		r.first = map[int64]refusal{}
	}
	f, known := r.first[b.ProducerID]
	switch {
	case known && !f.expired(now) && f.epoch == b.ProducerEpoch && sequenceAfter(b.BaseSequence, f.sequence):
		return
	case !known && most > 0 && len(r.first) >= most:
		return
	}
	r.first[b.ProducerID] = refusal{epoch: b.ProducerEpoch, sequence: b.BaseSequence, at: now}
}

// once remembers a batch as rejected, and reports whether this is its first rejection since the given
// time. It returns false if too many producers are tracked already, because the batch's retry could
// not be recognised.
func (r *refusals) once(since, now raft.Instant, b Batch, most int) bool {
	noted := func() bool {
		f, known := r.first[b.ProducerID]
		return known && f.at >= since && f.epoch == b.ProducerEpoch && f.sequence == b.BaseSequence
	}
	if noted() {
		return false
	}
	r.add(now, b, most)
	return noted()
}

// missing reports whether an earlier batch of the same producer must arrive first, and returns that
// batch's sequence number.
func (r *refusals) missing(now raft.Instant, b Batch) (sequence int32, yes bool) {
	f, known := r.first[b.ProducerID]
	if !known || f.expired(now) || f.epoch != b.ProducerEpoch || !sequenceAfter(b.BaseSequence, f.sequence) {
		return 0, false
	}
	f.heldOff++
	r.first[b.ProducerID] = f
	return f.sequence, true
}

// sequenceAfter reports whether sequence number a comes after b, allowing for wraparound.
func sequenceAfter(a, b int32) bool {
	d := (a - b) & (1<<31 - 1)
	return d > 0 && d < 1<<30
}
