package state

import (
	"maps"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// The batches behind a refused one were on their way when it was refused; its sender stops as soon as it hears of that, and
// begins again with the refused one. But it may also give that one up, so they are not held off for ever. Time alone does not
// show that they have all come: the leader may have been frozen meanwhile, or the network.
const (
	holdMin          = 5 * time.Second // they are held off for so long
	maxInFlightAfter = 4               // … and until so many have come
	holdMax          = 5 * time.Minute // … but no longer than this
)

// refusals are the batches that were refused a moment ago for a reason that passes.
//
// A client has up to five batches in flight. If the first is refused and the second taken, the first comes too late: for
// librdkafka that is a fatal error, and kafka-python gives the message up. Of a producer that is known the gap shows. Of
// one that is not known any sequence may be the next, since it may have been forgotten, so what is missing must be noted.
type refusals struct {
	first map[int64]refusal // the lowest sequence of each producer
	sweep raft.Instant      // when to look for old ones next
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

// add remembers a batch, unless an earlier one is missing already; of at most so many producers.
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

// once notes a batch, and reports whether that is its first refusal since then. Without room for the note it reports false, for
// the repeat could not be recognised.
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

// missing reports whether an earlier batch of the same producer has to come first, and its sequence.
func (r *refusals) missing(now raft.Instant, b Batch) (sequence int32, yes bool) {
	f, known := r.first[b.ProducerID]
	if !known || f.expired(now) || f.epoch != b.ProducerEpoch || !sequenceAfter(b.BaseSequence, f.sequence) {
		return 0, false
	}
	f.heldOff++
	r.first[b.ProducerID] = f
	return f.sequence, true
}

// sequenceAfter reports whether sequence a comes after b. Sequences go round, so the shorter way counts.
func sequenceAfter(a, b int32) bool {
	d := (a - b) & (1<<31 - 1)
	return d > 0 && d < 1<<30
}
