package replica

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/group"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/state"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

// driver drives one replica manually: its clock stands still, and its flushes wait until the test
// releases them.
type driver struct {
	t       *testing.T
	fs      *vfs.Mem
	voters  raft.VoterSet
	r       *Replica
	now     raft.Instant
	lastID  raft.RequestID
	answers map[raft.RequestID]any
	sends   []raft.Send
	flush   *Flush
	jobs    []*Job
	ran     int // number of jobs that have run
	dropped []error
	drain   Drain         // the last report
	through vfs.FS        // a wrapper through which the replica uses fs; nil: none
	deferIO bool          // flushes and jobs wait for finishIO
	wall    time.Duration // how wrong the wall clock is
	static  raft.VoterSet

	storage   storage.Options
	snapshots Snapshots
	groups    group.Options
}

var self = raft.ReplicaKey{ID: 0, DirectoryID: raft.UUID{0: 0x10}}

// newDriver starts a replica whose quorum is node 0, itself, and the others up to n.
func newDriver(t *testing.T, n int) *driver {
	t.Helper()
	d := &driver{t: t, fs: vfs.NewMem(), answers: map[raft.RequestID]any{}}
	var set []raft.Voter
	for i := range n {
		key := raft.ReplicaKey{ID: raft.NodeID(i), DirectoryID: raft.UUID{0: 0x10, 15: byte(i)}}
		set = append(set, raft.Voter{Key: key, KRaft: raft.VersionRange{Max: 1}, Endpoints: endpoints(i)})
	}
	d.voters, _ = raft.NewVoterSet(set...)
	if err := storage.Format(d.fs, "/data", storage.FormatOptions{ClusterID: "c", NodeID: 0, InitialVoters: d.voters, KRaftVersion: 1}); err != nil {
		t.Fatal(err)
	}
	d.open()
	return d
}

func endpoints(i int) []raft.Endpoint {
	return []raft.Endpoint{{Name: "CONTROLLER", Host: fmt.Sprintf("host-%d", i), Port: 9093}}
}

func (d *driver) open() {
	d.t.Helper()
	fsys := vfs.FS(d.fs)
	if d.through != nil {
		fsys = d.through
	}
	r, err := Open(fsys, "/data", d.storage, Config{
		Raft: raft.Config{
			Endpoints: endpoints(0), Listener: "CONTROLLER", KRaft: raft.VersionRange{Max: 1}, StaticVoters: d.static,
			ElectionTimeout: time.Second, FetchTimeout: 2 * time.Second, ElectionBackoffMax: time.Second,
			RequestTimeout: 2 * time.Second, RetryBackoff: 20 * time.Millisecond,
			FetchMaxWait: 500 * time.Millisecond, FetchMaxBytes: 1 << 20, MaxPending: 100,
			Rand: rand.New(rand.NewPCG(1, uint64(d.now))), // no two processes draw the same
		},
		Producers:      state.Options{MaxProducers: 100, Expiration: time.Hour},
		Snapshots:      d.snapshots,
		Groups:         d.groups,
		MaxParkedReads: 10,
		Wall:           func() time.Time { return time.UnixMilli(1_700_000_000_000).Add(d.wall) },
	}, d.now)
	if err != nil {
		d.t.Fatal(err)
	}
	d.r, d.flush, d.jobs, d.sends = r, nil, nil, nil
	d.take(r.Start(d.now))
}

// reopen closes the replica gracefully and starts it again.
func (d *driver) reopen() {
	d.t.Helper()
	if err := d.r.Close(); err != nil {
		d.t.Fatal(err)
	}
	d.open()
}

func (d *driver) take(o Output) {
	d.t.Helper()
	if o.Fatal != nil {
		d.t.Fatalf("fatal: %+v", o.Fatal)
	}
	for _, a := range o.Answers {
		if _, twice := d.answers[a.ID]; twice {
			d.t.Fatalf("request %d is answered twice", a.ID)
		}
		d.answers[a.ID] = a.Result
	}
	d.sends = append(d.sends, o.Sends...)
	d.dropped = append(d.dropped, o.Dropped...)
	if o.Drain != nil {
		d.drain = *o.Drain
	}
	if o.WriteCommitted {
		if err := d.r.Dir().WriteCommitted(); err != nil {
			d.t.Fatal(err)
		}
	}
	d.jobs = append(d.jobs, o.Jobs...)
	if o.Flush != nil {
		d.flush = o.Flush
	}
	if !d.deferIO {
		d.finishIO()
	}
}

// finishIO runs the flush and the jobs that wait, and those that follow from them.
func (d *driver) finishIO() {
	d.t.Helper()
	for d.finishFlushes(); len(d.jobs) > 0; d.finishFlushes() {
		job := d.jobs[0]
		d.jobs = d.jobs[1:]
		d.ran++
		d.step(Done{Job: job, Err: job.Run()})
	}
}

