package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// scenarios run on a healthy quorum of TestWorlds. During the random faults their outcome could not be
// checked: an unreachable member may rightly be replaced.
var scenarios = []func(*worldQuorum){
	(*worldQuorum).copyDuringRestart, (*worldQuorum).copyOutOfSight, (*worldQuorum).copyAll, (*worldQuorum).useNodeID, (*worldQuorum).cutReadReplica, (*worldQuorum).strayToNeighbours,
	(*worldQuorum).campaignAtNeighbours,
}

// leading returns the leader of a healthy quorum.
func (s *worldQuorum) leading() *worldMember {
	return s.members[max(s.members[0].process.view.Load().Leader, 0)]
}

// other is another member.
func (m *worldMember) other() *worldMember { return m.members[(int(m.ID)+1+m.rng.IntN(2))%3] }

// partition cuts the network between two machines.
func (w *world) partition(a, b *worldMember, reset bool) {
	w.net.Cut(a.IP, b.IP, reset)
	w.net.Cut(b.IP, a.IP, reset)
}

// duplicate is a new machine with the member's node id. It advertises a name of its own, or the member's.
func (m *worldMember) duplicate(disk vfs.FS) *worldMember {
	m.duplicates++
	c := m.newMember(m.ID, netip.AddrFrom4([4]byte{10, 8, 0, m.duplicates}))
	c.Disk, c.label = disk, fmt.Sprintf(" (double %d)", m.duplicates)
	c.advertised = pick(m.world, []string{c.IP.String(), c.IP.String(), ""})
	return c
}

func (m *worldMember) copied() *worldMember {
	return m.duplicate(m.Disk.(*vfs.Mem).CrashClone(m.rng, 1))
}

// runCopies starts members on clones of disks that are in use. Each must exit with DIR_LOCKED.
func (s *worldQuorum) runCopies(copies ...*worldMember) {
	for _, c := range copies {
		s.logf("%v starts on a copy, and says that it is %q", c, c.advertised)
		c.Start()
	}
	for _, c := range copies {
		select {
		case <-c.Exited:
			why := c.Wait()
			if fatal, ok := errors.AsType[*Fatal](why); !ok || fatal.Token != raft.FatalReason(storage.DirLocked) {
				s.errorf("the copy %v ended: %v", c, why)
			}
		case <-time.After(20 * time.Second):
			s.errorf("the copy %v runs beside its original", c)
			c.end(true)
		}
	}
}

// copyDuringRestart starts an outdated clone just as an equally outdated voter restarts, possibly
// partitioned from the others. Together they would be a majority without the newest records.
func (s *worldQuorum) copyDuringRestart() {
	m := pick(s.world, []*worldMember{s.leading(), pick(s.world, s.members)})
	back := m.other()
	s.logf("%v ends for a while", back)
	back.end(true)
	c := m.copied()
	time.Sleep(time.Second)
	for _, o := range s.members {
		if o != back && s.rng.IntN(4) > 0 {
			s.partition(back, o, false)
		}
	}
	back.Start()
	s.runCopies(c)
}

// copyOutOfSight starts a clone that reaches every member except its original. Its network may come up
// late.
func (s *worldQuorum) copyOutOfSight() {
	m := pick(s.world, []*worldMember{s.leading(), pick(s.world, s.members)})
	c, late := m.copied(), time.Duration(s.rng.IntN(2))*3*time.Second
	s.logf("%v does not reach its original, and nobody for %v", c, late)
	for _, o := range s.members {
		if s.partition(c, o, false); o != m {
			time.AfterFunc(late, func() {
				s.net.Heal(c.IP, o.IP)
				s.net.Heal(o.IP, c.IP)
			})
		}
	}
	s.runCopies(c)
}

// copyAll starts copies of all disks, as for a staging system.
func (s *worldQuorum) copyAll() {
	s.runCopies(s.members[0].copied(), s.members[1].copied(), s.members[2].copied())
}

// useNodeID starts a process with a voter's node id on an empty disk, with auto join. The voter must
// stay a voter.
func (s *worldQuorum) useNodeID() {
	m := pick(s.world, s.members)
	c := m.duplicate(vfs.NewMem())
	if c.unmountedDisk = m.Disk; !s.Static {
		c.settings = "controller.quorum.auto.join.enable=true\ncluster.id=" + s.ClusterID
	}
	s.logf("%v starts on an empty disk, and says that it is %q", c, c.advertised)
	c.Start()
	time.Sleep(6 * time.Second)
	if !m.process.view.Load().IsVoter {
		s.errorf("%v runs, and has lost its place to a process with its node id", m)
	}
	c.end(true)
}

