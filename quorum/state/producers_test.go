package state

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

func batch(id int64, epoch int16, sequence, records int32) Batch {
	return Batch{ProducerID: id, ProducerEpoch: epoch, BaseSequence: sequence, Records: records}
}

func at(b Batch, base int64) Batch {
	b.BaseOffset, b.LastOffset = base, base+int64(b.Records)-1
	return b
}

// appended returns the producer state after these batches, appended in order from offset 0.
func appended(o Options, batches ...Batch) *Producers {
	p := New(o, 0)
	base := int64(0)
	for _, b := range batches {
		p.Append(0, at(b, base))
		base += int64(b.Records)
	}
	return p
}

func TestCheck(t *testing.T) {
	six := []Batch{batch(7, 0, 0, 1), batch(7, 0, 1, 1), batch(7, 0, 2, 1), batch(7, 0, 3, 1), batch(7, 0, 4, 1), batch(7, 0, 5, 3)}
	tests := []struct {
		name string
		log  []Batch
		send Batch
		want Decision
	}{
		{"without producer id everything is new", six, batch(NoProducer, -1, -1, 1), Decision{}},
		{"unknown producer begins at 0", nil, batch(7, 0, 0, 4), Decision{}},
		{"unknown producer begins elsewhere: it has been forgotten", nil, batch(7, 0, 1, 1), Decision{}},
		{"next in sequence", six, batch(7, 0, 8, 1), Decision{}},
		{"the newest again", six, batch(7, 0, 5, 3), Decision{Verdict: Duplicate, BaseOffset: 5, LastOffset: 7}},
		{"the fifth newest again", six, batch(7, 0, 1, 1), Decision{Verdict: Duplicate, BaseOffset: 1, LastOffset: 1}},
		{"the sixth newest again", six, batch(7, 0, 0, 1), Decision{Verdict: Refuse, Error: raft.OutOfOrderSequence}},
		{"same first, other last sequence", six, batch(7, 0, 5, 2), Decision{Verdict: Refuse, Error: raft.OutOfOrderSequence}},
		{"a gap", six, batch(7, 0, 9, 1), Decision{Verdict: Refuse, Error: raft.OutOfOrderSequence}},
		{"newer epoch begins at 0", six, batch(7, 1, 0, 1), Decision{}},
		{"newer epoch begins elsewhere", six, batch(7, 1, 8, 1), Decision{Verdict: Refuse, Error: raft.OutOfOrderSequence}},
		{"older epoch", []Batch{batch(7, 2, 0, 1)}, batch(7, 1, 1, 1), Decision{Verdict: Refuse, Error: raft.InvalidProducerEpoch}},
		{"sequences go round", []Batch{batch(7, 0, math.MaxInt32-1, 3)}, batch(7, 0, 1, 1), Decision{}},
		{"sequences go round at the border", []Batch{batch(7, 0, math.MaxInt32-1, 2)}, batch(7, 0, 0, 1), Decision{}},
		{"a duplicate that went round", []Batch{batch(7, 0, math.MaxInt32-1, 3)}, batch(7, 0, math.MaxInt32-1, 3), Decision{Verdict: Duplicate, BaseOffset: 0, LastOffset: 2}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			got := appended(Options{}, test.log...).Check(0, test.send)
			if (got.Verdict == Refuse) != (got.Message != "") {
				t.Errorf("a refusal, and only a refusal, has a message; got %+v", got)
			}
			got.Message = ""
			if got != test.want {
				t.Errorf("Check(%+v) = %+v, want %+v", test.send, got, test.want)
			}
		})
	}
}

func TestProposalsCountBeforeTheyAreAppended(t *testing.T) {
	p := appended(Options{}, batch(7, 0, 0, 2))
	p.Propose(11, batch(7, 0, 2, 1))
	p.Propose(12, batch(7, 0, 3, 1))
	if d := p.Check(0, batch(7, 0, 2, 1)); d.Verdict != DuplicateInFlight || d.Original != 11 {
		t.Errorf("retry of a batch in flight: got %+v, want duplicate of request 11", d)
	}
	if d := p.Check(0, batch(7, 0, 4, 1)); d.Verdict != Accept {
		t.Errorf("third in flight: got %+v, want Accept", d)
	}
	p.Append(0, at(batch(7, 0, 2, 1), 2))
	p.Drop(11, 7)
	p.Drop(12, 7) // refused
	if d := p.Check(0, batch(7, 0, 3, 1)); d.Verdict != Accept {
		t.Errorf("after the refusal of 3 it may come again: got %+v", d)
	}
	if len(p.pending) != 0 {
		t.Errorf("proposals left behind: %v", p.pending)
	}
}

