package server

import (
	"context"
	"fmt"
	mathrand "math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/rig"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// clientWorld runs applications with real Tables and Logs against one quorum with observers.
//
//	world_clients_test.go     the quorum, the faults, and the checks of the recovery
//	world_tls_test.go         TLS, and the rotation of the CA and the password
//	world_membership_test.go  voter changes and scaling
//	world_restore_test.go     the restore at the end
//	world_apps_test.go        the applications, and the check of Close
//	world_errors_test.go      the errors with which a call may end
//	world_history_test.go     the checks of what the applications have read and written
type clientWorld struct {
	*worldQuorum
	worldFeatures
	// neighbor is the only voter of a quorum with another cluster ID. It is nil unless the applications bootstrap through a
	// Service, because a client rightly follows another cluster at a bootstrap address.
	neighbor    *worldMember
	largeValues bool // some values are so large that a snapshot takes several responses
	apps        []*worldApp
	history     *worldHistory

	slowMembers []*worldMember // they send at slowLinkRate
	largeBytes  atomic.Int64   // the size of all large values so far
	parts       atomic.Int64   // see appConn.Read

	repairs       []worldRepair
	faulty        map[*worldMember]bool // the members that are down, stopping or hung
	faultsEnded   atomic.Bool
	votersUnknown bool                        // a voter change has had an unknown outcome, so any member may be needed
	restored      atomic.Pointer[worldMember] // nil until it has started
}

// worldFeatures are what only some worlds have, because they cost CPU time.
type worldFeatures struct{ hasTLS, scales, restores bool }

// featuresOf does not draw at random, so that the first seeds cover each feature with and without
// TLS. Any 30 consecutive seeds have all combinations.
func featuresOf(seed uint64) worldFeatures {
	return worldFeatures{hasTLS: seed%3 == 2, scales: seed%5 == 0 || seed%5 == 3, restores: seed%2 == 1}
}

// worldRepair is the next step of a fault, which usually ends it.
type worldRepair struct {
	due time.Time
	run func()
}

const (
	faultsFor = 30 * time.Second
	// recoverWithin covers a client's longest timeout, which is that of a handshake.
	recoverWithin = 35 * time.Second
	// A standby waits a minute for a member that restarts, and is reviewed at least once a minute (ADR 61).
	standbyWithin = 2*time.Minute + 10*time.Second

	slowLinkRate = memnet.MiBPerSecond
)

// worldCompactions are the members' settings for snapshots. Each keeps a committed record in the log for longer than
// recordEvery.
var worldCompactions = []string{
	"metadata.log.max.snapshot.interval.ms=2000",
	// Tombstones expire at once.
	"metadata.log.max.snapshot.interval.ms=700 delete.retention.ms=0",
	// A member serves two views of the topic.
	"metadata.log.max.snapshot.interval.ms=500 min.compaction.lag.ms=1500 delete.retention.ms=1500",
	// Segments are deleted, so members download snapshots.
	"metadata.log.max.snapshot.interval.ms=1000 min.compaction.lag.ms=0 delete.retention.ms=500 " +
		"metadata.log.segment.ms=1000 metadata.max.retention.ms=500",
}

func runClientWorld(w *world) {
	c := newClientWorld(w)
	for _, m := range c.present() {
		m.Start()
	}
	if c.neighbor != nil {
		c.neighbor.Start()
	}

	quit := make(chan struct{})
	var apps sync.WaitGroup
	for _, a := range c.apps {
		apps.Go(func() { a.run(quit) })
	}

	c.injectFaults()
	c.checkRecovery()

	close(quit)
	apps.Wait()
	if left := clientGoroutines(""); left != "" {
		c.errorf("all Tables and Logs are closed, and these goroutines are left:\n%s", left)
	}

	time.Sleep(2 * recordEvery)
	c.history.check()
	c.logf("the Tables have received %d parts without TLS", c.parts.Load())
	if !c.hasTLS && c.parts.Load() == 0 {
		c.errorf("no Fetch was answered in parts, so the checks have not covered them")
	}
	if c.restores && !c.t.Failed() {
		c.checkRestore()
	}

	for _, m := range c.members {
		m.end(true)
	}
	if c.neighbor != nil {
		c.neighbor.end(true)
	}
	time.Sleep(time.Minute) // lets the goroutines of a faulty client end, or the bubble would panic
}

func newClientWorld(w *world) *clientWorld {
	features, observers := featuresOf(w.seed), w.rng.IntN(3)
	if features.scales {
		observers += spareVoters
	}
	c := &clientWorld{
		worldQuorum:   w.addQuorum("red", testCluster, 3, observers),
		worldFeatures: features,
		largeValues:   w.rng.IntN(2) == 0,
		history:       &worldHistory{world: w},
		faulty:        map[*worldMember]bool{},
	}
	if w.rng.IntN(2) == 0 {
		c.neighbor = w.addQuorum("blue", otherCluster, 1, 0).members[0]
	}

	w.logf("the features are %+v", features)
	if c.scales {
		c.prepareScaling()
	}
	if c.hasTLS {
		for _, s := range w.quorums {
			s.secure()
		}
	}

	settings := pick(w, worldCompactions) + " client.read.replicas=" + pick(w, []string{"auto", "auto", "rack", "observers", "leader"})
	w.logf("%d members have %s; large values: %t; a Service: %t", len(c.members), settings, c.largeValues, c.neighbor != nil)
	for _, m := range c.members {
		m.Properties = append(m.Properties, strings.Fields(settings)...)
		m.Launch = c.history.recording(m)
		if pick(w, []bool{false, false, true}) {
			w.logf("%v has a slow link", m)
			w.net.SetRate(m.IP, slowLinkRate)
			c.slowMembers = append(c.slowMembers, m)
		}
	}

	for _, role := range worldRoles {
		c.apps = append(c.apps, c.newApp(role))
	}
	delays := []time.Duration{100 * time.Microsecond, time.Millisecond, 2 * time.Millisecond, 20 * time.Millisecond}
	for i, m := range c.members {
		for _, ip := range c.hosts()[i+1:] {
			w.net.SetDelay(m.IP, ip, pick(w, delays))
		}
	}
	return c
}

// addQuorum formats a quorum, but does not start it.
func (w *world) addQuorum(name, clusterID string, voters, observers int) *worldQuorum {
	s := &worldQuorum{world: w, name: name, Quorum: &rig.Quorum{T: w.t, ClusterID: clusterID, Timeout: time.Minute}}
	for id := range raft.NodeID(voters + observers) {
		m := s.newMember(id, w.net.AddHost(fmt.Sprintf("%s-%d", name, id)))
		m.Properties = []string{fmt.Sprint("observer.only=", int(id) >= voters)}
		s.members = append(s.members, m)
		s.Members = append(s.Members, m.Member)
	}

	s.SetVoters(voters, byte(len(w.quorums)))
	s.Format()
	w.quorums = append(w.quorums, s)
	return s
}

// hosts returns the addresses of the members, and then those of the applications.
func (c *clientWorld) hosts() (all []netip.Addr) {
	for _, m := range c.members {
		all = append(all, m.IP)
	}
	for _, a := range c.apps {
		all = append(all, a.ip)
	}
	return all
}

// injectFaults starts faults at random, and returns when the last one is repaired.
func (c *clientWorld) injectFaults() {
	const step = 50 * time.Millisecond
	meanPause := pick(c.world, []time.Duration{time.Second, 2 * time.Second, 4 * time.Second})
	end, next := time.Now().Add(faultsFor), time.Now().Add(drawDuration(c.rng, 0, 2*meanPause))

	for _, a := range c.apps {
		if a.flaky {
			c.goOfflineUntil(a, end)
		}
	}
	if c.scales {
		c.changeMembersUntil(end)
	}
	if c.hasTLS {
		c.rotate()
	}

	for ; time.Now().Before(end) || len(c.repairs) > 0; time.Sleep(step) {
		pending := c.repairs
		c.repairs = nil
		for _, r := range pending {
			if time.Now().Before(r.due) {
				c.repairs = append(c.repairs, r)
			} else {
				r.run()
			}
		}

		if time.Now().Before(end) && !time.Now().Before(next) {
			c.injectClientFault()
			next = next.Add(drawDuration(c.rng, 0, 2*meanPause))
		}
	}

	c.logf("the faults have ended")
	c.faultsEnded.Store(true)
}

func drawDuration(rng *mathrand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(rng.Int64N(int64(most-least)))
}

func (c *clientWorld) after(d time.Duration, repair func()) {
	c.repairs = append(c.repairs, worldRepair{due: time.Now().Add(d), run: repair})
}

// goOfflineUntil cuts an application off again and again.
func (c *clientWorld) goOfflineUntil(a *worldApp, end time.Time) {
	online, offline := drawDuration(c.rng, time.Second, 3*time.Second), drawDuration(c.rng, 2*time.Second, 6*time.Second)
	if time.Until(end) < online+offline {
		return
	}
	c.after(online, func() {
		c.logf("%v is offline for %v", a, offline)
		c.disconnect([]netip.Addr{a.ip}, c.hosts()[:len(c.members)], offline, true)
		c.after(offline, func() { c.goOfflineUntil(a, end) })
	})
}

// injectClientFault starts one fault, and schedules its repair. Half of the faults hit the leader.
func (c *clientWorld) injectClientFault() {
	m, other, a := pick(c.world, c.members), pick(c.world, c.members), pick(c.world, c.apps)
	if atLeader, leader := c.rng.IntN(2) == 0, c.newestLeader(); atLeader && leader != nil {
		m = leader
	}
	d := drawDuration(c.rng, 0, pick(c.world, []time.Duration{time.Second, 5 * time.Second, 15 * time.Second}))
	reset := c.rng.IntN(2) == 0
	members, self := c.hosts()[:len(c.members)], []netip.Addr{m.IP}

	switch kind := c.rng.IntN(14); {
	case kind < 6 && c.faulty[m]:
	case kind < 2:
		c.logf("%v stops for %v", m, d)
		m.Signal()
		c.restart(m, d)
	case kind == 2:
		c.logf("%v is killed for %v", m, d)
		m.end(true)
		c.restart(m, d)
	case kind == 3:
		c.logf("%v loses its machine for %v", m, d)
		c.disconnect(self, c.hosts(), d, true)
		m.end(true)
		c.restart(m, d)
	case kind == 4:
		c.logf("the loop of %v hangs for %v", m, d)
		c.hang(m, d)
	case kind == 5:
		c.logf("%v freezes for %v", m, d)
		c.hang(m, d)
		c.holdBack(c.net.Stall, self, c.hosts(), d, false)
		c.holdBack(c.net.Stall, c.hosts(), self, d, false)
	case kind == 6:
		c.logf("%v is cut off from the members for %v; then a reset: %t", m, d, reset)
		c.disconnect(self, members, d, reset)
	case kind == 7:
		c.logf("%v is cut off from %v for %v; then a reset: %t", m, other, d, reset)
		c.disconnect(self, []netip.Addr{other.IP}, d, reset)
	case kind == 8:
		c.logf("%v is cut off for %v; then a reset: %t", a, d, reset)
		c.disconnect([]netip.Addr{a.ip}, members, d, reset)
	case kind == 9:
		c.logf("the responses of %v to the applications are held back for %v; then a reset: %t", m, d, reset)
		c.holdBack(c.net.Stall, self, c.hosts()[len(members):], d, reset)
	case kind == 10:
		c.logf("the requests of the applications to %v are held back for %v; then a reset: %t", m, d, reset)
		c.holdBack(c.net.Stall, c.hosts()[len(members):], self, d, reset)
	case kind == 11:
		c.logf("the applications cannot reach %v for %v; then a reset: %t", m, d, reset)
		c.disconnect(self, c.hosts()[len(members):], d, reset)
	default:
		c.misroute(m, other, d)
	}
}

// newestLeader returns the running member that leads the highest epoch, or nil.
func (c *clientWorld) newestLeader() (leader *worldMember) {
	epoch := raft.Epoch(-1)
	for _, m := range c.members {
		if m.process == nil {
			continue
		}
		if v := m.process.view.Load(); v != nil && v.Role == raft.Leader && v.Election.Epoch > epoch {
			leader, epoch = m, v.Election.Epoch
		}
	}
	return leader
}

// restart starts a member again after a while. If it is still stopping then, it is killed, as at the end of a Pod's grace period.
func (c *clientWorld) restart(m *worldMember, d time.Duration) {
	c.faulty[m] = true
	c.after(d, func() {
		m.end(true)
		c.logf("%v starts", m)
		m.Start()
		c.faulty[m] = false
	})
}

// hang blocks a member's loop, as a disk does that hangs. Its connections still accept requests.
func (c *clientWorld) hang(m *worldMember, d time.Duration) {
	c.faulty[m] = true
	p, resume := m.process, make(chan struct{})
	go func() { _ = p.Post(func(*Loop) { <-resume }) }() // fails only if the member has exited
	c.after(d, func() {
		close(resume)
		c.faulty[m] = false
	})
}

// disconnect drops all packets between two groups of hosts for a while.
func (c *clientWorld) disconnect(a, b []netip.Addr, d time.Duration, reset bool) {
	cut := func(from, to netip.Addr) { c.net.Cut(from, to, false) }
	c.holdBack(cut, a, b, d, reset)
	c.holdBack(cut, b, a, d, reset)
}

// holdBack applies a fault to the routes from one group of hosts to another. After a while the data arrives, or the
// connections are reset.
func (c *clientWorld) holdBack(fault func(from, to netip.Addr), sources, destinations []netip.Addr, d time.Duration, reset bool) {
	for _, from := range sources {
		for _, to := range destinations {
			if from == to {
				continue
			}
			fault(from, to)
			c.after(d, func() {
				if reset {
					c.net.Cut(from, to, true)
					c.net.Cut(to, from, true)
					c.net.Heal(to, from)
				}
				c.net.Heal(from, to)
			})
		}
	}
}

// misroute makes the name of a member's CLIENT listener lead elsewhere for a while, as an outdated DNS cache does.
func (c *clientWorld) misroute(m, other *worldMember, d time.Duration) {
	targets := []netip.AddrPort{
		netip.AddrPortFrom(other.IP, clientsPort), netip.AddrPortFrom(other.IP, peersPort), netip.AddrPortFrom(other.IP, 1),
	}
	if c.neighbor != nil {
		foreign := netip.AddrPortFrom(c.neighbor.IP, clientsPort)
		targets = append(targets, foreign, foreign)
	}
	to := pick(c.world, targets)

	c.logf("%s leads to %v for %v, and its clients reconnect", m.at(clientsPort), to, d)
	c.net.Redirect(m.at(clientsPort), to)
	c.holdBack(c.net.Stall, []netip.Addr{m.IP}, c.hosts()[len(c.members):], 0, true)
	c.after(d, func() { c.net.Redirect(m.at(clientsPort), netip.AddrPort{}) })
}

// checkRecovery checks that the calls of all applications succeed again. Their Tables must then get a write without a call of
// their own, and have a standby.
func (c *clientWorld) checkRecovery() {
	ended, sent := time.Now(), c.sentOnSlowLinks()
	within := func(limit time.Duration, what string, problem func(*worldApp) string) bool {
		for ; ; time.Sleep(100*time.Millisecond + time.Since(ended)/20) {
			took, transfers := time.Since(ended), c.transferTime(sent)
			if !slices.ContainsFunc(c.apps, func(a *worldApp) bool { return problem(a) != "" }) {
				c.logf("%s %v after the faults, with %v for transfers", what, took, transfers)
				return true
			}
			if took < limit+transfers {
				continue
			}

			for _, a := range c.apps {
				if why := problem(a); why != "" {
					c.errorf("%v after the faults, %v %s; the quorum: %q", took, a, why, c.unready())
				}
			}
			return false
		}
	}

	if !within(recoverWithin, "all calls succeed", (*worldApp).failingCalls) {
		return
	}

	ctx, cancel := context.WithTimeout(c.t.Context(), recoverWithin)
	defer cancel()
	last, err := c.writeAllKeys(ctx)
	if err != nil {
		c.errorf("a new client cannot write after the faults: %v", err)
		return
	}
	if !within(recoverWithin, "all readers are current", func(a *worldApp) string { return a.behind(last) }) {
		return
	}

	limit := standbyWithin
	if c.scales {
		limit += time.Minute // the wait for a member that was scaled down starts again when a Table moves
	}
	within(limit, "all standbys are back", (*worldApp).missingStandby)
}

// sentOnSlowLinks returns the bytes that each host has got from the members with a slow link.
func (c *clientWorld) sentOnSlowLinks() map[netip.Addr]int64 {
	sent := map[netip.Addr]int64{}
	for _, m := range c.slowMembers {
		for _, ip := range c.hosts() {
			sent[ip] += c.net.SentTo(m.IP, ip)
		}
	}
	return sent
}

// transferTime returns how long the slow links have been busy since an earlier result of
// sentOnSlowLinks. Receivers share a link, so the last one may have to wait for all others. A reader
// that is stuck gains no time on an idle link. Nor does one that loads again and again, because only
// one copy of the large values counts for each member, Table and Log.
func (c *clientWorld) transferTime(before map[netip.Addr]int64) time.Duration {
	copies := map[netip.Addr]int64{}
	for _, m := range c.members {
		copies[m.IP] = 1
	}
	for _, a := range c.apps {
		copies[a.ip] = int64(a.tables)
		if a.hasLog {
			copies[a.ip]++
		}
	}

	var bytes int64
	for ip, sent := range c.sentOnSlowLinks() {
		bytes += min(sent-before[ip], copies[ip]*c.largeBytes.Load())
	}
	return slowLinkRate.Time(bytes)
}
