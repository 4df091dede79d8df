package server_test

import (
	goflag "flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

var flagChurns = goflag.Uint64("churns", 1, "how many seeds TestReadersSurviveChurn runs")

// Whatever happens to the members, each consumer has the next record within 15 s. The franz-go of go.mod never leaves a dead
// observer by itself. make interop-versions checks the same with the other libraries, in real time.
func TestReadersSurviveChurn(t *testing.T) {
	for seed := range *flagChurns {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := memquorum.Start(t, memquorum.Options{Voters: 3, Observers: 2})
				c := &churn{audience: newAudience(t, q), random: rand.New(rand.NewPCG(seed, 0))}
				c.write()
				c.addReaders(3)
				c.addReaders(1, kgo.SoftwareNameAndVersion("kgo", "v1.20.7"))
				c.addOwnReaders(1)
				for range 6 {
					c.round()
				}
			})
		})
	}
}

type churn struct {
	*audience
	random *rand.Rand
}

// round changes the members a few times while the readers are busy, idle or paused.
func (c *churn) round() {
	c.sleep(10 * time.Second)
	state := []string{"busy", "idle", "paused"}[c.random.IntN(3)]
	c.idle.Store(state == "idle")
	c.paused.Store(state == "paused")
	if state != "busy" {
		time.Sleep(12 * time.Second) // members no longer count a paused reader
	}
	var events []string
	for range 1 + c.random.IntN(3) {
		c.sleep(4 * time.Second)
		events = append(events, c.changeMember())
	}
	c.idle.Store(false)
	c.paused.Store(false)
	next, began := c.written.Load()+2, time.Now()
	for i, read := range c.read {
		for read.Load() < next {
			if time.Since(began) > 15*time.Second {
				c.t.Fatalf("15 s after %q, %s reader %d has %d of %d records", events, state, i, read.Load(), c.written.Load())
			}
			time.Sleep(200 * time.Millisecond)
		}
	}
}

func (c *churn) sleep(limit time.Duration) { time.Sleep(time.Duration(c.random.Int64N(int64(limit)))) }

// changeMember adds, restarts or ends an observer, or restarts the leader. It returns what it did.
func (c *churn) changeMember() string {
	observers := c.q.Members[3:]
	running := slices.DeleteFunc(slices.Clone(observers), func(m *memquorum.Member) bool { return !m.Running() })
	choice, kill := c.random.IntN(6), c.random.IntN(2) == 0
	var m *memquorum.Member
	switch {
	case choice == 0:
		m = c.q.Leader()
		defer m.Start()
	case choice == 1 || len(running) == 0:
		m = c.q.Add(raft.NodeID(1000 + len(observers)))
	case choice == 2:
		m = observers[c.random.IntN(len(observers))]
	default:
		m = running[c.random.IntN(len(running))]
	}
	if !m.Running() {
		m.Start()
		return fmt.Sprint("start ", m.ID)
	}
	if kill {
		m.Kill()
		return fmt.Sprint("kill ", m.ID)
	}
	m.Stop()
	return fmt.Sprint("stop ", m.ID)
}
