package replica

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

const crowdLinger = 10 * time.Millisecond

// followedBy returns a sole voter that has just responded to the given number of waiting readers.
func followedBy(t *testing.T, readers int, linger time.Duration) *driver {
	t.Helper()
	d := newDriver(t, 1)
	d.r.cfg.Raft.FetchLinger, d.r.cfg.MaxParkedReads = linger, 1000
	d.pass(10 * time.Second)
	d.produce(d.batch(-1, -1, 1), 0)
	var ids []raft.RequestID
	for range readers {
		ids = append(ids, d.read(d.r.TopicEnd(), 1, time.Second))
	}
	d.produce(d.batch(-1, -1, 1), 0)
	for _, id := range ids {
		answer[ReadResult](d, id) // the first record after an idle period is not delayed
	}
	return d
}

func TestManyReadersAreAnsweredTogether(t *testing.T) {
	for _, c := range []struct {
		readers      int
		linger, want time.Duration
	}{
		{19, crowdLinger, 0},
		{20, crowdLinger, 10 * time.Millisecond},
		{100, crowdLinger, 50 * time.Millisecond},
		{900, crowdLinger, 100 * time.Millisecond},
		{100, 0, 0},
	} {
		d := followedBy(t, c.readers, c.linger)
		from := d.r.TopicEnd()
		early := d.read(from, 1, time.Second)
		d.produce(d.batch(-1, -1, 1), 0)
		late := d.read(from, 1, time.Second)
		waited := time.Duration(0)
		for ; waited < time.Second && !d.answered(early) && !d.answered(late); waited += time.Millisecond {
			d.pass(time.Millisecond)
		}
		if waited != c.want {
			t.Errorf("%d readers, linger %v: answered after %v, want %v", c.readers, c.linger, waited, c.want)
		}
		for _, id := range []raft.RequestID{early, late} {
			if first, _ := offsets(t, answer[ReadResult](d, id).Records); first != from {
				t.Errorf("%d readers: records from %d, want %d", c.readers, first, from)
			}
		}
	}
}

func TestReadsThatAreNotThrottled(t *testing.T) {
	d := followedBy(t, 100, crowdLinger)
	from := d.r.TopicEnd()
	hurried := d.read(from, 1, time.Millisecond)
	d.produce(d.batch(-1, -1, 1), 0)
	behind, impatient := d.read(from-1, 1, time.Second), d.read(from, 1, 0)
	d.pass(time.Millisecond)
	for who, id := range map[string]raft.RequestID{"catches up": behind, "allows no wait": impatient, "allows a short wait": hurried} {
		if _, last := offsets(t, answer[ReadResult](d, id).Records); last != from {
			t.Errorf("the consumer that %s got records up to %d, want %d", who, last, from)
		}
	}
	if got := answer[ReadResult](d, d.read(from+100, 1, time.Second)); got.Error != raft.OffsetOutOfRange {
		t.Errorf("a read beyond the end got error %d, want %d", got.Error, raft.OffsetOutOfRange)
	}
}
