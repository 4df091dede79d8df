package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/state"
)

func TestTheLimitOfProducersLastsFiveMinutesThroughRestarts(t *testing.T) {
	d := newDriver(t, 1)
	d.pass(10 * time.Second)
	send := func(producer int64) ProduceResult {
		return answer[ProduceResult](d, d.produce(d.batch(producer, 0, 1), 0))
	}
	first := send(0)
	for producer := range int64(100) {
		if got := send(producer); got.Error != raft.NoError {
			t.Fatalf("producer %d: %+v", producer, got)
		}
	}
	restartAt := func(sinceWrites time.Duration) {
		d.wall = sinceWrites
		d.reopen()
		d.pass(10 * time.Second)
	}

	for _, when := range []string{"before a restart", "after a restart"} {
		if got := send(100); got.Error != raft.NotEnoughReplicas || !errors.Is(got.Cause, state.ErrTooManyProducers) || !got.NotAppended {
			t.Errorf("%s, a new producer got %+v", when, got)
		}
		if got := send(0); got.Error != raft.NoError || got.BaseOffset != first.BaseOffset {
			t.Errorf("%s, the oldest producer's retry got %+v, want the offset %d", when, got, first.BaseOffset)
		}
		restartAt(4 * time.Minute)
	}

	restartAt(5 * time.Minute)
	if got := send(100); got.Error != raft.NoError {
		t.Errorf("a restart has made idle producers active: %+v", got)
	}
}

// The driver's limit is 100 producers.
func TestAFollowerTellsActiveProducersFromOldOnes(t *testing.T) {
	const hoursAgo, slightlyAhead, hoursAhead = -2 * time.Hour, time.Second, 2 * time.Hour
	for name, c := range map[string]struct {
		away       time.Duration // since the follower had all records; -1: it has just started
		timestamp  time.Duration // of the batches, from now
		wantActive bool
	}{
		"old batches after a start":      {away: -1, timestamp: hoursAgo},
		"old batches after a partition":  {away: 3 * time.Hour, timestamp: hoursAgo},
		"a fast clock, after a start":    {away: -1, timestamp: hoursAhead},
		"recent batches after a start":   {away: -1, timestamp: -time.Minute, wantActive: true},
		"a slow clock, while it follows": {timestamp: hoursAgo, wantActive: true},
		"a fast clock, while it follows": {timestamp: slightlyAhead, wantActive: true},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t, 3)
			fetch := d.follow(6)
			if c.away >= 0 {
				d.respond(fetch, 6, nil, 0)
				d.now = d.now.Add(c.away)
				fetch = d.follow(7)
			}
			epoch := d.r.Status().Election.Epoch

			var records []byte
			timestamp := d.r.cfg.Wall().Add(c.timestamp).UnixMilli()
			for id := range int64(100) {
				b := record.NewBuilder(timestamp, record.None).Producer(id, 0, 0)
				raw, err := b.Append(timestamp, []byte("k"), []byte("v")).Build(id, epoch)
				if err != nil {
					t.Fatal(err)
				}
				records = append(records, raw...)
			}
			d.respond(fetch, epoch, records, 100)

			decision := d.r.producers.Check(d.now, state.Batch{ProducerID: 100, Records: 1})
			if active := errors.Is(decision.Cause, state.ErrTooManyProducers); active != c.wantActive || d.r.producers.Len() != 100 {
				t.Errorf("%d producers are active: %t, want 100 and %t", d.r.producers.Len(), active, c.wantActive)
			}
		})
	}
}