// strayToNeighbours restarts a member that is partitioned from its quorum, with a bootstrap server of
// the other quorum. The member with the same node id there may be down.
func (s *worldQuorum) strayToNeighbours() {
	m, neighbours := pick(s.world, s.members), s.quorums[1-slices.Index(s.quorums, s)]
	s.logf("%v starts alone, with a bootstrap server of %s", m, neighbours.name)
	m.end(true)
	for _, o := range s.members {
		if o != m {
			s.partition(m, o, false)
		}
	}
	if s.rng.IntN(4) > 0 {
		neighbours.members[m.ID].end(false)
	}
	m.Bootstrap = []string{neighbours.members[m.ID].other().at(peersPort)}
	m.Start()
	time.Sleep(8 * time.Second)
	s.heal()
	neighbours.await()
}

// campaignAtNeighbours partitions a member and redirects the names of its voters to the other quorum,
// which holds elections meanwhile. The member's epoch must not change.
func (s *worldQuorum) campaignAtNeighbours() {
	m, neighbours := s.leading().other(), s.quorums[1-slices.Index(s.quorums, s)]
	s.logf("%v is cut off, and the names of its voters lead to %s", m, neighbours.name)
	epoch := m.process.view.Load().Election.Epoch
	m.end(false)
	for _, o := range s.members {
		if o != m {
			s.partition(m, o, true)
			s.net.Redirect(o.at(peersPort), netip.AddrPortFrom(neighbours.members[o.ID].IP, peersPort))
		}
	}
	m.Start()
	for range 3 {
		leader := neighbours.leading()
		leader.end(false)
		leader.Start()
		time.Sleep(3 * time.Second)
	}
	if now := m.process.view.Load().Election.Epoch; now != epoch {
		s.errorf("%v has gone from epoch %d to %d by the word of %s", m, epoch, now, neighbours.name)
	}
	neighbours.await()
}

// cutReadReplica partitions the member that the reader reads from. The others are a majority, so the
// reader must make progress.
func (s *worldQuorum) cutReadReplica() {
	m := s.members[s.reader.at.Load()]
	s.logf("%v is cut off, with its reader", m)
	for _, o := range s.members {
		if o != m {
			s.partition(m, o, s.rng.IntN(2) == 0)
		}
	}
	time.Sleep(time.Second)
	end := m.process.view.Load().LogEnd.Offset
	for began := time.Now(); s.reader.offset.Load() <= end; time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			s.errorf("the reader is stuck at offset %d of node %d, a minute after %v was cut off", s.reader.offset.Load(), s.reader.at.Load(), m)
			return
		}
	}
}

// trustingReader tails the topic. It stays at the member that it was sent to until that member returns
// an error. Like Kafka's clients, it keeps its connections: a leader asks each one to refresh its metadata before the
// first redirect, and serves it afterwards.
type trustingReader struct {
	at, offset atomic.Int64
	conns      [3]net.Conn // by node id; nil if there is none
}

func (r *trustingReader) read(m *worldMember, rack string) (answer kmsg.FetchResponseTopicPartition, err error) {
	if r.conns[m.ID] == nil {
		if r.conns[m.ID], err = m.dialFrom(inspectorIP); err != nil {
			return answer, err
		}
	}
	if answer, err = readOn(r.conns[m.ID], r.offset.Load(), rack); err != nil {
		_ = r.conns[m.ID].Close()
		r.conns[m.ID] = nil
	}
	return answer, err
}

func (r *trustingReader) run(ctx context.Context, s *worldQuorum, rack string) {
	for ; ctx.Err() == nil; time.Sleep(300 * time.Millisecond) {
		at := r.at.Load()
		switch answer, err := r.read(s.members[at], rack); {
		case err == nil && answer.PreferredReadReplica >= 0:
			r.at.Store(int64(answer.PreferredReadReplica))
		case err != nil || answer.ErrorCode != 0:
			r.at.Store((at + 1) % 3)
		default:
			r.offset.Store(max(r.offset.Load(), answer.HighWatermark))
		}
	}
}
