package server

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	mathrand "math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/rig"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
	"github.com/kraft-operator/kraft-operator/quorum/transport"
)

// This file has the worlds in which two quorums run side by side. world_scenarios_test.go has their scenarios.

const otherCluster = "T3RoZXJDbHVzdGVySWRYWA"

// newWorld returns a world with two formatted quorums.
func newWorld(t *testing.T, seed uint64) *world {
	w := newEmptyWorld(t, seed)
	oneID := w.rng.IntN(2) == 0
	for i, name := range []string{"red", "blue"} {
		s := &worldQuorum{world: w, name: name, ids: map[int64]bool{}}
		s.Quorum = &rig.Quorum{T: w.t, ClusterID: testCluster, Static: w.rng.IntN(3) == 0, Timeout: time.Minute}
		if i > 0 && !oneID {
			s.ClusterID = otherCluster
		}
		w.quorums = append(w.quorums, s)
		for id := range raft.NodeID(3) {
			m := s.newMember(id, netip.AddrFrom4([4]byte{10, byte(i), 0, byte(id + 1)}))
			s.members = append(s.members, m)
			s.Members = append(s.Members, m.Member)
			w.net.SetName(m.Host, m.IP)
		}
		s.SetVoters(3, byte(i))
		if !s.Static { // static voters format themselves
			s.Format()
		}
	}
	w.drawLinks(mathrand.New(mathrand.NewPCG(seed, 4)))
	return w
}

// run injects random faults, heals them, runs some scenarios, and verifies the quorums.
func (w *world) run() {
	ctx, stop := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	for _, s := range w.quorums {
		for _, m := range s.members {
			m.Start()
		}
		for n := range 2 {
			c := &worldProducer{worldQuorum: s, n: n, ip: netip.AddrFrom4([4]byte{10, 9, s.members[0].IP.As4()[1], byte(n + 1)}), rng: mathrand.New(mathrand.NewPCG(w.rng.Uint64(), 3))}
			clients.Go(func() { c.run(ctx) })
		}
		rack := pick(w, s.members).Host
		clients.Go(func() { s.reader.run(ctx, s, rack) })
	}
	for _, s := range w.quorums {
		s.await() // two quorums with one cluster id cannot be told apart before they have written something
	}
	for until := time.Now().Add(25 * time.Second); time.Now().Before(until) && !w.t.Failed(); {
		time.Sleep(time.Duration(w.rng.Int64N(int64(2 * time.Second))))
		w.checkIsolated()
		w.injectFault()
	}
	w.heal()
	for _, s := range w.quorums {
		s.await()
	}
	for _, i := range w.rng.Perm(len(scenarios))[:3] {
		if s := pick(w, w.quorums); !w.t.Failed() {
			scenarios[i](s)
			w.healNetwork()
			s.await()
		}
	}
	stop()
	clients.Wait()
	for _, s := range w.quorums {
		s.verify()
	}
	for _, s := range w.quorums {
		for _, m := range s.members {
			m.end(true)
		}
	}
}

// injectFault applies one random fault or repair.
func (w *world) injectFault() {
	s := pick(w, w.quorums)
	m, o := pick(w, s.members), pick(w, s.members)
	switch w.rng.IntN(10) {
	case 0, 1, 9:
		if m.process == nil {
			m.mount()
			m.advertised = pick(w, []string{"", "", "", "nowhere", o.Host})
			m.settings = pick(w, []string{"", "", "controller.quorum.fetch.timeout.ms=800", "controller.quorum.election.timeout.ms=200", "controller.quorum.election.timeout.ms=3000"})
			m.Bootstrap = pick(w, [][]string{nil, nil, {o.at(peersPort)}, {o.at(clientsPort), pick(w, pick(w, w.quorums).members).at(peersPort)}})
			w.logf("%v starts with %q and the servers %v, and says that it is %q", m, m.settings, m.Bootstrap, m.advertised)
			m.Start()
			return
		}
		kill := w.rng.IntN(2) == 0
		w.logf("%v ends, killed: %t", m, kill)
		m.end(kill)
		if s.Static && w.rng.IntN(3) == 0 && !slices.ContainsFunc(s.members, func(o *worldMember) bool { return o.unmountedDisk != nil }) {
			w.logf("%v starts without its disk", m)
			m.unmountedDisk, m.Disk = m.Disk, vfs.NewMem()
			m.Start()
		}
	case 2:
		reset := w.rng.IntN(2) == 0
		w.logf("%v is cut off, connections end: %t", m, reset)
		for _, o := range s.members {
			if o != m {
				w.partition(m, o, reset)
			}
		}
	case 3:
		w.logf("%v hears nothing from %v", o, m)
		if m != o {
			w.net.Cut(m.IP, o.IP, false)
		}
	case 4, 5:
		w.logf("the network works again")
		w.healNetwork()
	default:
		port := pick(w, []int{peersPort, clientsPort})
		elsewhere := pick(w, pick(w, w.quorums).members)
		to := netip.AddrPortFrom(elsewhere.IP, uint16(pick(w, []int{peersPort, clientsPort, 1})))
		w.logf("%s leads to %v (%v)", m.at(port), to, elsewhere)
		w.net.Redirect(m.at(port), to)
	}
}

