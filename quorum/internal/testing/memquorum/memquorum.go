package memquorum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/identity"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/rig"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/server"
)

const (
	// ClusterID is the default cluster id.
	ClusterID = "CLU5TERidAAAAAAAAAAAAA"
	// Dir is the log directory on each member's disk.
	Dir = rig.Dir
)

// Options describe a quorum.
type Options struct {
	Voters     int             // the number of voters; their node ids start at 0
	Observers  int             // the number of observers; their node ids start at 1000
	TLS        bool            // the members require TLS; see ClientTLS. Members from Add get no certificate.
	Properties []string        // more lines for each member's configuration
	Name       string          // the members' host names are NAME-ID; the default is "q"
	ClusterID  string          // the default is the constant ClusterID
	Rate       memnet.Rate     // the sending rate of each member; the default is no limit
	Net        *memnet.Network // nil creates a new network; quorums that share one need different Names

	WritePrefix  string   // with TLS, User may write only the keys that start with it
	ReadPrefixes []string // with TLS, User may use only the keys that start with one of them

	Run func(context.Context, server.Options) error // runs a member; the default is server.Run
}

// Quorum is a running quorum.
type Quorum struct {
	*rig.Quorum
	Net *memnet.Network

	options   Options
	authority *identity.Authority // nil without Options.TLS
	access    identity.Access
}

// Member is one member, across its restarts. Its log goes to the test's output.
type Member = rig.Member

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
	if o.Net == nil {
		o.Net = memnet.New(time.Millisecond)
	}
	if o.Run == nil {
		o.Run = server.Run
	}
	q := &Quorum{Net: o.Net, options: o}
	q.Quorum = &rig.Quorum{T: t, ClusterID: o.ClusterID, HTTP: o.Net.HTTPClient(), Timeout: time.Minute}
	q.HTTP.Timeout = time.Second
	for id := range raft.NodeID(o.Voters) {
		q.add(id)
	}
	for id := range raft.NodeID(o.Observers) {
		m := q.add(1000 + id)
		m.Properties = append(m.Properties, "observer.only=true")
	}
	q.SetVoters(o.Voters, 0)
	q.Format()
	if o.TLS {
		q.secure()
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
func (q *Quorum) Add(id raft.NodeID) *Member {
	m := q.add(id)
	m.Format(1, nil)
	return m
}

func (q *Quorum) add(id raft.NodeID) *Member {
	m := q.NewMember(id, fmt.Sprintf("%s-%d", q.options.Name, id))
	m.IP, m.Properties = q.Net.AddHost(m.Host), slices.Clone(q.options.Properties)
	q.Net.SetRate(m.IP, q.options.Rate)
	m.Launch = func(kill <-chan struct{}) func(context.Context) error {
		o := server.Options{
			Config: m.Config(m.ConfigFile("log.ballast.bytes=0")), FS: m.Disk, AccessFile: m.AccessFile,
			Listen: q.Net.Listen, Dial: q.Net.DialFrom(m.IP), Kill: kill,
			Log: slog.New(slog.NewTextHandler(q.T.Output(), nil)).With("member", m.Host),
		}
		return func(ctx context.Context) error {
			if err := q.options.Run(ctx, o); !errors.Is(err, server.ErrKilled) {
				return err
			}
			return nil
		}
	}
	q.Members = append(q.Members, m)
	return m
}
