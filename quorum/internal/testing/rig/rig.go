// Package rig formats, configures, starts, stops and watches the members of a test's quorum. It does not import
// package server, so that the server's own tests can use it. Other tests use package memquorum.
//
// Others may not rely on this package: it may change with any release.
package rig

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// Dir is the default log directory on each member's disk.
const Dir = "/data"

// Quorum is a set of members, each run by a goroutine.
type Quorum struct {
	T         testing.TB
	ClusterID string
	Static    bool          // controller.quorum.voters and kraft.version 0
	HTTP      *http.Client  // reaches the members
	Timeout   time.Duration // of Await, Leader and Wait
	Members   []*Member     // initial voters first
	Voters    raft.VoterSet // the initial voters
}

// Member is one member, across its restarts. Its fields may be changed while it is down.
type Member struct {
	ID         raft.NodeID
	Host       string
	IP         netip.Addr
	Listeners  map[string]string // name → HOST:PORT
	Bootstrap  []string          // nil: the initial voters
	Disk       vfs.FS
	Dir        string
	Properties []string // more lines of configuration
	AccessFile string   // the path of access.properties on Disk; empty: no TLS

	// Launch is called by each Start. It returns the function that runs the member until ctx is canceled or kill is closed.
	Launch func(kill <-chan struct{}) (run func(ctx context.Context) error)
	Exited chan struct{} // closed when the latest run has returned
	Err    error         // the result of that run; valid once Exited is closed

	quorum *Quorum
	stop   context.CancelFunc // nil while the member is down
	kill   chan struct{}
}

// NewMember returns a member with an empty disk in memory and the usual ports. It is not yet one of q.Members.
func (q *Quorum) NewMember(id raft.NodeID, host string) *Member {
	return &Member{quorum: q, ID: id, Host: host, Disk: vfs.NewMem(), Dir: Dir, Listeners: map[string]string{
		config.Client: host + ":9092", config.Controller: host + ":9093", config.Admin: host + ":9094", config.Health: host + ":8080",
	}}
}

// SetVoters makes the first n members the initial voters. Quorums with different tags get different directory ids.
func (q *Quorum) SetVoters(n int, tag byte) {
	for _, m := range q.Members[:n] {
		host, port, _ := config.ParseHostPort(m.Address(config.Controller))
		q.Voters = append(q.Voters, raft.Voter{
			Key:       raft.ReplicaKey{ID: m.ID, DirectoryID: raft.UUID{0: 0x10, 1: tag, 15: byte(m.ID)}},
			KRaft:     raft.VersionRange{Max: 1},
			Endpoints: []raft.Endpoint{{Name: config.Controller, Host: host, Port: port}},
		})
	}
}

// Format formats all members, after SetVoters.
func (q *Quorum) Format() {
	q.T.Helper()
	for i, m := range q.Members {
		switch {
		case q.Static:
			m.Format(0, nil)
		case i < len(q.Voters):
			m.Format(1, q.Voters)
		default:
			m.Format(1, nil)
		}
	}
}

// Addresses returns the address of a listener, such as config.Client, of every member.
func (q *Quorum) Addresses(listener string) []string {
	var all []string
	for _, m := range q.Members {
		all = append(all, m.Address(listener))
	}
	return all
}

// Leader waits until a leader has committed a record of its epoch, and all running members are ready in that epoch.
func (q *Quorum) Leader() *Member {
	q.T.Helper()
	var leader *Member
	q.Await("a leader that all members follow", func() bool {
		leader = nil
		epoch := int32(-1)
		running := slices.DeleteFunc(slices.Clone(q.Members), func(m *Member) bool { return !m.Running() })
		for _, m := range running {
			if s := m.Status(); s != nil && s.Role == raft.Leader.String() && s.EpochCommitted && s.Epoch > epoch {
				leader, epoch = m, s.Epoch
			}
		}
		return leader != nil && !slices.ContainsFunc(running, func(m *Member) bool {
			s := m.Status()
			return s == nil || !s.Ready || s.Epoch != epoch
		})
	})
	return leader
}

// Await polls until ok returns true. It fails the test after q.Timeout.
func (q *Quorum) Await(what string, ok func() bool) {
	q.T.Helper()
	for began := time.Now(); !ok(); time.Sleep(min(2*time.Millisecond+time.Since(began)/8, 50*time.Millisecond)) {
		if time.Since(began) > q.Timeout {
			for _, m := range q.Members {
				s, _ := json.Marshal(m.Status())
				q.T.Logf("member %d: %s", m.ID, s)
			}
			q.T.Fatalf("waited %v for %s", q.Timeout, what)
		}
	}
}

// Address returns the HOST:PORT of a listener, such as config.Client.
func (m *Member) Address(listener string) string { return m.Listeners[listener] }