func (w *world) heal() {
	w.logf("all is put right")
	w.healNetwork()
	for _, s := range w.quorums {
		for _, m := range s.members {
			if m.mount(); m.advertised != "" || m.settings != "" || m.Bootstrap != nil {
				m.end(false)
				m.advertised, m.settings, m.Bootstrap = "", "", nil
			}
			if m.process == nil {
				m.Start()
			}
		}
	}
}

// checkIsolated checks that a member that has been isolated for a while neither leads nor reports
// ready.
func (w *world) checkIsolated() {
	for _, s := range w.quorums {
		for _, m := range s.members {
			if m.process == nil {
				m.isolatedSince = time.Time{}
				continue
			}
			if why, ended := m.over(); ended && m.mayEnd(why) {
				m.end(true)
				continue
			} else if ended {
				w.errorf("%v ended by itself: %v", m, why)
				return
			}
			alone := !slices.ContainsFunc(s.members, func(o *worldMember) bool {
				return o != m && o.process != nil && w.net.Reaches(m.IP, o.IP) && w.net.Reaches(o.IP, m.IP)
			})
			if !alone {
				m.isolatedSince = time.Time{}
			} else if m.isolatedSince.IsZero() {
				m.isolatedSince = time.Now()
			}
			if m.isolatedSince.IsZero() || time.Since(m.isolatedSince) < 6*time.Second {
				continue
			}
			if ready, _ := m.process.ready(); ready {
				w.errorf("%v has reached nobody for %v, and says that it is ready", m, time.Since(m.isolatedSince))
			}
			if time.Since(m.isolatedSince) < 9*time.Second || m.process.view.Load() == nil {
				continue // it may have led for the first three seconds, or may still be waiting to format
			}
			leader := m.process.view.Load().Election.Leader // as far as it knows
			answer, err := m.read(m.process.view.Load().TopicEnd)
			if code, sentTo := raft.ErrorCode(answer.ErrorCode), raft.NodeID(answer.PreferredReadReplica); err != nil || code != raft.NotLeaderOrFollower || sentTo != leader && leader != m.ID {
				w.errorf("%v has reached nobody for %v, and answers a consumer with %v, sends it to node %d, %v; want it sent to %d", m, time.Since(m.isolatedSince), code, sentTo, err, leader)
			}
		}
	}
}

