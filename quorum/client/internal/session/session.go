package session

import (
	"context"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/client/internal/dial"
	"github.com/kraft-operator/kraft-operator/quorum/internal/clientconfig"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// session is what the Tables of one Client share: the topology, the connections that are not in use, and one search for the
// leader. A Log has a session of its own. See ADR 32.
//
// Invariants:
//   - A connection that is being opened belongs to the session. A caller that gives up does not close it.
//   - Every dial starts in session.open, so lookups, probes and retries share its budget. Only the standby has its own schedule,
//     because no caller must wait for a handshake that the member serves last.
//   - mu is never held during I/O that can block, or while a monitor's mutex is taken.
type session struct {
	settings  dial.Settings
	bootstrap []string
	key       any             // in shared; nil: the session has only one user
	life      context.Context // ends when the last user has left
	end       context.CancelFunc
	proven    atomic.Bool // a voter has named a leader, or a member has responded to a Fetch

	mu      sync.Mutex
	users   int
	known   Topology
	members map[string]*member    // by address, including those of bootstrap servers
	readers map[*Requester]string // the address at which each Table has fetched last
	// confirmedAt is when a member last named the known leader, and lastLeader is that leader, even after forget.
	confirmedAt time.Time
	lastLeader  string
	informant   string // the member that has last named a leader; empty: unknown
	// doubtedSince is when the session lost its leader or met another cluster. It is zero while the known cluster works.
	doubtedSince time.Time
	search       search
	writes       writeActivity
	standby      standby
	trouble      trouble

	deferredUntil time.Time // optional connections wait until then
}

// Topology is the content of a Metadata response.
type Topology struct {
	Cluster string
	topic   string
	Epoch   int32
	Leader  string            // the leader's address; empty: not known
	members map[int32]string  // addresses by node id
	racks   map[string]string // by address
	voters  []string

	relays      bool   // the member that has responded relays requests for the end of the log
	tellsID     bool   // it has told its node ID
	responderID int32  // valid if tellsID is set
	responder   string // the address of that node; empty: not known
}

func topologyOf(resp *kmsg.MetadataResponse) Topology {
	t := Topology{Epoch: -1, members: map[int32]string{}, racks: map[string]string{}}
	if resp.ClusterID != nil {
		t.Cluster = *resp.ClusterID
	}
	for _, b := range resp.Brokers {
		t.members[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		if b.Rack != nil {
			t.racks[t.members[b.NodeID]] = *b.Rack
		}
	}

	_, t.relays = wire.RelayOf(resp)
	responder, tellsID := wire.ResponderOf(resp)
	if tellsID {
		t.tellsID, t.responderID = true, int32(responder)
		t.responder = t.members[t.responderID]
	}

	for _, topic := range resp.Topics {
		if topic.Topic != nil {
			t.topic = *topic.Topic
		}
		for _, p := range topic.Partitions {
			t.Leader, t.Epoch = t.members[p.Leader], p.LeaderEpoch
			for _, id := range p.ISR {
				if address, ok := t.members[id]; ok {
					t.voters = append(t.voters, address)
				}
			}
		}
	}
	return t
}

func (t Topology) lists(address string) bool {
	for _, listed := range t.members {
		if listed == address {
			return true
		}
	}
	return false
}

var shared = struct {
	sync.Mutex
	sessions map[any]*session
}{sessions: map[any]*session{}}

// join returns the session with that key, or starts it. With a nil key, it always starts one. Call leave when done.
func join(settings dial.Settings, bootstrap []string, key any) *session {
	shared.Lock()
	defer shared.Unlock()
	if s := shared.sessions[key]; s != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.users++
		return s
	}

	s := &session{
		settings: settings, bootstrap: clientconfig.WithPeersService(bootstrap), key: key,
		users: 1, members: map[string]*member{}, readers: map[*Requester]string{},
	}
	s.life, s.end = context.WithCancel(context.Background())
	s.search.wake = make(chan struct{}, 1)
	if key != nil {
		shared.sessions[key] = s
	}
	return s
}

// leave removes a user. It ends the session, and closes its connections, if there is no other.
func (s *session) leave(user *Requester) {
	shared.Lock()
	defer shared.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.readers, user)
	s.users--
	if s.users > 0 {
		return
	}
	delete(shared.sessions, s.key)
	s.end()
	for _, m := range s.members {
		m.closeIdle()
	}
}

func (s *session) topology() Topology {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known
}

// learn processes a member's Metadata response. It fails if the member belongs to a cluster that the session does not accept.
func (s *session) learn(dialed string, resp *kmsg.MetadataResponse) error {
	t := topologyOf(resp)
	responder := s.identify(t, dialed)

	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.admit(dialed, t); err != nil {
		return err
	}
	if t.provesLeader(responder) {
		s.proven.Store(true)
		s.doubtedSince = time.Time{}
	}
	if responder != "" {
		s.member(responder).relays = t.relays
	}
	if t.Leader != "" {
		s.informant = responder
	}
	s.trouble.recordMetadata(dialed, responder, resp, t.Leader, s.known.Leader)
	s.adopt(t)
	return nil
}

// learnLeader processes the leader that a response other than Metadata names. The result has no leader if its address is unknown.
func (s *session) learnLeader(node, epoch int32) Topology {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.known
	t.Leader, t.Epoch = t.members[node], epoch
	s.adopt(t)
	return t
}

// adopt makes a topology the known one, unless it has no leader or is outdated. The caller holds mu.
func (s *session) adopt(t Topology) {
	outdated := s.known.Leader != "" && t.Cluster == s.known.Cluster && t.Epoch < s.known.Epoch
	if t.Leader == "" || outdated {
		return
	}
	first, elected := s.lastLeader == "", t.Cluster != s.known.Cluster || t.Epoch != s.known.Epoch
	s.known, s.lastLeader, s.confirmedAt = t, t.Leader, time.Now()
	if elected {
		s.member(t.Leader).forgetFailures()
	}
	for _, m := range s.members {
		if first && m.address != t.Leader {
			m.cancelUnanswered()
		}
		m.dropOtherClusters(t.Cluster)
		s.abortIfReplaced(m, elected)
		s.review(m)
	}
	s.search.finishLookup(t, nil)
}

// forget clears the known leader after a request to the leader of topology t has failed. It does
// nothing if a newer leader is known by now.
func (s *session) forget(t Topology) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.known.Leader == t.Leader && s.known.Epoch == t.Epoch {
		s.known.Leader = ""
		s.doubt()
	}
}

// lastKnownLeader returns the address of the last known leader, even if a request to it has failed since.
func (s *session) lastKnownLeader() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastLeader
}

// isVoter reports whether an address is that of a known voter. The caller holds mu.
func (s *session) isVoter(address string) bool { return slices.Contains(s.known.voters, address) }
