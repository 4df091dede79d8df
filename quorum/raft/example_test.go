package raft_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
)

// record is a batch with its payload. The core knows only the Batch.
type record struct {
	raft.Batch
	value string
}

// driver does the work that a Node asks for. This one has its log in memory, so every write is durable at once; package
// replica is the one with files.
type driver struct {
	node     *raft.Node
	log      []record
	fetched  map[raft.Correlation][]record // what came with a Fetch response, until the Ready after it
	proposed map[raft.RequestID]string
	acked    map[raft.RequestID]int64 // offsets of committed proposals

	conns map[raft.NodeID]*conn // by the ID of the destination

	generation uint64 // of the newest truncation
}

// conn is a connection from one driver to another.
type conn struct {
	id   raft.ConnID
	busy bool // its last request has no outcome yet
}

// kraft is the range of kraft.version that all nodes support.
var kraft = raft.VersionRange{Max: 1}

func (d *driver) end() int64 {
	if len(d.log) == 0 {
		return 0
	}
	return d.log[len(d.log)-1].LastOffset + 1
}

// network carries messages between the drivers. Its clock advances when there is nothing else to do.
type network struct {
	now      raft.Instant
	drivers  []*driver // by node id
	lastID   raft.RequestID
	lastConn raft.ConnID
	waiting  map[raft.RequestID]func(answer any, records []record) // peers that wait for an answer
	queue    []func()                                              // messages under way
}

// step applies one event to a node and does the resulting work, in the order of Ready's fields.
func (w *network) step(id raft.NodeID, event raft.Event) {
	d := w.drivers[id]
	d.node.Step(w.now, event)
	ready := d.node.Ready()
	if ready.Fatal != nil {
		panic(ready.Fatal.Message)
	}
	// 1. ready.Persist: a real driver writes it to disk, and syncs, before it goes on.
	// 2. The log. A real driver also syncs a truncation and ready.Lacks before it goes on.
	if t := ready.Truncate; t != nil {
		d.log = slices.DeleteFunc(d.log, func(r record) bool { return r.LastOffset >= t.Offset })
		d.generation = t.Generation
	}
	for _, a := range ready.Appends {
		batch := raft.Batch{BaseOffset: a.Base, LastOffset: a.Last, Epoch: a.Epoch, Bytes: 1, Control: a.Control}
		if a.Fetched != 0 {
			d.log = append(d.log, d.fetched[a.Fetched][:a.Count]...)
		} else {
			d.log = append(d.log, record{batch, d.proposed[a.Proposal]})
		}
	}
	clear(d.fetched)
	if ready.Flush {
		flushed := raft.Flushed{End: d.end(), Generation: d.generation}
		w.queue = append(w.queue, func() { w.step(id, flushed) })
	}
	// 3. Responses and requests.
	for _, a := range ready.Answers {
		w.answer(d, a)
	}
	for _, s := range ready.Sends {
		w.send(id, s)
	}
	d.node.Advance()
}

func (w *network) answer(d *driver, a raft.Answer) {
	if p, ok := a.Result.(raft.ProposeResult); ok {
		d.acked[a.ID] = p.BaseOffset
		return
	}
	var records []record
	if f, ok := a.Result.(raft.FetchResponse); ok { // the core says which records, the driver reads them
		for _, r := range d.log {
			if r.BaseOffset >= f.Offset && r.LastOffset < f.End {
				records = append(records, r)
			}
		}
	}
	w.waiting[a.ID](a.Result, records)
	delete(w.waiting, a.ID)
}

func (w *network) send(from raft.NodeID, s raft.Send) {
	d, to := w.drivers[from], raft.NodeID(s.To.Port)
	_, isProbe := s.Request.(raft.ApiVersionsRequest)

	// Rule 6: a request never follows one without an outcome on the same connection.
	c := d.conns[s.To.ID]
	if c == nil || c.busy || isProbe {
		w.lastConn++
		c = &conn{id: w.lastConn}
		d.conns[s.To.ID] = c
	}
	c.busy = true

	respond := func(answer any, records []record) {
		if f, ok := answer.(raft.FetchResponse); ok {
			f.Batches = nil
			for _, r := range records {
				f.Batches = append(f.Batches, r.Batch)
			}
			answer = f
		}
		w.queue = append(w.queue, func() {
			if d.conns[s.To.ID] != c { // the connection is closed
				return
			}
			c.busy = false
			d.fetched[s.Correlation] = records
			w.step(from, raft.Outcome{Correlation: s.Correlation, Response: answer.(raft.Response)})
		})
	}

	w.queue = append(w.queue, func() {
		if isProbe { // rule 10: the receiver's driver responds, and not its node
			respond(raft.ApiVersionsResponse{KRaft: &kraft}, nil)
			return
		}
		w.lastID++
		w.waiting[w.lastID] = respond
		w.step(to, raft.Inbound{ID: w.lastID, Conn: c.id, Request: s.Request})
	})
}

