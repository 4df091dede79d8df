package memquorum

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/server"
	"github.com/kraft-operator/kraft-operator/quorum/status"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

const (
	// ClusterID is the default cluster id.
	ClusterID = "CLU5TERidAAAAAAAAAAAAA"
	// Dir is the log directory on each member's disk.
	Dir = "/data"
)

var ports = map[string]uint16{config.Client: 9092, config.Controller: 9093, config.Admin: 9094, config.Health: 8080}

// Options describe a quorum.
type Options struct {
	Voters     int             // the number of voters; their node ids start at 0
	Observers  int             // the number of observers; their node ids start at 1000
	Properties []string        // more lines for each member's configuration
	Name       string          // the members' host names are NAME-ID; the default is "q"
	ClusterID  string          // the default is the constant ClusterID
	Net        *memnet.Network // nil creates a new network; quorums that share one need different Names
}

// Quorum is a running quorum.
type Quorum struct {
	Net     *memnet.Network
	Members []*Member // voters first

	t       *testing.T
	options Options
}

// Member is one member, across its restarts. Its fields may be changed while it is down.
type Member struct {
	ID         raft.NodeID
	Host       string
	IP         netip.Addr
	Disk       vfs.FS
	Properties []string
	AccessFile string // the path of access.properties on Disk; empty: no TLS

	quorum *Quorum
	stop   context.CancelFunc // nil while the member is down
	kill   chan struct{}
	exited chan error
}

// Start formats and starts all members, and waits for a leader. The members are killed when the test ends.
func Start(t *testing.T, o Options) *Quorum {
	t.Helper()
	q := New(t, o)
	for _, m := range q.Members {
		m.Start()
	}
	q.Leader()
	return q
}

// New formats all members but does not start them.
func New(t *testing.T, o Options) *Quorum {
	t.Helper()
	o.Name, o.ClusterID = cmp.Or(o.Name, "q"), cmp.Or(o.ClusterID, ClusterID)
	q := &Quorum{Net: o.Net, t: t, options: o}
	if q.Net == nil {
		q.Net = memnet.New(time.Millisecond)
	}
	var voters raft.VoterSet
	for id := range raft.NodeID(o.Voters) {
		voters = append(voters, raft.Voter{
			Key:       raft.ReplicaKey{ID: id, DirectoryID: raft.UUID{0: 0x10, 15: byte(id)}},
			KRaft:     raft.VersionRange{Max: 1},
			Endpoints: []raft.Endpoint{{Name: config.Controller, Host: q.host(id), Port: ports[config.Controller]}},
		})
	}
	for _, v := range voters {
		q.add(v.Key.ID, voters)
	}
	for id := range raft.NodeID(o.Observers) {
		m := q.Add(1000 + id)
		m.Properties = append(m.Properties, "observer.only=true")
	}
	t.Cleanup(func() {
		for _, m := range q.Members {
			m.Kill()
		}
		// Let the remaining timers of closed clients fire. The bubble's clock stops when the test ends, and their
		// goroutines would then never exit.
		time.Sleep(time.Minute)
	})
	return q
}

// Add formats a member that is not an initial voter. It does not start it.
func (q *Quorum) Add(id raft.NodeID) *Member { return q.add(id, nil) }

func (q *Quorum) add(id raft.NodeID, voters raft.VoterSet) *Member {
	q.t.Helper()
	m := &Member{ID: id, Host: q.host(id), Disk: vfs.NewMem(), Properties: slices.Clone(q.options.Properties), quorum: q}
	m.IP = q.Net.AddHost(m.Host)
	format := storage.FormatOptions{ClusterID: q.options.ClusterID, NodeID: id, KRaftVersion: 1, InitialVoters: voters}
	for _, line := range m.Properties {
		if name, ok := strings.CutPrefix(line, "topic.name="); ok {
			format.Topic = name
		}
	}
	if err := storage.Format(m.Disk, Dir, format); err != nil {
		q.t.Fatal(err)
	}
	q.Members = append(q.Members, m)
	return m
}

