package replica

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

type fixedReaders struct {
	tables     int
	othersFull bool
}

func (f fixedReaders) TablesWithoutNext(raft.Instant) int { return f.tables }
func (f fixedReaders) OthersHaveRoom() bool               { return !f.othersFull }

func TestDrainEnds(t *testing.T) {
	serve := func(d *driver) { d.respond(d.fetch(), 1, nil, 1) }
	stuck := fixedReaders{tables: 1}
	for name, c := range map[string]struct {
		stop   Stop
		leader func(*driver) // runs every 100 ms
		reason string
		after  time.Duration
	}{
		"without Tables": {
			stop: Stop{Readers: fixedReaders{}}, leader: serve,
			reason: "all have their next connection", after: time.Second,
		},
		"at its limit": {
			stop: Stop{Readers: stuck}, leader: serve,
			reason: "the time limit has passed", after: 30 * time.Second,
		},
		"at an explicit timeout": {
			stop: Stop{Readers: stuck, TimeoutIncludesDrain: true}, leader: serve,
			reason: "the time limit has passed", after: 5 * time.Second,
		},
		"if the others are full": {
			stop: Stop{Readers: fixedReaders{tables: 1, othersFull: true}}, leader: serve,
			reason: "no other member can take them", after: time.Second,
		},
		"if the member lags": {
			stop: Stop{Readers: stuck}, leader: func(d *driver) { d.respond(d.fetch(), 1, nil, 9) },
			reason: "this member lags", after: 4100 * time.Millisecond,
		},
		"if its fetches fail": {
			stop: Stop{Readers: stuck},
			leader: func(d *driver) {
				d.step(Core{Event: raft.Outcome{Correlation: d.fetch().Correlation, Failure: raft.Disconnected}})
			},
			reason: "this member has no leader", after: time.Second,
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t, 3)
			d.respond(d.follow(1), 1, logged(t, 0, 1)[0], 1)

			c.stop.Timeout = 5 * time.Second
			d.step(c.stop)
			for d.drain.EndReason == "" && time.Duration(d.now) < time.Minute {
				c.leader(d)
				d.pass(100 * time.Millisecond)
			}
			if d.drain.EndReason != c.reason || d.drain.Duration != c.after {
				t.Errorf("the drain is %+v, want its end after %v because %s", d.drain, c.after, c.reason)
			}
		})
	}
}
