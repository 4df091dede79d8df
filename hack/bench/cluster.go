package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/netlab"
)

const voters = 3

// system is a replicated log.
type system interface {
	// command prepares a start of the member, and returns its command line.
	command(ctx context.Context, c *cluster, m *member) ([]string, error)
	state(ctx context.Context, m *member) (state, error)
	// connect returns a client that appends at the leader.
	connect(c *cluster, leader *member, w workload) (client, error)
}

// elective is a system whose leader can change.
type elective interface {
	handOver(ctx context.Context, c *cluster, leader, successor *member) error
}

// state is the status that a member reports.
type state struct {
	Leads     bool
	Epoch     int64
	Committed int64 // committed, and on the member's own disk
}

// cluster is the processes of one turn, or of all turns of Kafka. The first members are the voters.
type cluster struct {
	system      system
	options     *options
	properties  []string    // the scenario's extra properties for our members
	environment []string    // more variables for the members
	fail        func(error) // ends the turn, from any goroutine
	members     []*member
	hosts       []*netlab.Host // of the voters, if they are not on loopback
	warmLeader  *member        // Kafka's, once its nodes run
	tls         bool
	credentials credentials
	lastDial    atomic.Int64 // when a Table that only reads has last dialed, by now; 0: never

	dir      string
	claim    net.Listener // reserves the block of ports by listening on its first one
	lastPort int
}

type member struct {
	ID                          int
	Dir                         string
	Peer, Client, Admin, Health string

	credentials *credentials // the cluster's
	process     *process     // nil before its first start
	cgroup      string       // the directory; empty without a CPU limit
}

type process struct {
	*os.Process
	stopping atomic.Bool
	ended    chan struct{}
}

// A cluster reserves one block of ports below the ephemeral range, so they stay free while a member is
// down.
const firstPort, endPort, blockPorts = 14000, 17000, 500

func newCluster(ctx context.Context, o *options, fail func(error)) (*cluster, error) {
	for port := firstPort; port < endPort; port += blockPorts {
		claim, err := listen(ctx, loopback(port))
		if err != nil {
			continue
		}
		dir, err := filepath.Abs(o.dir)
		if err == nil {
			dir, err = os.MkdirTemp(dir, "bench-")
		}
		if err != nil {
			return nil, errors.Join(err, claim.Close())
		}
		return &cluster{options: o, fail: fail, dir: dir, claim: claim, lastPort: port}, nil
	}
	return nil, fmt.Errorf("no block of ports from %d to %d is free", firstPort, endPort)
}

