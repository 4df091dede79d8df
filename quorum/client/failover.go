package client

import (
	"context"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A leader that loses power or its network closes no connections, so its clients would wait for their timeouts, long after
// the other voters have elected a new leader. Shorter timeouts would break slow networks. Instead, while a request gets no
// response, the client asks the other voters who leads, and gives the request up once they name another member.
const (
	stallAfter    = 300 * time.Millisecond // a request is overdue after this long without a byte of its response
	probeInterval = 100 * time.Millisecond
	// probeEagerlyFor covers an election. A member that is silent for longer while it still leads is probably overloaded, so
	// the probes of its many clients back off.
	probeEagerlyFor = 3 * time.Second
	// avoidFor is how long the client does not dial a member whose requests it has aborted, unless that
	// member becomes the leader.
	avoidFor = 2 * time.Second
)

// topology is the content of a Metadata response.
type topology struct {
	cluster string
	topic   string
	epoch   int32
	leader  string           // the leader's address; empty: not known
	members map[int32]string // addresses by node id
	voters  []string
}

func topologyOf(resp *kmsg.MetadataResponse) topology {
	t := topology{epoch: -1, members: map[int32]string{}}
	if resp.ClusterID != nil {
		t.cluster = *resp.ClusterID
	}
	for _, b := range resp.Brokers {
		t.members[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	for _, topic := range resp.Topics {
		if topic.Topic != nil {
			t.topic = *topic.Topic
		}
		for _, p := range topic.Partitions {
			t.leader, t.epoch = t.members[p.Leader], p.LeaderEpoch
			for _, id := range p.ISR {
				if address, ok := t.members[id]; ok {
					t.voters = append(t.voters, address)
				}
			}
		}
	}
	return t
}

// failover keeps the newest topology, and aborts requests to a member that is silent and does not lead.
type failover struct {
	bootstrap []string
	// probe calls report with each topology that a member returns, until the context ends. nil: requests are never aborted.
	probe func(ctx context.Context, address string, report func(topology))

	mu      sync.Mutex
	known   topology
	watches map[*stallWatch]struct{}
	stalls  map[string]*stall    // by address
	aborted map[string]time.Time // when requests to each address were last aborted
}

// stall is the state of an address with overdue requests.
type stall struct {
	overdue    int
	stopProbes context.CancelFunc
}

// learn adopts a topology unless it has no leader or is outdated, and reports whether it did.
func (f *failover) learn(t topology) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if t.leader == "" || f.known.leader != "" && t.cluster == f.known.cluster && t.epoch < f.known.epoch {
		return false
	}
	f.known = t
	return true
}

// forget clears the known leader after a request to the leader of topology t has failed. It does
// nothing if a newer leader is known by now.
func (f *failover) forget(t topology) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.known.leader == t.leader && f.known.epoch == t.epoch {
		f.known.leader = ""
	}
}

func (f *failover) topology() topology {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.known
}

// candidates lists the addresses that may know the leader: the voters, then the bootstrap servers.
func (f *failover) candidates() []string {
	all := slices.Clone(f.topology().voters)
	for _, address := range f.bootstrap {
		if !slices.Contains(all, address) {
			all = append(all, address)
		}
	}
	return all
}

// avoids reports whether requests to the address were aborted a moment ago.
func (f *failover) avoids(address string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	at, ok := f.aborted[address]
	return ok && time.Since(at) < avoidFor && address != f.known.leader
}

// stallWatch detects that one dial or connection gets no response in time. Its fields are guarded by
// the failover's mutex.
type stallWatch struct {
	f       *failover
	address string
	abort   func()
	timer   *time.Timer
	due     time.Time // when the response becomes overdue; zero: no response is expected
	overdue bool
}

// watch registers a dial or connection. The function abort must interrupt it. Call close on the result
// when the dial or connection has ended.
func (f *failover) watch(address string, abort func()) *stallWatch {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.watches == nil {
		f.watches = map[*stallWatch]struct{}{}
		f.stalls = map[string]*stall{}
		f.aborted = map[string]time.Time{}
	}
	w := &stallWatch{f: f, address: address, abort: abort}
	f.watches[w] = struct{}{}
	return w
}

// expect starts or restarts the wait for a response. 0: no response is expected.
func (w *stallWatch) expect(within time.Duration) {
	f := w.f
	f.mu.Lock()
	defer f.mu.Unlock()
	if w.overdue {
		w.overdue = false
		s := f.stalls[w.address]
		s.overdue--
		if s.overdue == 0 {
			s.stopProbes()
			delete(f.stalls, w.address)
		}
	}
	if _, open := f.watches[w]; !open || within == 0 || f.probe == nil {
		w.due = (time.Time{})
		if w.timer != nil {
			w.timer.Stop()
		}
		return
	}
	w.due = time.Now().Add(within)
	if w.timer == nil {
		w.timer = time.AfterFunc(within, w.expire)
	} else {
		w.timer.Reset(within)
	}
}

func (w *stallWatch) close() {
	w.f.mu.Lock()
	delete(w.f.watches, w)
	w.f.mu.Unlock()
	w.expect(0)
}

// expire marks the response as overdue, and starts asking the other members who leads, unless another
// overdue request to this address has already started that.
func (w *stallWatch) expire() {
	f := w.f
	others := slices.DeleteFunc(f.candidates(), func(address string) bool { return address == w.address })
	f.mu.Lock()
	defer f.mu.Unlock()
	if w.overdue || w.due.IsZero() || time.Now().Before(w.due) {
		return // expect was called while the timer fired
	}
	w.overdue = true
	if s := f.stalls[w.address]; s != nil {
		s.overdue++
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	f.stalls[w.address] = &stall{overdue: 1, stopProbes: cancel}
	before := f.known
	for _, other := range others {
		go f.probe(ctx, other, func(t topology) {
			// Abort if another member leads. Also abort if the stalled member itself has just been elected: it may
			// have forwarded the request to the old leader, and still be waiting for the response.
			elected := before.cluster == t.cluster && t.epoch > before.epoch
			if f.learn(t) && (t.leader != w.address || elected) && ctx.Err() == nil {
				f.abort(w.address)
			}
		})
	}
}

// abort interrupts all dials and connections to an address, including idle ones, which would stall next.
func (f *failover) abort(address string) {
	f.mu.Lock()
	f.aborted[address] = time.Now()
	var aborts []func()
	for w := range f.watches {
		if w.address == address {
			aborts = append(aborts, w.abort)
		}
	}
	f.mu.Unlock()
	for _, abort := range aborts {
		abort()
	}
}