func (q *Quorum) host(id raft.NodeID) string { return fmt.Sprintf("%s-%d", q.options.Name, id) }

// Addresses returns the address of a listener, such as config.Client, of every member.
func (q *Quorum) Addresses(listener string) []string {
	var all []string
	for _, m := range q.Members {
		all = append(all, m.Address(listener))
	}
	return all
}

// Leader returns the leader. It waits until one has committed a record of its epoch, and all running
// members are ready in that epoch.
func (q *Quorum) Leader() *Member {
	q.t.Helper()
	var leader *Member
	q.Await("a leader that all members follow", func() bool {
		leader = nil
		epochs := map[int32]bool{}
		for _, m := range q.Members {
			if m.stop == nil {
				continue
			}
			s := m.Status()
			if s == nil || !s.Ready {
				return false
			}
			epochs[s.Epoch] = true
			if s.Role == raft.Leader.String() && s.EpochCommitted {
				leader = m
			}
		}
		return leader != nil && len(epochs) == 1
	})
	return leader
}

// Await polls until ok returns true. It fails the test after a minute of virtual time.
func (q *Quorum) Await(what string, ok func() bool) {
	q.t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			q.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// Address returns the HOST:PORT of a listener, such as config.Client.
func (m *Member) Address(listener string) string {
	return fmt.Sprintf("%s:%d", m.Host, ports[listener])
}

// Status returns the member's /v1/status, or nil if it does not respond.
func (m *Member) Status() *status.Member {
	url := "http://" + m.Address(config.Health) + status.MemberPath
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil
	}
	response, err := m.quorum.Net.HTTPClient().Do(request)
	if err != nil {
		return nil
	}
	defer response.Body.Close()
	var s status.Member
	if response.StatusCode != http.StatusOK || json.NewDecoder(response.Body).Decode(&s) != nil {
		return nil
	}
	return &s
}

// Start starts a member that is down. Its log goes to the test's output.
func (m *Member) Start() {
	q := m.quorum
	q.t.Helper()
	var listeners []string
	for _, name := range []string{config.Controller, config.Client, config.Admin, config.Health} {
		listeners = append(listeners, name+"://"+m.Address(name))
	}
	lines := append([]string{
		fmt.Sprint("node.id=", m.ID),
		"log.dirs=" + Dir,
		"log.ballast.bytes=0",
		"listeners=" + strings.Join(listeners, ","),
		"controller.quorum.bootstrap.servers=" + strings.Join(q.Addresses(config.Controller)[:q.options.Voters], ","),
	}, m.Properties...)
	cfg, err := config.Parse(m.Host+".properties", []byte(strings.Join(lines, "\n")), config.Host{Hostname: m.Host})
	if err != nil {
		q.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	m.stop = stop
	m.kill = make(chan struct{})
	m.exited = make(chan error, 1)
	o := server.Options{
		Config: cfg, FS: m.Disk, AccessFile: m.AccessFile, Listen: q.Net.Listen, Dial: q.Net.DialFrom(m.IP), Kill: m.kill,
		Log: slog.New(slog.NewTextHandler(q.t.Output(), nil)).With("member", m.Host),
	}
	go func() { m.exited <- server.Run(ctx, o) }()
}

// Stop shuts a member down gracefully, like SIGTERM.
func (m *Member) Stop() {
	if m.stop != nil {
		m.stop()
		m.wait()
	}
}

// Kill ends a member at once, like SIGKILL.
func (m *Member) Kill() {
	if m.stop != nil {
		close(m.kill)
		m.wait()
	}
}

func (m *Member) wait() {
	if err := <-m.exited; err != nil && !errors.Is(err, server.ErrKilled) {
		m.quorum.t.Errorf("%s exited: %v", m.Host, err)
	}
	m.stop()
	m.stop = nil
}
