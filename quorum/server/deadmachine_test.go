package server

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

const silentMachine = "The leader's machine did not respond"

// machines is a quorum of three hosts, whose network and disks a test can slow down.
type machines struct {
	*cluster
	lossPercent atomic.Int32
	queue       atomic.Int64 // a time.Duration that the SYN-ACK waits; memnet delays a dial by one direction only
	diskStall   atomic.Int64 // a time.Duration that each write takes

	mu     sync.Mutex
	random *rand.Rand
}

func newMachines(t *testing.T, extra ...string) *machines {
	t.Helper()
	c := &machines{cluster: &cluster{t: t, rate: 1000 * memnet.MbitPerSecond}, random: rand.New(rand.NewPCG(1, 1))}
	c.prepare = func(m *testMember) {
		dial := m.dial
		m.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			select {
			case <-time.After(time.Duration(c.queue.Load()) + c.retransmission(time.Second) + time.Nanosecond):
			case <-ctx.Done():
				return nil, ctx.Err()
			}
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return lossyConn{Conn: conn, of: c}, nil
		}
		m.Disk = vfs.WithFaults(m.Disk, func(call vfs.Call) error {
			if call.Op == vfs.OpSync {
				time.Sleep(time.Duration(c.diskStall.Load()))
			}
			return nil
		})
	}
	c.form(3, 0, extra...)
	c.leader()
	time.Sleep(time.Second) // until the spare connections have measured the round trips
	return c
}

// retransmission draws how long TCP takes to repair the losses of one round trip, if it first repeats a packet after timeout.
func (c *machines) retransmission(timeout time.Duration) (delay time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for ; c.random.Int32N(100) < 2*c.lossPercent.Load(); timeout *= 2 {
		delay += timeout
	}
	return delay
}

type lossyConn struct {
	net.Conn
	of *machines
}

func (c lossyConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err == nil {
		time.Sleep(c.of.retransmission(200 * time.Millisecond))
	}
	return n, err
}

// between calls f for both directions between m and each of the hosts.
func between(m *testMember, hosts []netip.Addr, f func(from, to netip.Addr)) {
	for _, host := range hosts {
		f(m.IP, host)
		f(host, m.IP)
	}
}

// around returns the hosts of the other members and of the clients.
func (c *cluster) around(m *testMember) []netip.Addr {
	hosts := []netip.Addr{memnet.Loopback}
	for _, other := range c.others(m) {
		hosts = append(hosts, other.IP)
	}
	return hosts
}

func (c *cluster) drop(from, to netip.Addr) { c.network().Cut(from, to, false) }

// stall makes a member look as if its process did not run for that long.
func (c *cluster) stall(m *testMember, d time.Duration) {
	between(m, c.around(m), c.network().Stall)
	time.Sleep(d)
	between(m, c.around(m), c.network().Heal)
}

func (c *cluster) openTable() *client.Table {
	c.t.Helper()
	table, err := c.admin().OpenTable(c.t.Context(), c.bootstrap(), client.TableOptions{})
	if err != nil {
		c.t.Fatal(err)
	}
	return table
}

func (c *cluster) put(table *client.Table) {
	if _, err := table.Put(c.t.Context(), "k", []byte("v")); err != nil {
		c.t.Errorf("put: %v", err)
	}
}

func TestWritePauseAfterTheLeaderGoesSilent(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		fault       func(c *cluster, from, to netip.Addr)
		least, most time.Duration
		logged      int
	}{
		"its machine is dead":   {fault: (*cluster).drop, least: 500 * ms, most: 1200 * ms, logged: 1},
		"its process is frozen": {fault: func(c *cluster, from, to netip.Addr) { c.network().Stall(from, to) }, least: 1500 * ms, most: 2400 * ms},
	} {
		for _, idle := range []time.Duration{0, 130 * ms, 490 * ms} {
			t.Run(fmt.Sprint(name, " after an idle time of ", idle), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newMachines(t)
					leader, table := c.leader(), c.openTable()
					defer table.Close()
					c.put(table)
					time.Sleep(idle)
					between(leader, c.around(leader), func(from, to netip.Addr) { test.fault(c.cluster, from, to) })
					began := time.Now()
					c.put(table)
					pause := time.Since(began)
					t.Logf("the write took %v", pause)
					if pause < test.least || pause > test.most {
						t.Errorf("the write took %v, want %v to %v", pause, test.least, test.most)
					}
					for _, m := range c.others(leader) {
						if got := m.logs.with(silentMachine); len(got) != test.logged {
							t.Errorf("member %d logged %q, want %d such lines", m.ID, got, test.logged)
						}
					}
					between(leader, c.around(leader), c.network().Heal)
				})
			})
		}
	}
}

