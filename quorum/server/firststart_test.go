package server

import (
	"context"
	"errors"
	mathrand "math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// A static voter whose volume is not mounted must not vote. It exits if the leader remembers it, and
// waits while there is no leader. A quorum whose directories are all empty forms by itself.
func TestAStaticVoterOnAnEmptyDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, static: true}
		c.form(3, 0, "cluster.id="+testCluster)
		leader := c.leader()
		c.append(c.client(), keyed("a", "1"))
		unmounted, other := c.members[(leader.ID+1)%3], c.members[(leader.ID+2)%3]

		c.killMember(unmounted)
		c.removeAll(unmounted.Dir)
		c.start(unmounted)
		var fatal *Fatal
		if err := unmounted.Wait(); !errors.As(err, &fatal) || fatal.Token != NotFormatted || !strings.Contains(fatal.Message, "mounted") {
			t.Fatalf("a voter that the leader knows from another directory ended with %v, want %s and what to look at", err, NotFormatted)
		}

		c.killMember(leader)
		c.killMember(other)
		c.start(other)
		c.start(unmounted)
		c.await("it to wait for a leader", func() bool {
			_, why := unmounted.Get("/readyz")
			return strings.Contains(why, "mounted") && strings.Contains(why, "no leader says")
		})
		c.start(leader)
		c.leader()
		if got := c.readAll(1); string(got[0].Value) != "1" {
			t.Errorf("read %q, want what was acknowledged", got[0].Value)
		}

		for _, m := range c.members {
			c.killMember(m)
			c.removeAll(m.Dir)
		}
		for _, m := range c.members {
			c.start(m)
		}
		c.leader()
	})
}

// After a power cut two of three come back without their volumes, and the third stays down for long.
func TestMostStaticVotersWithoutTheirVolumesBeginNoQuorum(t *testing.T) {
	withStaticVoters(t, func(s *worldQuorum) {
		for _, m := range s.members {
			m.Start()
		}
		s.await()
		for _, m := range s.members {
			m.end(true)
		}
		unmounted := s.members[:2]
		for _, m := range unmounted {
			m.unmountedDisk, m.Disk = m.Disk, vfs.NewMem()
			m.Start()
		}
		wait := func(want string) {
			time.Sleep(time.Minute)
			for _, m := range unmounted {
				if _, err := storage.ReadMeta(m.Disk, "/data"); err == nil {
					s.errorf("%v has formatted the empty directory in the place of its volume", m)
				} else if _, why := m.process.ready(); !strings.Contains(why, want) || !strings.Contains(why, "quorum format") {
					s.errorf("%v says %q, want %q and the way out", m, why, want)
				}
			}
		}
		wait("no answer from node 2.")
		s.members[2].Start()
		wait("no leader says")
		for _, m := range unmounted {
			m.mount()
			m.Start()
		}
	})
}

// The first voter formats its directory while the others still probe, and two may elect a leader
// before the third has heard from both.
func TestNewStaticVotersBeginAtOnceOrOneAfterAnother(t *testing.T) {
	for _, gap := range []time.Duration{0, 3 * time.Millisecond, 70 * time.Millisecond, firstStartEvery, 1100 * time.Millisecond, 30 * time.Second} {
		t.Run(gap.String(), func(t *testing.T) {
			withStaticVoters(t, func(s *worldQuorum) {
				for _, m := range s.members {
					m.Start()
					time.Sleep(gap)
				}
			})
		})
	}
}

func TestFormatLetsStaticVotersBeginWithoutTheLast(t *testing.T) {
	withStaticVoters(t, func(s *worldQuorum) {
		for _, m := range s.members[:2] {
			m.Start()
			time.Sleep(time.Second)
			if err := storage.Format(m.Disk, "/data", storage.FormatOptions{ClusterID: s.ClusterID, NodeID: m.ID}); err != nil {
				s.errorf("format %v while it waits: %v", m, err)
			}
		}
		if time.Sleep(10 * time.Second); s.acks() == 0 {
			s.errorf("two of three are formatted, and acknowledge nothing")
		}
		s.members[2].Start()
	})
}

// withStaticVoters runs a scenario on three static voters with empty disks, while a client appends.
// Afterwards the quorum must become healthy and have all acknowledged records.
func withStaticVoters(t *testing.T, story func(*worldQuorum)) {
	synctest.Test(t, func(t *testing.T) {
		s := newWorld(t, 1).quorums[0]
		s.Static = true
		for _, m := range s.members {
			m.Disk = vfs.NewMem()
		}
		ctx, stop := context.WithCancel(t.Context())
		var client sync.WaitGroup
		client.Go(func() {
			(&worldProducer{worldQuorum: s, ip: inspectorIP, rng: mathrand.New(mathrand.NewPCG(1, 3))}).run(ctx)
		})
		story(s)
		s.await()
		stop()
		client.Wait()
		if !t.Failed() {
			s.verify()
		}
		for _, m := range s.members {
			m.end(true)
		}
		if t.Failed() {
			t.Log(s.log.String())
		}
	})
}