// A client retries a batch that got a transient error, while its later batches are already in flight.
// If the leader accepted those first, the retry would be out of order forever, which is fatal for the
// client.
func TestRefusedBatchComesFirst(t *testing.T) {
	now := raft.Instant(time.Minute)
	for _, test := range []struct {
		name  string
		log   []Batch
		first int32
		late  Decision // the decision for the second batch after the hold has expired
	}{
		{"of a new producer", nil, 0, Decision{}},
		{"of a known one", []Batch{batch(7, 0, 0, 4)}, 4, Decision{Verdict: Refuse, Error: raft.OutOfOrderSequence}},
		{"where sequences go round", []Batch{batch(7, 0, math.MaxInt32-1, 2)}, 0, Decision{Verdict: Refuse, Error: raft.OutOfOrderSequence}},
	} {
		t.Run(test.name, func(t *testing.T) {
			p := appended(Options{}, test.log...)
			one, two := batch(7, 0, test.first, 2), batch(7, 0, test.first+2, 1)
			send := func(at raft.Instant, b Batch, want Decision) {
				t.Helper()
				got := p.Check(at, b)
				got.Message = ""
				if got != want {
					t.Errorf("after %v sequence %d: %+v, want %+v", time.Duration(at-now), b.BaseSequence, got, want)
				}
			}
			p.Propose(11, one)
			p.Propose(12, two)
			p.Refused(now, 11, 7)
			p.Refused(now, 12, 7)
			again := Decision{Verdict: Refuse, Error: raft.NotEnoughReplicas}
			for range maxInFlightAfter {
				send(now.Add(time.Minute), two, again) // the leader was frozen
			}
			send(now.Add(holdMin-1), two, again)
			send(now.Add(holdMin), two, test.late)

			send(now, one, Decision{})
			p.Propose(13, one)
			send(now, two, Decision{}) // both are in flight
			p.Append(now, at(one, 10))
			p.Drop(13, 7)
			send(now, two, Decision{})
		})
	}
}

func TestRefusalsAreForgotten(t *testing.T) {
	p := New(Options{MaxProducers: 100}, 0)
	for i := range int64(1000) {
		p.Propose(raft.RequestID(i), batch(i, 0, 0, 1))
		p.Refused(raft.Instant(i)*raft.Instant(holdMax/10), raft.RequestID(i), i)
	}
	if len(p.refused.first) > 11 {
		t.Errorf("%d refusals are known; those of the last ten would do", len(p.refused.first))
	}
	for i := range int64(1000) {
		p.Propose(raft.RequestID(i), batch(i, 0, 0, 1))
		p.Refused(raft.Instant(time.Hour), raft.RequestID(i), i)
	}
	if len(p.refused.first) > 100 {
		t.Errorf("%d refusals are known at once, want at most as many as producers, 100", len(p.refused.first))
	}
}

func TestExpiryGoesByOwnClock(t *testing.T) {
	p := New(Options{Expiration: time.Hour}, 0)
	p.Append(0, at(batch(1, 0, 0, 1), 0))
	p.Append(raft.Instant(30*time.Minute), at(batch(2, 0, 0, 1), 1))
	now := raft.Instant(time.Hour)
	if d := p.Check(now, batch(1, 0, 0, 1)); d.Verdict != Accept {
		t.Errorf("a retry by a producer that was silent for an hour: got %+v, want Accept: nothing is known of it", d)
	}
	if d := p.Check(now, batch(2, 0, 0, 1)); d.Verdict != Duplicate {
		t.Errorf("a retry by a producer that was silent for half an hour: got %+v, want Duplicate", d)
	}
}

func TestNumberOfProducersIsBounded(t *testing.T) {
	p := New(Options{MaxProducers: 3}, 0)
	for id := range int64(10) {
		p.Append(0, at(batch(id, 0, 0, 1), id))
	}
	if p.Len() != 3 {
		t.Fatalf("remembered %d producers, want 3", p.Len())
	}
	if d := p.Check(0, batch(7, 0, 1, 1)); d.Verdict != Accept {
		t.Errorf("one of the newest three: %+v", d)
	}
}