// await waits until all members follow one leader and appends succeed.
func (s *worldQuorum) await() {
	began, before := time.Now(), s.acks()
	for {
		why := s.unready()
		if why == "" && s.acks() > before+1 {
			s.logf("%s is whole after %v", s.name, time.Since(began))
			return
		}
		if time.Since(began) > time.Minute {
			s.errorf("%s: a minute after all was put right: %s; %d appends were acknowledged since", s.name, cmp.Or(why, "all are ready"), s.acks()-before)
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (s *worldQuorum) acks() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.acked)
}

func (s *worldQuorum) unready() string {
	var leaders []raft.NodeID
	for _, m := range s.present() {
		if why, ended := m.over(); ended {
			return fmt.Sprintf("%v ended by itself: %v", m, why)
		}
		if ready, why := m.process.ready(); !ready {
			return fmt.Sprintf("%v is not ready: %s", m, why)
		}
		if v := m.process.view.Load(); !slices.Contains(leaders, v.Leader) {
			leaders = append(leaders, v.Leader)
		}
	}
	if len(leaders) != 1 {
		return fmt.Sprintf("members follow nodes %v", leaders)
	}
	return ""
}

// verify checks the logs, and how the members describe the quorum.
func (s *worldQuorum) verify() {
	leader := s.leading()
	end := leader.process.view.Load().Status.HighWatermark
	for _, m := range s.members {
		for began := time.Now(); m.process.view.Load().Status.HighWatermark < end && time.Since(began) < 10*time.Second; {
			time.Sleep(50 * time.Millisecond)
		}
		stands := s.values(m, end)
		for _, a := range s.acked {
			if stands[a.offset] != a.value {
				s.errorf("%v has %q at offset %d, where %q was acknowledged", m, stands[a.offset], a.offset, a.value)
				return
			}
		}
		for offset, value := range stands {
			if !strings.HasPrefix(value, s.name) {
				s.errorf("%v has %q at offset %d, which is of another quorum", m, value, offset)
			}
		}
		why := "?"
		for began := time.Now(); why != "" && time.Since(began) < 20*time.Second; time.Sleep(50 * time.Millisecond) {
			why = s.misdescribed(m, leader)
		}
		if why != "" {
			s.errorf("%v: %s; want three voters where they are, no observer, and node %d to lead", m, why, leader.ID)
		}
	}
	s.logf("%s: %d appends stand", s.name, len(s.acked))
}

func (s *worldQuorum) values(m *worldMember, end int64) map[int64]string {
	all := map[int64]string{}
	raw, err := m.process.dir.Log.Read(nil, 0, 64<<20, end)
	if err != nil {
		s.errorf("%v: %v", m, err)
	}
	for b, err := range record.All(raw) {
		if err != nil {
			s.errorf("%v: %v", m, err)
			break
		}
		if b.IsControl() {
			continue
		}
		for r, err := range b.Records() {
			if err != nil {
				s.errorf("%v: %v", m, err)
				break
			}
			all[r.Offset] = string(r.Value)
		}
	}
	return all
}

// read sends one Fetch on a new connection.
func (m *worldMember) read(offset int64) (kmsg.FetchResponseTopicPartition, error) {
	conn, err := m.dialFrom(inspectorIP)
	if err != nil {
		return kmsg.FetchResponseTopicPartition{}, err
	}
	defer conn.Close()
	return readOn(conn, offset, "")
}

// readOn asks a member for records, as a consumer does.
func readOn(conn net.Conn, offset int64, rack string) (answer kmsg.FetchResponseTopicPartition, err error) {
	request, response := kmsg.NewPtrFetchRequest(), kmsg.NewPtrFetchResponse()
	request.Version, request.MaxBytes, request.Rack = 12, 1000, rack
	p := kmsg.NewFetchRequestTopicPartition()
	p.PartitionMaxBytes, p.CurrentLeaderEpoch, p.FetchOffset = 1000, -1, offset
	request.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	if err := askOn(conn, request, response); err != nil {
		return answer, err
	}
	return response.Topics[0].Partitions[0], nil
}

// inspectorIP is the source address of the test's own queries.
var inspectorIP = netip.AddrFrom4([4]byte{10, 9, 9, 9})

// misdescribed compares what a member tells Kafka's quorum tool, and /v1/status, with the truth.
func (s *worldQuorum) misdescribed(m, leader *worldMember) string {
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Version, request.Topics = 2, []kmsg.DescribeQuorumRequestTopic{{Topic: topic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	response := kmsg.NewPtrDescribeQuorumResponse()
	if err := (&worldProducer{worldQuorum: s, ip: inspectorIP}).ask(m, request, response); err != nil {
		return fmt.Sprintf("DescribeQuorum: %v", err)
	}
	p := response.Topics[0].Partitions[0]
	if p.ErrorCode != 0 || raft.NodeID(p.LeaderID) != leader.ID || len(p.CurrentVoters) != 3 || len(p.Observers) != 0 {
		return fmt.Sprintf("DescribeQuorum says %+v", p)
	}
	st := m.process.admin().Status(m.process.view.Load())
	if !st.Ready || st.Leader == nil || raft.NodeID(st.Leader.NodeID) != leader.ID || (st.Role == "Leader") != (m == leader) || len(st.Voters) != 3 || len(st.Observers) != 0 {
		return fmt.Sprintf("/v1/status says %+v", st)
	}
	for _, v := range st.Voters {
		if len(v.Endpoints) == 0 || v.Endpoints[0].Host != s.members[v.NodeID].Host {
			return fmt.Sprintf("/v1/status says that node %d is at %v", v.NodeID, v.Endpoints)
		}
	}
	return ""
}

// worldProducer is an idempotent producer that retries each value until it is acknowledged.
type worldProducer struct {
	*worldQuorum
	n   int
	ip  netip.Addr
	rng *mathrand.Rand
}

func (c *worldProducer) run(ctx context.Context) {
	at, producer, sequence, refused := c.rng.IntN(3), int64(-1), int32(0), 0
	for n := 0; ctx.Err() == nil; {
		time.Sleep(time.Duration(c.rng.Int64N(int64(200 * time.Millisecond))))
		if producer < 0 {
			if producer, sequence = c.newProducer(), 0; producer < 0 {
				continue
			}
		}
		value := fmt.Sprintf("%s %d %d", c.name, c.n, n)
		raw, err := record.NewBuilder(1_700_000_000_000, record.None).Producer(producer, 0, sequence).Append(1_700_000_000_000, []byte(value), []byte(value)).Build(0, 0)
		if err != nil {
			panic(err)
		}
		request, response := kmsg.NewPtrProduceRequest(), kmsg.NewPtrProduceResponse()
		request.Version, request.Acks, request.TimeoutMillis = 9, -1, 2000
		request.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}}}}
		answer := int16(-1)
		if c.ask(c.members[at], request, response) == nil {
			answer = response.Topics[0].Partitions[0].ErrorCode
		}
		switch answer {
		case 0:
			c.mu.Lock()
			c.acked = append(c.acked, acknowledged{value, response.Topics[0].Partitions[0].BaseOffset})
			c.mu.Unlock()
			n, sequence, refused = n+1, sequence+1, 0
			if sequence == 10 {
				producer = -1
			}
		case int16(raft.OutOfOrderSequence), int16(raft.InvalidProducerEpoch):
			// A partitioned leader does not know what was appended elsewhere. Real clients would not return to it.
			if refused++; refused == 100 {
				c.errorf("append %q, sequence %d of producer %#x, is always answered with %v", value, sequence, producer, code(answer))
				return
			}
			at = c.rng.IntN(3)
		default:
			at = c.rng.IntN(3)
		}
	}
}

