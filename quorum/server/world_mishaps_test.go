package server

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// mishaps happen to a quorum of TestWorlds that is whole. In the chaos their outcome could not be judged: a member that nobody
// hears may rightly be replaced.
var mishaps = []func(*side){
	(*side).copyBesideRestart, (*side).copyOutOfSight, (*side).copyAll, (*side).useNodeID, (*side).cutReadReplica, (*side).strayToNeighbours,
	(*side).campaignAtNeighbours,
}

// leading is the leader of a quorum that is whole.
func (s *side) leading() *citizen {
	return s.members[max(s.members[0].process.view.Load().Leader, 0)]
}

// other is another member.
func (m *citizen) other() *citizen { return m.members[(m.id+1+m.dice.IntN(2))%3] }

// part cuts the network between two machines.
func (w *world) part(a, b *citizen, reset bool) {
	w.net.Cut(a.ip, b.ip, reset)
	w.net.Cut(b.ip, a.ip, reset)
}

// double is a new machine with the member's node id. It advertises a name of its own, or the member's.
func (m *citizen) double(disk *vfs.Mem) *citizen {
	m.doubles++
	c := &citizen{side: m.side, id: m.id, ip: netip.AddrFrom4([4]byte{10, 8, 0, m.doubles}), disk: disk, label: fmt.Sprintf(" (double %d)", m.doubles)}
	c.says = pick(m.world, []string{c.ip.String(), c.ip.String(), ""})
	return c
}

func (m *citizen) copied() *citizen { return m.double(m.disk.CrashClone(m.dice, 1)) }

// runCopies starts copies of disks whose members run. Each must end, and say why.
func (s *side) runCopies(copies ...*citizen) {
	for _, c := range copies {
		s.say("%v starts on a copy, and says that it is %q", c, c.says)
		c.start()
	}
	for _, c := range copies {
		select {
		case why := <-c.ended:
			if fatal, ok := errors.AsType[*Fatal](why); !ok || fatal.Token != raft.FatalReason(storage.DirLocked) {
				s.wrong("the copy %v ended: %v", c, why)
			}
			c.stop()
		case <-time.After(20 * time.Second):
			s.wrong("the copy %v runs beside its original", c)
			c.end(true)
		}
	}
}

// copyBesideRestart starts an older copy of a disk just when another voter comes back that has no more, and may reach nobody
// else. The two would be a majority without the newest records.
func (s *side) copyBesideRestart() {
	m := pick(s.world, []*citizen{s.leading(), pick(s.world, s.members)})
	back := m.other()
	s.say("%v ends for a while", back)
	back.end(true)
	c := m.copied()
	time.Sleep(time.Second)
	for _, o := range s.members {
		if o != back && s.dice.IntN(4) > 0 {
			s.part(back, o, false)
		}
	}
	back.start()
	s.runCopies(c)
}

// copyOutOfSight starts a copy that reaches everybody but its original. Its network may come up late.
func (s *side) copyOutOfSight() {
	m := pick(s.world, []*citizen{s.leading(), pick(s.world, s.members)})
	c, late := m.copied(), time.Duration(s.dice.IntN(2))*3*time.Second
	s.say("%v does not reach its original, and nobody for %v", c, late)
	for _, o := range s.members {
		if s.part(c, o, false); o != m {
			time.AfterFunc(late, func() {
				s.net.Heal(c.ip, o.ip)
				s.net.Heal(o.ip, c.ip)
			})
		}
	}
	s.runCopies(c)
}

// copyAll starts copies of all disks, as for a staging system.
func (s *side) copyAll() {
	s.runCopies(s.members[0].copied(), s.members[1].copied(), s.members[2].copied())
}

// useNodeID starts a process with a voter's node id on an empty disk, which wants to join. The voter must keep its place.
func (s *side) useNodeID() {
	m := pick(s.world, s.members)
	c := m.double(vfs.NewMem())
	if c.away = m.disk; !s.static {
		c.settings = "controller.quorum.auto.join.enable=true\ncluster.id=" + s.cluster
	}
	s.say("%v starts on an empty disk, and says that it is %q", c, c.says)
	c.start()
	time.Sleep(6 * time.Second)
	if !m.process.view.Load().IsVoter {
		s.wrong("%v runs, and has lost its place to a process with its node id", m)
	}
	c.end(true)
}

// strayToNeighbours restarts a member that reaches none of its own quorum, with a bootstrap server of the other. There the member
// with its node id may be down.
func (s *side) strayToNeighbours() {
	m, neighbours := pick(s.world, s.members), s.quorums[1-slices.Index(s.quorums, s)]
	s.say("%v starts alone, with a bootstrap server of %s", m, neighbours.name)
	m.end(true)
	for _, o := range s.members {
		if o != m {
			s.part(m, o, false)
		}
	}
	if s.dice.IntN(4) > 0 {
		neighbours.members[m.id].end(false)
	}
	m.servers = []string{neighbours.members[m.id].other().at(peersPort)}
	m.start()
	time.Sleep(8 * time.Second)
	s.heal()
	neighbours.await()
}

// campaignAtNeighbours cuts a member off, and the names of its voters lead to the other quorum, which goes through elections
// meanwhile. Nobody of its own quorum can tell it of a later epoch, or vote for it.
func (s *side) campaignAtNeighbours() {
	m, neighbours := s.leading().other(), s.quorums[1-slices.Index(s.quorums, s)]
	s.say("%v is cut off, and the names of its voters lead to %s", m, neighbours.name)
	epoch := m.process.view.Load().Election.Epoch
	m.end(false)
	for _, o := range s.members {
		if o != m {
			s.part(m, o, true)
			s.net.Redirect(o.at(peersPort), netip.AddrPortFrom(neighbours.members[o.id].ip, peersPort))
		}
	}
	m.start()
	for range 3 {
		leader := neighbours.leading()
		leader.end(false)
		leader.start()
		time.Sleep(3 * time.Second)
	}
	if now := m.process.view.Load().Election.Epoch; now != epoch {
		s.wrong("%v has gone from epoch %d to %d by the word of %s", m, epoch, now, neighbours.name)
	}
	neighbours.await()
}

// cutReadReplica cuts off the member at which the reader reads. The others are a majority, so the reader must get on.
func (s *side) cutReadReplica() {
	m := s.members[s.reader.at.Load()]
	s.say("%v is cut off, with its reader", m)
	for _, o := range s.members {
		if o != m {
			s.part(m, o, s.dice.IntN(2) == 0)
		}
	}
	time.Sleep(time.Second)
	end := m.process.view.Load().LogEnd.Offset
	for began := time.Now(); s.reader.offset.Load() <= end; time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			s.wrong("the reader is stuck at offset %d of node %d, a minute after %v was cut off", s.reader.offset.Load(), s.reader.at.Load(), m)
			return
		}
	}
}

// trustingReader follows the end of the topic. It trusts the member that it was sent to, until that answers with an error.
type trustingReader struct {
	at, offset atomic.Int64
}

func (r *trustingReader) run(ctx context.Context, s *side, rack string) {
	for ; ctx.Err() == nil; time.Sleep(300 * time.Millisecond) {
		at := r.at.Load()
		switch answer, err := s.read(s.members[at], r.offset.Load(), rack); {
		case err == nil && answer.PreferredReadReplica >= 0:
			r.at.Store(int64(answer.PreferredReadReplica))
		case err != nil || answer.ErrorCode != 0:
			r.at.Store((at + 1) % 3)
		default:
			r.offset.Store(max(r.offset.Load(), answer.HighWatermark))
		}
	}
}
