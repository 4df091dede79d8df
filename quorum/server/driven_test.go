package server

import (
	"cmp"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/replica"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// played is a quorum whose members share one goroutine, which plays clock, network and disk: what happens next is the
// earliest event.
type played struct {
	t       *testing.T
	now     time.Duration
	events  []event
	members []*playedMember
	log     strings.Builder
}

type event struct {
	at time.Duration
	do func()
}

// playedMember is the Host of one member.
type playedMember struct {
	*played
	loop  *Loop
	sent  int32
	calls int // that have no answer yet
}

func newPlayed(t *testing.T, members int) *played {
	p := &played{t: t}
	var voters []raft.Voter
	var bootstrap []string
	for i := range members {
		voters = append(voters, raft.Voter{
			Key: raft.ReplicaKey{ID: raft.NodeID(i), DirectoryID: raft.UUID{0: 0x10, 15: byte(i)}}, KRaft: kraftVersions,
			Endpoints: []raft.Endpoint{{Name: config.Controller, Host: "member", Port: uint16(9000 + i)}},
		})
		bootstrap = append(bootstrap, fmt.Sprintf("member:%d", 9000+i))
	}
	set, err := raft.NewVoterSet(voters...)
	if err != nil {
		t.Fatal(err)
	}
	for i := range members {
		cfg, err := config.Parse("test.properties", fmt.Appendf(nil,
			"node.id=%d\nlisteners=CONTROLLER://member:%d,CLIENT://member:%d\nlog.dirs=/data\ncontroller.quorum.bootstrap.servers=%s\n",
			i, 9000+i, 9100+i, strings.Join(bootstrap, ",")), config.Host{Hostname: "member"})
		if err != nil {
			t.Fatal(err)
		}
		fs := vfs.NewMem()
		if err := storage.Format(fs, cfg.LogDir, storage.FormatOptions{
			ClusterID: testCluster, NodeID: raft.NodeID(i), DirectoryID: voters[i].Key.DirectoryID, KRaftVersion: 1, InitialVoters: set,
		}); err != nil {
			t.Fatal(err)
		}
		m := &playedMember{played: p}
		m.loop, err = Open(Options{
			Config: cfg, FS: fs,
			Log:  slog.New(slog.NewTextHandler(&p.log, &slog.HandlerOptions{ReplaceAttr: withoutTimes})).With("member", i),
			Wall: func() time.Time { return time.UnixMilli(1_700_000_000_000).Add(p.now) },
			Rand: mathrand.New(mathrand.NewPCG(1, uint64(i))),
		}, m)
		if err != nil {
			t.Fatal(err)
		}
		p.members = append(p.members, m)
	}
	for _, m := range p.members {
		m.loop.Publish()
		p.in(0, func() { m.happens(m.loop.Start) })
	}
	return p
}

func withoutTimes(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.TimeKey || a.Key == "duration" {
		return slog.Attr{}
	}
	return a
}

func (p *played) in(d time.Duration, do func()) {
	e := event{p.now + d, do}
	i, _ := slices.BinarySearchFunc(p.events, e, func(a, b event) int { return cmp.Or(cmp.Compare(a.at, b.at), -1) })
	p.events = slices.Insert(p.events, i, e)
}

// until lets things happen until ok.
func (p *played) until(what string, ok func() bool) {
	p.t.Helper()
	for deadline := p.now + time.Minute; !ok(); {
		next := p.events[0]
		if p.events = p.events[1:]; next.at > deadline {
			p.t.Fatalf("waited in vain for %s\n%s", what, &p.log)
		}
		p.now = next.at
		next.do()
	}
}

// untilReady lets things happen until all members know the leader and each other. It returns the leader.
func (p *played) untilReady() (leader *playedMember) {
	p.t.Helper()
	p.until("a leader that all members know", func() bool {
		return !slices.ContainsFunc(p.members, func(m *playedMember) bool {
			ready, _ := m.loop.view.Load().ready()
			return !ready || len(nodes(m.loop.view.Load().table, config.Client)) < len(p.members)
		})
	})
	return p.members[p.members[0].loop.view.Load().Leader]
}

// happens is one round of a member's loop.
func (m *playedMember) happens(do func()) {
	do()
	m.loop.Publish()
	if over, err := m.loop.Ended(); over {
		m.t.Fatalf("member %d ended: %v", m.loop.cfg.NodeID, err)
	}
	due := m.loop.Due()
	m.in(time.Duration(max(due-m.Now(), 0)), func() {
		if m.Now() >= m.loop.Due() {
			m.happens(m.loop.Tick)
		}
	})
}

func (m *playedMember) Now() raft.Instant { return raft.Instant(m.now) + 1 }
func (m *playedMember) Queued() int       { return 0 }
func (m *playedMember) Go(f func())       { m.in(time.Millisecond, f) }

func (m *playedMember) Post(f func(*Loop)) error {
	m.in(0, func() { m.happens(func() { f(m.loop) }) })
	return nil
}

func (m *playedMember) Flush(f *replica.Flush) {
	m.in(time.Millisecond, func() {
		err := f.Run()
		m.happens(func() { m.loop.Flushed(f, err, time.Millisecond) })
	})
}

func (m *playedMember) Send(s raft.Send, tag *wire.FetchTag) {
	codec := m.loop.codecs.controller
	speaks, err := wire.DecodeApiVersions(3, m.speak(s.To.Port, codec.EncodeApiVersions(3, 0)))
	if err != nil {
		m.t.Fatal(err)
	}
	version, _ := speaks.VersionFor(s.Request)
	m.sent++
	h := wire.Header{Key: wire.KeyOf(s.Request), Version: version, Correlation: m.sent}
	frame, err := codec.EncodeRequest(version, h.Correlation, s.Request, tag)
	if err != nil {
		m.t.Fatal(err)
	}
	m.exchange(s.To.Port, frame, func(answer []byte) {
		reply, err := codec.DecodeResponse(h, answer)
		if err != nil {
			m.t.Fatal(err)
		}
		m.happens(func() {
			m.loop.Replied(transport.Reply{Outcome: raft.Outcome{Correlation: s.Correlation, Response: reply.Response}, To: s.To, Records: reply.Records, Table: reply.Table})
		})
	})
}

func (m *playedMember) Call(to raft.Peer, frame []byte, done func([]byte, error)) {
	m.calls++
	m.exchange(to.Address.Port, frame, func(answer []byte) {
		m.calls--
		done(answer, nil)
	})
}

// speak is an exchange that takes no time.
func (p *played) speak(port uint16, frame []byte) (answer []byte) {
	w := &wayBack{answered: func(frame []byte) { answer = frame }}
	p.take(port, frame, w)
	return answer
}

// exchange sends a request to a port and hands the answer to then.
func (p *played) exchange(port uint16, frame []byte, then func(answer []byte)) {
	p.in(time.Millisecond, func() {
		p.take(port, frame, &wayBack{answered: func(answer []byte) { p.in(time.Millisecond, func() { then(answer) }) }})
	})
}

func (p *played) take(port uint16, frame []byte, way *wayBack) {
	listener, m := config.Controller, p.members[port%100]
	if port >= 9100 {
		listener = config.Client
	}
	if err := m.loop.Handle(listener, &transport.Conn{ID: uint64(port), Remote: &net.TCPAddr{}}, frame[4:], way); err != nil {
		p.t.Fatal(err)
	}
}

// wayBack is the Inbound of a request.
type wayBack struct{ answered func(frame []byte) }

func (w *wayBack) Reply(frame [][]byte) { w.answered(slices.Concat(frame...)[4:]) }
func (w *wayBack) Drop()                {}
func (w *wayBack) Close(why error)      { panic(why) }
func (w *wayBack) ReplyWith(frame [][]byte, section transport.Section) {
	panic("small answers are not sent from a file")
}

// A member runs without a goroutine, a socket and a real clock: all of it, from a client's bytes to the disk and back. And
// what happened once happens again. The client asks every member for a producer id: two ask the leader on its behalf.
func TestMembersRunWithoutGoroutinesSocketsAndClock(t *testing.T) {
	var first string
	for range 2 {
		p := newPlayed(t, 3)
		view := func(i int) *view { return p.members[i].loop.view.Load() }
		p.untilReady()
		ids := map[int64]bool{}
		for i := range p.members {
			request := kmsg.NewPtrInitProducerIDRequest()
			p.exchange(uint16(9100+i), kmsg.NewRequestFormatter().AppendRequest(nil, request, 1), func(answer []byte) {
				response := kmsg.NewPtrInitProducerIDResponse()
				if err := response.ReadFrom(answer[4:]); err != nil || response.ErrorCode != 0 {
					t.Errorf("member %d: %v, code %d", i, err, response.ErrorCode)
				}
				ids[response.ProducerID] = true
			})
		}
		p.until("three producer ids", func() bool { return len(ids) == 3 })
		acknowledged := int64(-1)
		p.exchange(uint16(9100+view(0).Leader), produceOf(build(t, -1, -1, -1, 1)), func(answer []byte) {
			response := kmsg.NewPtrProduceResponse()
			response.Version = 9
			if err := response.ReadFrom(answer[5:]); err != nil || response.Topics[0].Partitions[0].ErrorCode != 0 {
				t.Errorf("append: %v, %+v", err, response)
			}
			acknowledged = response.Topics[0].Partitions[0].BaseOffset
		})
		p.until("the append at every member", func() bool {
			return acknowledged >= 0 && min(view(0).topicEnd, view(1).topicEnd, view(2).topicEnd) > acknowledged
		})
		happened := fmt.Sprintf("%v\n%s", p.now, &p.log)
		if first == "" {
			first = happened
		}
		if happened != first {
			t.Errorf("something else happened the second time:\n%s\nfirst:\n%s", happened, first)
		}
	}
}

// muteClient is a client that wants no answers.
type muteClient struct {
	Inbound
	over   bool
	closed error
}

func (c *muteClient) Drop()           { c.over = true }
func (c *muteClient) Close(why error) { c.over, c.closed = true, why }

// A client that wants no answers (acks=0) learns of an error by the end of its connection, as with Kafka. Else it would go on
// to send to a member that does not lead any more, and lose all of it.
func TestErrorWithoutAcksClosesTheConnection(t *testing.T) {
	p := newPlayed(t, 3)
	leader := p.untilReady()
	request := kmsg.NewPtrProduceRequest()
	request.Version, request.TimeoutMillis = 9, 5000
	partition := kmsg.ProduceRequestTopicPartition{Records: build(t, -1, -1, -1, 1)}
	for names, closes := range map[string]bool{topic: false, "another": true, topic + " another": true} {
		request.Topics = nil
		for name := range strings.FieldsSeq(names) {
			request.Topics = append(request.Topics, kmsg.ProduceRequestTopic{Topic: name, Partitions: []kmsg.ProduceRequestTopicPartition{partition}})
		}
		frame := kmsg.NewRequestFormatter().AppendRequest(nil, request, 1)
		for _, m := range p.members {
			c := &muteClient{}
			if err := m.loop.Handle(config.Client, &transport.Conn{Remote: &net.TCPAddr{}}, frame[4:], c); err != nil {
				c.Close(err)
			}
			p.until("the end of an append", func() bool { return c.over })
			if want := closes || m != leader; (c.closed != nil) != want {
				t.Errorf("topic %s, member %d, leader %d: closed by %v, want an error: %t", names, m.loop.cfg.NodeID, leader.loop.cfg.NodeID, c.closed, want)
			}
		}
	}
}

// Each question that a member passes on to the leader takes a connection, so they are few, whatever clients ask.
func TestQuestionsToTheLeaderAreBounded(t *testing.T) {
	p := newPlayed(t, 3)
	leader := p.untilReady()
	at := p.members[(leader.loop.cfg.NodeID+1)%3]
	describe := kmsg.NewPtrDescribeQuorumRequest()
	describe.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: topic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	answers, most := 0, 0
	for i := range 4 * maxForwards {
		var request kmsg.Request = describe
		if i%2 == 0 {
			request = kmsg.NewPtrInitProducerIDRequest()
		}
		p.exchange(uint16(9100+at.loop.cfg.NodeID), kmsg.NewRequestFormatter().AppendRequest(nil, request, 1), func([]byte) { answers++ })
	}
	p.until("all answers", func() bool {
		most = max(most, at.calls)
		return answers == 4*maxForwards
	})
	if most != maxForwards {
		t.Errorf("%d questions were passed on at once, want %d", most, maxForwards)
	}
}
