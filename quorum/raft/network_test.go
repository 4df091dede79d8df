package raft

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

// world connects members by a network with delays, for tests of timing. It injects no faults: package sim does that, and
// checks the safety properties.
type world struct {
	rng     *rand.Rand
	now     Instant
	seq     int
	queue   []occurrence // sorted by time
	members []*member    // node is nil while it is down
	acked   int          // proposals

	delay     time.Duration
	symmetric bool          // all messages have the same delay
	looks     func(*member) // if set, called after each step

	cut         map[link]bool
	outstanding map[link]Correlation
	conns       map[link]ConnID
	nextConn    ConnID
	nextID      RequestID
	served      map[RequestID]servedRequest
}

type occurrence struct {
	at  Instant
	seq int
	do  func() error
}

type link struct{ from, to NodeID }

// servedRequest says where to send a response.
type servedRequest struct {
	from, to NodeID
	corr     Correlation
	node     *Node // the sender's Node at the time of the request
}

func newWorld(seed uint64, delay time.Duration) *world {
	return &world{
		rng: newRand(seed, 1), delay: delay, cut: map[link]bool{}, outstanding: map[link]Correlation{},
		conns: map[link]ConnID{}, served: map[RequestID]servedRequest{},
	}
}

func (w *world) after(d time.Duration, do func() error) {
	w.seq++
	o := occurrence{w.now.Add(d), w.seq, do}
	i, _ := slices.BinarySearchFunc(w.queue, o, func(a, b occurrence) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.seq, b.seq)) })
	w.queue = slices.Insert(w.queue, i, o)
}

func newRand(a, b uint64) *rand.Rand { return rand.New(rand.NewPCG(a, b)) }

func (w *world) latency() time.Duration {
	if w.symmetric {
		return w.delay
	}
	return w.delay/2 + time.Duration(w.rng.Int64N(int64(w.delay)))
}

func (w *world) until(end Instant) error {
	for w.now < end {
		next, who := end, (*member)(nil)
		for _, m := range w.members {
			if m.node != nil && m.node.Deadline() < next {
				next, who = m.node.Deadline(), m
			}
		}
		if len(w.queue) > 0 && w.queue[0].at <= next {
			o := w.queue[0]
			w.queue = w.queue[1:]
			w.now = max(w.now, o.at)
			if err := o.do(); err != nil {
				return err
			}
			continue
		}
		w.now = max(w.now, next)
		if who != nil {
			if err := w.step(who, Deadline{}); err != nil {
				return err
			}
			if who.node != nil && who.node.Deadline() <= w.now {
				return fmt.Errorf("node %d spins: deadline %d at %d, %+v", who.cfg.Self.ID, who.node.Deadline(), w.now, who.node.Status())
			}
		}
	}
	w.now = end
	return nil
}

func (w *world) step(m *member, ev Event) error {
	if m.node == nil {
		return nil
	}
	m.node.Step(w.now, ev)
	return w.take(m)
}

func (w *world) take(m *member) error {
	out := m.take()
	if fatal := out.ready.Fatal; fatal != nil {
		return fmt.Errorf("node %d: %s: %s", m.cfg.Self.ID, fatal.Reason, fatal.Message)
	}
	if w.looks != nil {
		w.looks(m)
	}
	if out.ready.Flush {
		w.after(time.Duration(w.rng.Int64N(int64(20*time.Millisecond))), func() error { return w.step(m, m.flushed()) })
	}
	for i, a := range out.answers {
		switch r := a.Result.(type) {
		case ProposeResult:
			if r.Error == NoError {
				w.acked++
			}
		case Response:
			w.respond(m, a.ID, r, out.batches[i])
		}
	}
	for _, s := range out.sends {
		w.send(m, s)
	}
	return nil
}

func (w *world) respond(m *member, id RequestID, r Response, batches []testBatch) {
	to := w.served[id]
	delete(w.served, id)
	sender := w.members[to.from]
	if w.cut[link{m.cfg.Self.ID, to.from}] {
		return
	}
	w.after(w.latency(), func() error {
		if sender.node != to.node || sender.node == nil {
			return nil
		}
		if w.outstanding[link{to.from, to.to}] == to.corr {
			delete(w.outstanding, link{to.from, to.to})
		}
		if f, ok := r.(FetchResponse); ok {
			f.Batches = nil
			for _, b := range batches {
				f.Batches = append(f.Batches, b.Batch)
			}
			sender.kept[to.corr] = batches
			r = f
		}
		return w.step(sender, Outcome{Correlation: to.corr, Response: r})
	})
}

func (w *world) send(m *member, s Send) {
	from := m.cfg.Self.ID
	id, err := strconv.Atoi(strings.TrimPrefix(s.To.Host, "n"))
	if err != nil {
		panic(err)
	}
	to := NodeID(id)
	l := link{from, to}
	if _, busy := w.outstanding[l]; busy || w.conns[l] == 0 {
		w.nextConn++ // rule 6: a new connection
		w.conns[l] = w.nextConn
	}
	w.outstanding[l] = s.Correlation
	conn, sender, target := w.conns[l], m.node, w.members[to]
	if target.node == nil && !w.cut[l] { // refused at once
		w.after(w.latency(), func() error {
			if m.node != sender {
				return nil
			}
			return w.step(m, Outcome{Correlation: s.Correlation, Failure: Refused})
		})
		return
	}
	if w.cut[l] {
		return
	}
	w.after(w.latency(), func() error {
		if target.node == nil {
			return nil
		}
		id := w.newID()
		w.served[id] = servedRequest{from, to, s.Correlation, sender}
		return w.step(target, Inbound{ID: id, Conn: conn, Request: s.Request})
	})
}

func (w *world) newID() RequestID { w.nextID++; return w.nextID }

func (w *world) restart(m *member) error {
	if m.node != nil {
		return nil
	}
	if err := m.boot(w.now); err != nil {
		return err
	}
	return w.take(m)
}

func (w *world) epoch() Epoch {
	e := Epoch(0)
	for _, m := range w.members {
		e = max(e, m.node.state.Epoch)
	}
	return e
}

func (w *world) summary() string {
	var b strings.Builder
	for _, m := range w.members {
		if m.node == nil {
			continue
		}
		n := m.node
		fmt.Fprintf(&b, "\n  %d %s %+v end %+v flushed %d hw %d", m.cfg.Self.ID, n.role, n.state, n.log.position(), n.flushed, n.highWatermark)
	}
	return b.String()
}