// addHosts gives each voter a network namespace. Call it before up.
func (c *cluster) addHosts(ctx context.Context) error {
	for i := range voters {
		h, err := netlab.NewHost(ctx, i)
		if err != nil {
			return err
		}
		c.hosts = append(c.hosts, h)
		if name := c.options.congestion; name != "" {
			if err := h.SetCongestionControl(ctx, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// setLine puts a line between the voters and all their clients. Call it after addHosts.
func (c *cluster) setLine(ctx context.Context, line netlab.Line) error {
	for _, h := range c.hosts {
		if err := h.SetLine(ctx, line); err != nil {
			return err
		}
	}
	return nil
}

// up starts the voters and returns their leader.
func (c *cluster) up(ctx context.Context, properties ...string) (*member, error) {
	if k, isKafka := c.system.(apacheKafka); isKafka {
		return k.up(ctx, c)
	}

	c.properties = properties
	if err := c.addVoters(ctx); err != nil {
		return nil, err
	}
	for _, m := range c.members {
		if err := c.start(ctx, m); err != nil {
			return nil, err
		}
	}
	if err := c.catchUp(ctx, c.members...); err != nil {
		return nil, err
	}
	leader, _, err := c.leader(ctx)
	if c.options.verbose {
		for _, m := range c.members {
			fmt.Fprintf(os.Stderr, "member=%d leads=%t pid=%d client=%s peer=%s admin=%s health=%s dir=%s\n",
				m.ID, m == leader, m.process.Pid, m.Client, m.Peer, m.Admin, m.Health, m.Dir)
		}
	}
	return leader, err
}

// addVoters does not start them.
func (c *cluster) addVoters(ctx context.Context) error {
	for range voters {
		if _, err := c.newMember(ctx); err != nil {
			return err
		}
	}
	return nil
}

// addObservers returns once they have caught up.
func (c *cluster) addObservers(ctx context.Context, n int) error {
	for range n {
		m, err := c.newMember(ctx)
		if err != nil {
			return err
		}
		if err := c.start(ctx, m); err != nil {
			return err
		}
	}
	return c.catchUp(ctx, c.members[voters:]...)
}

func (c *cluster) newMember(ctx context.Context) (*member, error) {
	m := &member{ID: len(c.members), Dir: filepath.Join(c.dir, strconv.Itoa(len(c.members))), credentials: &c.credentials}
	for _, address := range []*string{&m.Peer, &m.Client, &m.Admin, &m.Health} {
		for *address == "" {
			c.lastPort++
			if c.lastPort%blockPorts == 0 {
				return nil, fmt.Errorf("no port below %d is left for member %d", c.lastPort, m.ID)
			}
			if l, err := listen(ctx, loopback(c.lastPort)); err == nil && l.Close() == nil {
				*address = net.JoinHostPort(c.ipOf(m), strconv.Itoa(c.lastPort))
			}
		}
	}
	c.members = append(c.members, m)
	return m, os.Mkdir(m.Dir, 0o700)
}

func (c *cluster) ipOf(m *member) string {
	switch {
	case m.ID < len(c.hosts):
		return c.hosts[m.ID].IP
	case len(c.hosts) > 0:
		return netlab.BridgeIP
	}
	return "127.0.0.1"
}

// start runs the member in this process's environment. The turn fails if the member exits
// unexpectedly.
func (c *cluster) start(ctx context.Context, m *member) error {
	if c.tls && m.process == nil {
		if err := c.createCertificates(ctx, m); err != nil {
			return err
		}
	}

	args, err := c.system.command(ctx, c, m)
	if err != nil {
		return err
	}
	return c.launch(ctx, m, args)
}

// launch is start with a given command line.
func (c *cluster) launch(ctx context.Context, m *member, args []string) error {
	args = m.inCgroup(args)
	if m.ID < len(c.hosts) {
		args = c.hosts[m.ID].Command(args...)
	}
	log, err := os.Create(m.Dir + ".log")
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...) //nolint:gosec // the program that the user wants measured
	cmd.Stdout, cmd.Stderr, cmd.Env = log, log, append(os.Environ(), c.environment...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return err
	}
	p := &process{Process: cmd.Process, ended: make(chan struct{})}
	m.process = p
	go func() {
		defer close(p.ended)
		_ = cmd.Wait() // ProcessState has the result
		if !p.stopping.Load() {
			text, _ := os.ReadFile(log.Name())
			c.fail(fmt.Errorf("member %d exited with %s: %s", m.ID, cmd.ProcessState, text[max(0, len(text)-1000):]))
		}
	}()
	return nil
}

// stop returns once the process has exited.
func (m *member) stop(by syscall.Signal) {
	if p := m.process; p != nil {
		p.stopping.Store(true)
		_ = p.Signal(by) // it may have exited already
		<-p.ended
	}
}

func (m *member) stopped() bool { return m.process == nil || m.process.stopping.Load() }

func (c *cluster) leader(ctx context.Context) (leader *member, s state, err error) {
	err = awaitChecked(ctx, "a leader", func() (bool, error) {
		var failed error
		for _, leader = range c.members[:voters] {
			if s, err = c.system.state(ctx, leader); err == nil && s.Leads {
				return true, nil
			}
			failed = errors.Join(failed, err)
		}
		return false, failed
	})
	return leader, s, err
}

// catchUp waits until the members have what is committed now.
func (c *cluster) catchUp(ctx context.Context, members ...*member) error {
	_, target, err := c.leader(ctx)
	if err != nil {
		return err
	}
	for _, m := range members {
		if err := awaitChecked(ctx, fmt.Sprintf("member %d to catch up", m.ID), func() (bool, error) {
			s, err := c.system.state(ctx, m)
			return s.Committed >= target.Committed, err
		}); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) pids() []int {
	var pids []int
	for _, m := range c.members {
		pids = append(pids, m.process.Pid)
	}
	return pids
}

// after is the voter that comes n places after m.
func (c *cluster) after(m *member, n int) *member { return c.members[(m.ID+n)%voters] }

// clientAddresses returns the voters' client addresses, the leader's first.
func (c *cluster) clientAddresses(leader *member) []string {
	return []string{leader.Client, c.after(leader, 1).Client, c.after(leader, 2).Client}
}

// bootstrap returns the addresses that a writer of any system gets. Without faults that is only the
// leader's, because a follower of etcd would have to forward each write.
func (c *cluster) bootstrap(leader *member, w workload) []string {
	if w.faults {
		return c.clientAddresses(leader)
	}
	return []string{leader.Client}
}

func (c *cluster) close() error {
	defer c.claim.Close()
	for _, m := range c.members {
		m.stop(syscall.SIGKILL)
		if m.cgroup != "" {
			_ = os.Remove(m.cgroup) // an empty cgroup that remains does no harm
		}
	}
	for _, h := range c.hosts {
		h.Close()
	}
	if err := os.RemoveAll(c.dir); err != nil {
		return err
	}
	return syncDir(c.options.dir)
}

// syncDir follows a removal of files, or the next turn's first fsync would pay for it.
func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}

func loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

func listen(ctx context.Context, address string) (net.Listener, error) {
	return new(net.ListenConfig).Listen(ctx, "tcp", address)
}

func dial(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

func await(ctx context.Context, what string, done func() bool) error {
	return awaitChecked(ctx, what, func() (bool, error) { return done(), nil })
}

// awaitChecked is await for a check that can fail. If the context ends first, the result includes the check's last error.
func awaitChecked(ctx context.Context, what string, check func() (done bool, err error)) error {
	var last error
	for {
		done, err := check()
		if done && err == nil {
			return nil
		}
		if err != nil && ctx.Err() == nil {
			last = err
		}
		if !pause(ctx, 10*time.Millisecond) {
			return fmt.Errorf("wait for %s: %w", what, errors.Join(context.Cause(ctx), last))
		}
	}
}

// pause sleeps, and returns false if the context ended first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