// run delivers messages, and moves time to the next deadline when there is none, until done.
func (w *network) run(done func() bool) {
	for !done() {
		if len(w.queue) > 0 {
			next := w.queue[0]
			w.queue = w.queue[1:]
			next()
			continue
		}
		next := 0
		for i, d := range w.drivers {
			if d.node.Deadline() < w.drivers[next].node.Deadline() {
				next = i
			}
		}
		w.now = max(w.now, w.drivers[next].node.Deadline())
		w.step(raft.NodeID(next), raft.Deadline{})
	}
}

// Three nodes elect a leader, and a record is committed once a majority has it. The offsets before it are taken by the
// records that open the first epoch.
func Example() {
	var voters []raft.Voter
	for id := range 3 {
		voters = append(voters, raft.Voter{
			Key:       raft.ReplicaKey{ID: raft.NodeID(id), DirectoryID: raft.UUID{15: byte(1 + id)}},
			Endpoints: []raft.Endpoint{{Name: "CONTROLLER", Host: "node", Port: uint16(id)}},
			KRaft:     kraft,
		})
	}
	set, err := raft.NewVoterSet(voters...)
	if err != nil {
		panic(err)
	}
	w := &network{waiting: map[raft.RequestID]func(any, []record){}}
	for id, v := range set {
		node, err := raft.New(raft.Config{
			Self: v.Key, ClusterID: "example", Listener: "CONTROLLER", Endpoints: v.Endpoints, KRaft: v.KRaft,
			Bootstrap:       []raft.Destination{{ID: -2, Host: "node", Port: uint16((id + 1) % 3)}},
			ElectionTimeout: time.Second, FetchTimeout: 2 * time.Second, ElectionBackoffMax: time.Second,
			RequestTimeout: 2 * time.Second, RetryBackoff: 20 * time.Millisecond,
			FetchMaxWait: 500 * time.Millisecond, FetchMaxBytes: 1 << 20, MaxPending: 100,
			Rand:  rand.New(rand.NewPCG(1, uint64(id))),
			State: raft.ElectionState{Leader: raft.None, Voted: raft.NoReplica},
			Log: raft.LogState{Control: []raft.ControlAt{ // the content of a formatted directory
				{Offset: -1, Record: raft.KRaftVersion{Version: 1}}, {Offset: -1, Record: raft.Voters{Set: set}},
			}},
		}, w.now)
		if err != nil {
			panic(err)
		}
		w.drivers = append(w.drivers, &driver{
			node: node, fetched: map[raft.Correlation][]record{}, proposed: map[raft.RequestID]string{}, acked: map[raft.RequestID]int64{},
			conns: map[raft.NodeID]*conn{},
		})
	}

	var leader *driver
	w.run(func() bool {
		i := slices.IndexFunc(w.drivers, func(d *driver) bool { return d.node.Status().Role == raft.Leader })
		if i >= 0 {
			leader = w.drivers[i]
		}
		return leader != nil
	})
	id := leader.node.Status().Self.ID
	w.lastID++
	proposal := w.lastID
	leader.proposed[proposal] = "hello"
	w.step(id, raft.Propose{ID: proposal, Records: 1, Bytes: 1})
	w.run(func() bool { return leader.acked[proposal] > 0 })

	copies := 0
	for _, d := range w.drivers {
		if slices.ContainsFunc(d.log, func(r record) bool { return r.value == "hello" }) {
			copies++
		}
	}
	fmt.Printf("committed at offset %d, on a majority: %v\n", leader.acked[proposal], copies >= 2)
	// Output: committed at offset 3, on a majority: true
}
