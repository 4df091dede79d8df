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

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// A static voter whose volume is not mounted must not vote. It exits if the leader remembers it, and
// waits while there is no leader. A quorum whose directories are all empty forms by itself.
func TestAStaticVoterOnAnEmptyDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, static: true}
		c.form(3, 0, "cluster.id="+testCluster)
		empty := func(m *testMember) {
			c.removeAll(m.dir)
		}
		leader := c.leader()
		c.append(c.client(), keyed("a", "1"))
		unmounted, other := c.members[(leader.id+1)%3], c.members[(leader.id+2)%3]

		c.killMember(unmounted)
		empty(unmounted)
		c.start(unmounted)
		var fatal *Fatal
		if err := c.wait(unmounted); !errors.As(err, &fatal) || fatal.Token != NotFormatted || !strings.Contains(fatal.Message, "mounted") {
			t.Fatalf("a voter that the leader knows from another directory ended with %v, want %s and what to look at", err, NotFormatted)
		}

		c.killMember(leader)
		c.killMember(other)
		c.start(other)
		c.start(unmounted)
		c.await("it to wait for a leader", func() bool {
			_, why := c.health(unmounted, "/readyz")
			return strings.Contains(why, "mounted") && strings.Contains(why, "no leader says")
		})
		c.start(leader)
		c.leader()
		if got := c.readAll(1); string(got[0].Value) != "1" {
			t.Errorf("read %q, want what was acknowledged", got[0].Value)
		}

		for _, m := range c.members {
			c.killMember(m)
			empty(m)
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
			m.start()
		}
		s.await()
		for _, m := range s.members {
			m.end(true)
		}
		unmounted := s.members[:2]
		for _, m := range unmounted {
			m.unmountedDisk, m.disk = m.disk, vfs.NewMem()
			m.start()
		}
		wait := func(want string) {
			time.Sleep(time.Minute)
			for _, m := range unmounted {
				if _, err := storage.ReadMeta(m.disk, "/data"); err == nil {
					s.errorf("%v has formatted the empty directory in the place of its volume", m)
				} else if _, why := m.process.ready(); !strings.Contains(why, want) || !strings.Contains(why, "quorum format") {
					s.errorf("%v says %q, want %q and the way out", m, why, want)
				}
			}
		}
		wait("no answer from node 2.")
		s.members[2].start()
		wait("no leader says")
		for _, m := range unmounted {
			m.mount()
			m.start()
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
					m.start()
					time.Sleep(gap)
				}
			})
		})
	}
}

func TestFormatLetsStaticVotersBeginWithoutTheLast(t *testing.T) {
	withStaticVoters(t, func(s *worldQuorum) {
		for _, m := range s.members[:2] {
			m.start()
			time.Sleep(time.Second)
			if err := storage.Format(m.disk, "/data", storage.FormatOptions{ClusterID: s.cluster, NodeID: raft.NodeID(m.id)}); err != nil {
				s.errorf("format %v while it waits: %v", m, err)
			}
		}
		if time.Sleep(10 * time.Second); s.acks() == 0 {
			s.errorf("two of three are formatted, and acknowledge nothing")
		}
		s.members[2].start()
	})
}

// withStaticVoters runs a scenario on three static voters with empty disks, while a client appends.
// Afterwards the quorum must become healthy and have all acknowledged records.
func withStaticVoters(t *testing.T, story func(*worldQuorum)) {
	synctest.Test(t, func(t *testing.T) {
		s := newWorld(t, 1).quorums[0]
		s.static = true
		for _, m := range s.members {
			m.disk = vfs.NewMem()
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

func TestWhetherAStaticVoterIsNew(t *testing.T) {
	const orFormat = ". To start a new member without an answer from all voters, run `quorum format`"
	var voters raft.VoterSet
	for id := range raft.NodeID(5) {
		voters = append(voters, raft.Voter{Key: raft.ReplicaKey{ID: id}})
	}
	table := func(mine raft.UUID) *wire.MemberTable {
		return &wire.MemberTable{Members: []wire.Member{{Key: raft.ReplicaKey{ID: 0, DirectoryID: mine}}}}
	}
	for name, test := range map[string]struct {
		words    []word
		isNew    bool
		why, err string
	}{
		"all are new":                 {words: []word{{voter: 1}, {voter: 2}, {voter: 3}, {voter: 4}}, isNew: true},
		"one may come yet":            {words: []word{{voter: 1}, {voter: 2}, {voter: 4}}, why: "no answer from node 3" + orFormat},
		"most are new":                {words: []word{{voter: 1}, {voter: 4}}, why: "no answer from node 2 3" + orFormat},
		"too few come":                {words: []word{{voter: 1}}, why: "no answer from node 2 3 4" + orFormat},
		"one is not new":              {words: []word{{voter: 1}, {voter: 2}, {voter: 3}, {voter: 4, epoch: 7}}, why: "the quorum is at epoch 7, and no leader says that this member is new. If it is, or if its data is lost for good, run `quorum format`"},
		"a leader goes on without it": {words: []word{{voter: 1, epoch: 7, table: table(raft.UUID{})}, {voter: 2, epoch: 7}, {voter: 3, epoch: 7}, {voter: 4}}, isNew: true},
		"one may know a later leader": {words: []word{{voter: 1, epoch: 7, table: table(raft.UUID{})}, {voter: 2, epoch: 7}, {voter: 3, epoch: 7}}, why: "no answer from node 4" + orFormat},
		"a leader remembers it":       {words: []word{{voter: 1, epoch: 7, table: table(raft.UUID{1})}}, err: "node 0 has run on another"},
		"a leader was there before":   {words: []word{{voter: 1, epoch: 6, table: table(raft.UUID{})}, {voter: 2, epoch: 7}}, why: "the quorum is at epoch 7, and no leader says that this member is new. If it is, or if its data is lost for good, run `quorum format`"},
		"voters have directory ids":   {words: []word{{voter: 1, epoch: 7, level: 1, table: table(raft.UUID{1})}}, isNew: true},
	} {
		isNew, why, err := judge(test.words, voters, 0)
		if isNew != test.isNew || why != test.why || (err != nil) != (test.err != "") || err != nil && !strings.Contains(err.Error(), test.err) {
			t.Errorf("%s: new %t, waits for %q, error %v; want %t, %q, %q", name, isNew, why, err, test.isNew, test.why, test.err)
		}
	}
}
