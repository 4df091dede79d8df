package sim

import (
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// readdressed restarts a member so that it advertises the given name.
func (m *member) readdressed(name string) {
	m.says = name
	m.die(false)
	m.start()
}

// One after another, the members advertise names that do not resolve, and each then leads. Then one of
// three is lost and the leader is killed. The remaining two must find each other through the bootstrap
// servers.
func TestVotersFindEachOtherBehindWrongNames(t *testing.T) {
	for _, prefix := range []string{"typo-", "dark-"} {
		t.Run(prefix, func(t *testing.T) {
			p := quiet(101, 3)
			p.misnamed, p.apart, p.operations = true, true, 1<<30
			w := settled(t, p)
			for range 3 {
				l := w.leader()
				l.readdressed(prefix + l.name)
				if !w.untilIs(w.now+10*time.Second, w.followed) {
					w.holds(t)
					t.Fatalf("10s later not all follow: %s", w.situation())
				}
			}
			w.follower().die(true)
			w.until(w.now + 5*time.Second)
			l := w.leader()
			l.die(false)
			w.until(w.now + 3*time.Second)
			l.start()
			acked := w.counts.acked
			if !w.untilIs(w.now+10*time.Second, func() bool { return w.counts.acked > acked }) {
				w.holds(t)
				t.Errorf("two voters are up, and nothing is acknowledged after 10s: %s", w.situation())
			}
			w.holds(t)
		})
	}
}

// All voters advertise addresses that drop packets, but the bootstrap servers work. Members keep using
// a working address once they have found it, so appends are as fast as usual.
func TestWorkingAddressIsKept(t *testing.T) {
	need.Long(t)
	for name, r := range map[string]release{"members identify themselves": ours, "or do not": kip1166} {
		t.Run(name, func(t *testing.T) { testTheWayThatWorksIsKept(t, r) })
	}
}

func testTheWayThatWorksIsKept(t *testing.T, r release) {
	p := quiet(102, 3)
	p.misnamed, p.apart, p.operations, p.release = true, true, 1<<30, r
	w := settled(t, p)
	for _, m := range w.members {
		m.readdressed("dark-" + m.name)
		w.untilIs(w.now+10*time.Second, w.followed)
	}
	for _, m := range w.members { // the names in the voter set drop packets too
		w.names.detours = append(w.names.detours, detour{name: m.name, from: allHosts, until: 24 * time.Hour, to: site{m: m, kind: silent}})
		w.net.gone(m)
	}
	w.until(w.now + 10*time.Second)
	w.holds(t)
	epoch, slowest := w.leader().seen.epoch, time.Duration(0)
	for acked, since := w.counts.acked, w.now; w.now < since+time.Minute; acked = w.counts.acked {
		began := w.now
		w.untilIs(w.now+10*time.Second, func() bool { return w.counts.acked > acked })
		slowest = max(slowest, w.now-began)
	}
	w.holds(t)
	if slowest > time.Second || w.leader().seen.epoch != epoch {
		t.Errorf("an append took %v, epochs went from %d to %d", slowest, epoch, w.leader().seen.epoch)
	}
}

// A member exits with an error if its leader denies it access for a whole fetch timeout. Here the
// leader's names lead to an unrelated listener.
func TestMemberThatIsDeniedAccessExits(t *testing.T) {
	p := quiet(103, 3)
	p.misnamed, p.observers, p.operations = true, 1, 1<<30
	w := settled(t, p)
	m, l := w.members[3], w.leader()
	m.die(false)
	to := site{m: l, kind: guarded}
	for _, name := range []string{l.name, l.otherName(), l.address()} {
		w.names.detours = append(w.names.detours, detour{name: name, from: m.host, since: w.now, until: w.now + 15*time.Second, to: to})
	}
	m.start()
	w.untilIs(w.now+15*time.Second, func() bool { return w.counts.coverage[notAuthorized] > 0 })
	w.holds(t)
	if w.counts.coverage[notAuthorized] == 0 {
		t.Errorf("refused by its leader for 15s, but still running: %s", m.situation())
	}
	w.untilIs(w.now+30*time.Second, func() bool { return m.up && m.seen.leader == l.id && m.disk.log.end == l.disk.log.end })
	w.holds(t)
	if m.seen.role != raft.Follower || m.disk.log.end != l.disk.log.end {
		t.Errorf("let in again, it does not follow: %s", w.situation())
	}
}