func TestALeaderOnALivingMachineStaysTheLeader(t *testing.T) {
	need.Long(t)
	const ms = time.Millisecond
	setQueue := func(c *machines, leader *testMember, d time.Duration) {
		c.queue.Store(int64(d))
		between(leader, c.around(leader)[1:], func(from, to netip.Addr) { c.network().SetDelay(from, to, d+ms) })
	}
	fullLinks := func(c *machines, leader *testMember) {
		setQueue(c, leader, 200*ms)
		time.Sleep(3 * time.Second)
		setQueue(c, leader, 0)
	}
	for name, test := range map[string]struct {
		fault    func(c *machines, leader *testMember)
		setting  string
		suspects bool // a follower may give up on the leader
	}{
		"its process stalls": {fault: func(c *machines, leader *testMember) { c.stall(leader, 1400*ms) }},
		"it has a CPU limit": {fault: func(c *machines, leader *testMember) {
			for range 4 {
				c.stall(leader, 790*ms)
				time.Sleep(10 * ms)
			}
		}},
		"the disks are slow": {fault: func(c *machines, _ *testMember) {
			c.diskStall.Store(int64(1200 * ms))
			time.Sleep(3 * time.Second)
			c.diskStall.Store(0)
		}},
		"1% of the packets are lost": {fault: func(c *machines, _ *testMember) {
			c.lossPercent.Store(1)
			time.Sleep(10 * time.Second)
		}},
		"all links queue for 200 ms":         {fault: fullLinks},
		"they do with a short fetch timeout": {fault: fullLinks, setting: "controller.quorum.fetch.timeout.ms=1000"},
		"it stalls behind such queues": {fault: func(c *machines, leader *testMember) {
			setQueue(c, leader, 200*ms)
			c.stall(leader, time.Second)
			setQueue(c, leader, 0)
		}},
		"the network fails for 0.4 s": {fault: func(c *machines, leader *testMember) {
			between(leader, c.around(leader), c.drop)
			time.Sleep(400 * ms)
			between(leader, c.around(leader), c.network().Heal)
		}},
		"one follower has a bad link": {suspects: true, fault: func(c *machines, leader *testMember) {
			between(leader, c.around(leader)[1:2], c.drop)
			time.Sleep(2500 * ms)
			between(leader, c.around(leader)[1:2], c.network().Heal)
			time.Sleep(2 * time.Second)
		}},
	} {
		for _, load := range []string{"idle", "busy"} {
			t.Run(name+", "+load, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newMachines(t, test.setting)
					leader := c.leader()
					epoch := c.status(leader).Epoch
					stop := func() {}
					if load == "busy" {
						stop = c.writeEvery(200 * ms)
					}
					for range 5 {
						test.fault(c, leader)
						time.Sleep(1070 * ms) // not a multiple of the Fetch's wait, so that faults begin at different points of it
					}
					stop()
					if elections := c.status(c.leader()).Epoch - epoch; elections != 0 {
						t.Errorf("%d elections, want none", elections)
					}
					follower := c.others(leader)[0]
					if got := follower.logs.with(silentMachine); (len(got) > 0) != test.suspects {
						t.Errorf("a follower logged %q, want such lines: %t", got, test.suspects)
					}
					if got, refused := leader.logs.with("level=WARN"), leader.process.metrics.RefusedConnections.Load(); len(got) > 0 || refused > 0 {
						t.Errorf("the leader logged %q and refused %d connections, want neither", got, refused)
					}
				})
			})
		}
	}
}

// writeEvery writes until stop is called.
func (c *cluster) writeEvery(pause time.Duration) (stop func()) {
	table := c.openTable()
	var stopped atomic.Bool
	var writer sync.WaitGroup
	writer.Go(func() {
		for !stopped.Load() {
			c.put(table)
			time.Sleep(pause)
		}
	})
	return func() {
		stopped.Store(true)
		writer.Wait()
		table.Close()
	}
}