func TestTruncateTellsWhenItCannot(t *testing.T) {
	p := New(Options{MaxUndo: 4}, 0)
	for i := range int64(10) {
		p.Append(0, at(batch(1, 0, int32(i), 1), i))
	}
	if p.Truncate(2) {
		t.Error("Truncate(2) with four batches of undo after offset 10 reported true")
	}
	p.Committed(9)
	if p.Truncate(8) {
		t.Error("Truncate below the high watermark reported true")
	}
	if !p.Truncate(9) {
		t.Error("Truncate at the high watermark reported false")
	}
}

// boundary draws a batch's base offset, or the log's end, at or above from.
func boundary(r *rand.Rand, log []Batch, from int64) int64 {
	var all []int64
	for _, b := range log {
		if b.LastOffset >= from {
			all = append(all, b.BaseOffset, b.LastOffset+1)
		}
	}
	if len(all) == 0 {
		return from
	}
	return all[r.IntN(len(all))]
}

// After any appends and truncations, the state equals that of a replica that has read the remaining
// log from its start.
func TestTruncationEqualsRebuild(t *testing.T) {
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 1))
		p := New(Options{}, 0)
		var log []Batch
		end, committed := int64(0), int64(0)
		for range 200 {
			switch {
			case r.IntN(10) > 0 || end == committed:
				b := batch(int64(r.IntN(4)), int16(r.IntN(2)), int32(r.IntN(6)), int32(1+r.IntN(3)))
				b = at(b, end)
				p.Append(0, b)
				log, end = append(log, b), b.LastOffset+1
			case r.IntN(3) == 0:
				committed = boundary(r, log, committed)
				p.Committed(committed)
			default:
				cut := boundary(r, log, committed)
				log = slices.DeleteFunc(log, func(b Batch) bool { return b.BaseOffset >= cut })
				end = cut
				if !p.Truncate(cut) {
					t.Fatalf("seed %d: Truncate(%d) with high watermark %d reported false", seed, cut, committed)
				}
			}
			fresh := New(Options{}, 0)
			for _, b := range log {
				fresh.Append(0, b)
			}
			for id := range int64(4) {
				for epoch := range int16(2) {
					for sequence := range int32(9) {
						ask := batch(id, epoch, sequence, 1)
						if got, want := p.Check(0, ask), fresh.Check(0, ask); got != want {
							t.Fatalf("seed %d, log of %d: Check(%+v) = %+v, a rebuilt memory says %+v", seed, len(log), ask, got, want)
						}
					}
				}
			}
		}
	}
}

// A new producer's first batches went to a member that is not the leader, and its next ones arrive at
// the new leader.
func TestANewLeaderWaitsForAProducersFirstBatch(t *testing.T) {
	const early, late = raft.Instant(time.Second), raft.Instant(2 * time.Minute)
	for name, c := range map[string]struct {
		at        raft.Instant
		sequences []int32
		taken     []int32
	}{
		"they are repeated in order":        {early, []int32{2, 3, 0, 1, 2, 3}, []int32{0, 1, 2, 3}},
		"a forgotten producer repeats once": {early, []int32{2, 3, 2, 3}, []int32{2, 3}},
		"and later not at all":              {late, []int32{2, 3}, []int32{2, 3}},
		"nor does one that begins":          {early, []int32{0, 1}, []int32{0, 1}},
	} {
		p := New(Options{}, 0)
		p.Propose(99, Batch{ProducerID: 9, BaseSequence: 2, Records: 1})
		p.Refused(0, 99, 9) // as a follower, which does not count
		p.BecameLeader(1)
		var taken []int32
		for i, sequence := range c.sequences {
			b := Batch{ProducerID: 9, BaseSequence: sequence, Records: 1}
			if d := p.Check(c.at, b); d.Verdict == Accept {
				p.Propose(raft.RequestID(i), b)
				taken = append(taken, sequence)
			} else if d.Error != raft.NotEnoughReplicas {
				t.Errorf("%s: sequence %d gets %+v, which no client repeats", name, sequence, d)
			}
		}
		if !slices.Equal(taken, c.taken) {
			t.Errorf("%s: took %v, want %v", name, taken, c.taken)
		}
	}
}