// finishFlushes is release without the jobs.
func (d *driver) finishFlushes() {
	d.t.Helper()
	for d.flush != nil {
		f := d.flush
		d.flush = nil
		d.step(Flushed{Flush: f, Err: f.Run()})
	}
}

func (d *driver) step(e Event) { d.t.Helper(); d.take(d.r.Step(d.now, e)) }

func (d *driver) id() raft.RequestID { d.lastID++; return d.lastID }

// pass lets time go by, with all its ticks.
func (d *driver) pass(by time.Duration) {
	d.t.Helper()
	until := d.now.Add(by)
	for {
		at := d.r.Deadline()
		if at > until {
			d.now = until
			return
		}
		d.now = max(d.now, at)
		d.step(Tick{})
	}
}

func (d *driver) produce(b ClientBatch, timeout time.Duration) raft.RequestID {
	d.t.Helper()
	id := d.id()
	d.step(Produce{ID: id, Batch: b, Timeout: timeout})
	return id
}

func (d *driver) answered(id raft.RequestID) bool { _, ok := d.answers[id]; return ok }

// answer is the result of a request, which must be there by now.
func answer[T any](d *driver, id raft.RequestID) T {
	d.t.Helper()
	result, ok := d.answers[id].(T)
	if !ok {
		d.t.Fatalf("request %d was answered with %T %+v, want %T", id, d.answers[id], d.answers[id], result)
	}
	return result
}

// batch makes a client's batch of n records. Producer -1: not idempotent.
func (d *driver) batch(producer int64, sequence int32, n int) ClientBatch {
	d.t.Helper()
	b := record.NewBuilder(1_700_000_000_000, record.None)
	if producer >= 0 {
		b.Producer(producer, 0, sequence)
	}
	for i := range n {
		b.Append(1_700_000_000_000, []byte("key"), fmt.Appendf(nil, "%d", i))
	}
	return d.checked(b)
}

// checked builds a batch, and validates it as the server does.
func (d *driver) checked(b *record.Builder) ClientBatch {
	d.t.Helper()
	raw, err := b.Build(0, 0)
	if err != nil {
		d.t.Fatal(err)
	}
	c, err := CheckProduce(raw, record.Keyed, 1<<20, state.RepeatableHash)
	if err != nil {
		d.t.Fatal(err)
	}
	return c
}

func (d *driver) read(offset int64, minBytes int, wait time.Duration) raft.RequestID {
	d.t.Helper()
	id := d.id()
	d.step(Read{ID: id, LeaderEpoch: -1, Offset: offset, MinBytes: minBytes, MaxBytes: 1 << 20, MaxWait: wait})
	return id
}

// offsets returns the first and last offset that were read, or -1, -1 if there were none.
func offsets(t *testing.T, raw []byte) (first, last int64) {
	t.Helper()
	first, last = -1, -1
	for b, err := range record.All(raw) {
		if err != nil {
			t.Fatal(err)
		}
		if first < 0 {
			first = b.BaseOffset
		}
		last = b.LastOffset()
	}
	return first, last
}

// follow makes the replica a follower of node 1 in an epoch and returns the Fetch that it sends.
func (d *driver) follow(epoch raft.Epoch) raft.Send {
	d.t.Helper()
	d.sends = nil
	d.step(Core{Event: raft.Inbound{ID: d.id(), Request: raft.BeginQuorumEpochRequest{
		ClusterID: new("c"), Voter: self, Leader: 1, Epoch: epoch, Endpoints: endpoints(1),
	}}})
	return d.fetch()
}

// fetch is the newest Fetch that was sent to node 1.
func (d *driver) fetch() raft.Send {
	d.t.Helper()
	for _, s := range slices.Backward(d.sends) {
		if _, ok := s.Request.(raft.FetchRequest); ok && s.To.ID == 1 {
			return s
		}
	}
	d.t.Fatalf("no Fetch to node 1 among %+v", d.sends)
	return raft.Send{}
}

// logged builds consecutive log batches, one for each given epoch.
func logged(t *testing.T, base int64, epochs ...raft.Epoch) [][]byte {
	t.Helper()
	var all [][]byte
	for i, epoch := range epochs {
		raw, err := record.NewBuilder(0, record.None).Append(0, []byte("k"), fmt.Appendf(nil, "%d", i)).Build(base+int64(i), epoch)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, raw)
	}
	return all
}

func (d *driver) respond(to raft.Send, epoch raft.Epoch, records []byte, highWatermark int64) {
	d.t.Helper()
	d.sends = nil
	d.step(Fetched{Correlation: to.Correlation, Records: records, Response: raft.FetchResponse{
		Header: raft.Header{Epoch: epoch, Leader: 1, LeaderEndpoints: endpoints(1)}, HighWatermark: highWatermark,
	}})
}