// newProducer gets a producer id from a random member, or returns -1.
func (c *worldProducer) newProducer() int64 {
	response := kmsg.NewPtrInitProducerIDResponse()
	if err := c.ask(c.members[c.rng.IntN(3)], kmsg.NewPtrInitProducerIDRequest(), response); err != nil || response.ErrorCode != 0 {
		return -1
	}
	for _, s := range c.quorums {
		s.mu.Lock()
		twice := s.ids[response.ProducerID]
		s.ids[response.ProducerID] = s == c.worldQuorum || twice
		s.mu.Unlock()
		if twice {
			c.errorf("%s: producer id %#x was handed out before in %s", c.name, response.ProducerID, s.name)
		}
	}
	return response.ProducerID
}

// ask sends a request to a member's CLIENT listener by IP address, so redirects of names do not affect
// it.
func (c *worldProducer) ask(m *worldMember, request kmsg.Request, response kmsg.Response) error {
	conn, err := m.dialFrom(c.ip)
	if err != nil {
		return err
	}
	defer conn.Close()
	return askOn(conn, request, response)
}

func (m *worldMember) dialFrom(ip netip.Addr) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	return m.net.DialFrom(ip)(ctx, "tcp", netip.AddrPortFrom(m.IP, clientsPort).String())
}

func askOn(conn net.Conn, request kmsg.Request, response kmsg.Response) error {
	_ = conn.SetDeadline(time.Now().Add(3 * time.Second))
	if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, request, 1)); err != nil {
		return err
	}
	frame, err := transport.ReadFrame(bufio.NewReader(conn))
	if err != nil {
		return err
	}
	response.SetVersion(request.GetVersion())
	frame = frame[4:]
	if response.IsFlexible() {
		frame = frame[1:]
	}
	return response.ReadFrom(frame)
}