// Format formats the member's directory, for the topic that its Properties name.
func (m *Member) Format(kraftVersion int16, voters raft.VoterSet) {
	m.quorum.T.Helper()
	o := storage.FormatOptions{ClusterID: m.quorum.ClusterID, NodeID: m.ID, KRaftVersion: kraftVersion, InitialVoters: voters}
	for _, line := range m.Properties {
		if name, ok := strings.CutPrefix(line, "topic.name="); ok {
			o.Topic = name
		}
	}
	if err := storage.Format(m.Disk, m.Dir, o); err != nil {
		m.quorum.T.Fatal(err)
	}
}

// ConfigFile returns the member's configuration with more lines, which may also replace its listeners.
func (m *Member) ConfigFile(more ...string) []byte {
	var listeners, servers, voters []string
	for _, name := range []string{config.Controller, config.Client, config.Admin, config.Health, config.External} {
		if address, ok := m.Listeners[name]; ok {
			listeners = append(listeners, name+"://"+address)
		}
	}
	for _, v := range m.quorum.Members[:len(m.quorum.Voters)] {
		servers = append(servers, v.Address(config.Controller))
		voters = append(voters, fmt.Sprintf("%d@%s", v.ID, v.Address(config.Controller)))
	}
	if m.Bootstrap != nil {
		servers = m.Bootstrap
	}
	peers := "controller.quorum.bootstrap.servers=" + strings.Join(servers, ",")
	if m.quorum.Static {
		peers = "controller.quorum.voters=" + strings.Join(voters, ",")
	}
	lines := []string{fmt.Sprint("node.id=", m.ID), "log.dirs=" + m.Dir, peers}
	if !slices.ContainsFunc(more, func(line string) bool { return strings.HasPrefix(line, "listeners=") }) {
		lines = append(lines, "listeners="+strings.Join(listeners, ","))
	}
	return []byte(strings.Join(slices.Concat(lines, more, m.Properties), "\n") + "\n")
}

// Config parses a result of ConfigFile.
func (m *Member) Config(file []byte) *config.Config {
	cfg, err := config.Parse(m.Host+".properties", file, config.Host{Hostname: m.Host})
	if err != nil {
		m.quorum.T.Fatal(err)
	}
	return cfg
}

// Get returns the status code and the trimmed body of a path on the HEALTH listener, or 0 and the error.
func (m *Member) Get(path string) (code int, body string) {
	response, err := m.quorum.HTTP.Get("http://" + m.Address(config.Health) + path) //nolint:noctx // the client has a timeout
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	data, _ := io.ReadAll(response.Body)
	return response.StatusCode, strings.TrimSpace(string(data))
}

// Status returns the member's /v1/status, or nil if it does not respond.
func (m *Member) Status() *status.Member {
	var s status.Member
	if code, body := m.Get(status.MemberPath); code != http.StatusOK || json.Unmarshal([]byte(body), &s) != nil {
		return nil
	}
	return &s
}

// Start starts a member that is down.
func (m *Member) Start() {
	m.kill, m.Exited = make(chan struct{}), make(chan struct{})
	run, exited := m.Launch(m.kill), m.Exited
	ctx, stop := context.WithCancel(context.Background())
	m.stop = stop
	go func() {
		defer close(exited)
		defer stop()
		m.Err = run(ctx)
	}()
}

// Running reports whether the member was started, and the test has not waited for its exit yet.
func (m *Member) Running() bool { return m.stop != nil }

// Signal sends a running member SIGTERM, and does not wait for its exit.
func (m *Member) Signal() { m.stop() }

// End stops a member like SIGTERM, or kills it like SIGKILL. It returns the result of Wait.
func (m *Member) End(kill bool) error {
	m.quorum.T.Helper()
	if m.Running() && !kill {
		m.stop()
	} else if m.Running() {
		close(m.kill)
	}
	return m.Wait()
}

// Wait waits for the member to exit, and returns the result of its run. It returns nil if the member is down.
func (m *Member) Wait() error {
	m.quorum.T.Helper()
	if !m.Running() {
		return nil
	}
	select {
	case <-m.Exited:
	case <-time.After(m.quorum.Timeout):
		m.quorum.T.Fatalf("member %d has not exited after %v", m.ID, m.quorum.Timeout)
	}
	m.stop = nil
	return m.Err
}

// Stop shuts a member down gracefully, if it is running. An error of its run fails the test.
func (m *Member) Stop() { m.check(m.End(false)) }

// Kill ends a member at once, if it is running. An error of its run fails the test.
func (m *Member) Kill() { m.check(m.End(true)) }

func (m *Member) check(err error) {
	if err != nil {
		m.quorum.T.Errorf("%s exited: %v", m.Host, err)
	}
}
