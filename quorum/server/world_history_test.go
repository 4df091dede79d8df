package server

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/record"
)

var (
	worldKeys     = [...]string{"a/0", "a/1", "a/10", "b/0", "b/1", "b/2", "c/0"}
	worldPrefixes = []string{"", "a/", "a/1", "b/"} // each has at least two keys
)

// worldKey is an index of worldKeys.
type worldKey int

func keyNamed(name string) worldKey { return worldKey(slices.Index(worldKeys[:], name)) }

func keysOf(prefix string) (keys []worldKey) {
	for i, name := range worldKeys {
		if strings.HasPrefix(name, prefix) {
			keys = append(keys, worldKey(i))
		}
	}
	return keys
}

// worldVersion is a key's value and the offset of its record. It is zero if the key is absent.
type worldVersion struct {
	value  string // see shortValue
	offset int64
}

func versionOf(e client.Entry, found bool) worldVersion {
	if !found {
		return worldVersion{}
	}
	return worldVersion{value: shortValue(e.Value), offset: e.Offset}
}

// shortValue replaces the padding of a large value by the value's length. It returns "" for a tombstone.
func shortValue(value []byte) string {
	if id, _, padded := bytes.Cut(value, []byte(" ")); padded {
		return fmt.Sprintf("%s/%d", id, len(value))
	}
	return string(value)
}

// worldState has the version of each key.
type worldState [len(worldKeys)]worldVersion

func stateOf(view client.TableView) (s worldState) {
	for e := range view.List("") {
		s[keyNamed(e.Key)] = versionOf(e, true)
	}
	return s
}

// only returns the state without the other keys.
func (s worldState) only(keys []worldKey) (part worldState) {
	for _, key := range keys {
		part[key] = s[key]
	}
	return part
}

func (s worldState) String() string {
	var all []string
	for key, v := range s {
		if v.value != "" {
			all = append(all, fmt.Sprintf("%s=%s@%d", worldKeys[key], v.value, v.offset))
		}
	}
	return "{" + strings.Join(all, " ") + "}"
}

// worldRecord is a record with a short value.
type worldRecord struct {
	key    string
	value  string
	offset int64
}

// worldHistory records the committed log and all that the applications have seen, and compares them at the end.
//
// A position is a number of committed records, without control records. The log has a state at each position that ends a batch.
type worldHistory struct {
	*world
	clock  atomic.Int64 // orders the beginnings and ends of calls, of which many have the same virtual time
	values atomic.Int64

	mu      sync.Mutex
	records []worldRecord // the committed log, as it was before any compaction
	states  []*worldState // by position, from 1 on; nil inside a batch
	end     int64         // the offset up to which records is complete
	calls   []*worldCall
	checks  []func() // each checks what one reader has seen
}

// recordEvery is how often the history reads the members' logs.
const recordEvery = 200 * time.Millisecond

// recording returns a Launch function that also records the member's committed log. It reads the member's storage, so that
// the history depends on no client.
func (h *worldHistory) recording(m *worldMember) func(<-chan struct{}) func(context.Context) error {
	return func(kill <-chan struct{}) func(context.Context) error {
		run := m.launch(kill)
		p := m.process
		go func() {
			for ; p.ended.Err() == nil; time.Sleep(recordEvery) {
				h.recordLog(p)
			}
		}()
		return run
	}
}

func (h *worldHistory) recordLog(p *process) {
	v := p.view.Load()
	if v == nil {
		return
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	// The walk fails if this member has exited or lacks the offset. Another member then has it.
	_ = p.dir.Log.Walk(h.end, v.Status.HighWatermark, func(b record.Batch) error {
		h.end = b.NextOffset()
		if b.IsControl() {
			return nil
		}

		state := *h.stateAt(len(h.records))
		for r, err := range b.Records() {
			if err != nil {
				return err
			}
			h.records = append(h.records, worldRecord{key: string(r.Key), value: shortValue(r.Value), offset: r.Offset})
			h.states = append(h.states, nil)
			state[keyNamed(string(r.Key))] = versionOf(client.Entry{Value: r.Value, Offset: r.Offset}, r.Value != nil)
		}
		h.states[len(h.states)-1] = &state
		return nil
	})
}

// stateAt returns nil for a position inside a batch.
func (h *worldHistory) stateAt(position int) *worldState {
	if position == 0 {
		return &worldState{}
	}
	return h.states[position-1]
}

// positionOf returns the number of records before an offset.
func (h *worldHistory) positionOf(offset int64) int {
	position, _ := slices.BinarySearchFunc(h.records, offset, func(r worldRecord, offset int64) int { return cmp.Compare(r.offset, offset) })
	return position
}

// findState returns the first position, from the given one on, at which some keys had the given versions.
func (h *worldHistory) findState(from int, keys []worldKey, seen worldState) (position int, found bool) {
	for position = from; position <= len(h.records); position++ {
		if s := h.stateAt(position); s != nil && s.only(keys) == seen {
			return position, true
		}
	}
	return from, false
}

func (h *worldHistory) newValue() []byte { return fmt.Appendf(nil, "v%d", h.values.Add(1)) }

func (h *worldHistory) checkLater(check func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.checks = append(h.checks, check)
}

// check runs when the applications have ended.
func (h *worldHistory) check() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, check := range h.checks {
		check()
	}
	h.checkCalls()
}

// followViews collects the states that a Table publishes, until it is closed. Each must be the log's state at the Table's
// offset, and that offset must never decrease.
func (h *worldHistory) followViews(name string, table *client.Table, prefix string) {
	type published struct {
		at     time.Duration
		status client.TableStatus
		state  worldState
	}
	var all []published
	for {
		view := table.View()
		all = append(all, published{at: time.Since(h.began), status: view.Status, state: stateOf(view)})
		if errors.Is(view.Status.Err, client.ErrClosed) {
			break
		}
		<-view.Replaced()
	}

	h.checkLater(func() {
		previous, keys := int64(0), keysOf(prefix)
		for _, p := range all {
			offset := p.status.Offset
			switch want := h.stateAt(h.positionOf(offset)); {
			case p.status.ClusterID != testCluster || offset > h.end || want == nil || want.only(keys) != p.state:
				h.errorf("at %v, %s published a state that the log did not have: %v with %+v; the log had %v", p.at, name, p.state, p.status, want)
				return
			case offset < previous:
				h.errorf("at %v, %s went back from offset %d to %d", p.at, name, previous, offset)
				return
			}
			previous = offset
		}
	})
}

// watch runs a Watch until the Table is closed, and starts it again after any other error. Its loop pauses after each state.
func (h *worldHistory) watch(name string, table *client.Table, prefix string, pause time.Duration, reached *atomic.Int64) {
	for !errors.Is(h.watchOnce(name, table, prefix, pause, reached), client.ErrClosed) {
		time.Sleep(time.Second)
	}
}

// watchOnce applies the events of one Watch. They must lead through states of the log in their order, and include every value
// until the Table reports a skip.
func (h *worldHistory) watchOnce(name string, table *client.Table, prefix string, pause time.Duration, reached *atomic.Int64) (err error) {
	var (
		state    worldState
		states   []worldState
		loadedAt = int64(-1)
		puts     []worldRecord
		e        client.Event
	)
	for e, err = range table.Watch(context.Background()) {
		switch {
		case err != nil:
			h.checkError(context.Background(), "the Watch of "+name, err)
			continue
		case e.Kind == client.EventLoaded:
			loadedAt = e.Offset
		default:
			state[keyNamed(e.Key)] = versionOf(e.Entry, e.Kind == client.EventPut)
			reached.Store(max(reached.Load(), e.Offset))
		}

		if e.Kind == client.EventPut && loadedAt >= 0 && table.Status().WatchSkips == 0 {
			puts = append(puts, worldRecord{key: e.Key, value: shortValue(e.Value), offset: e.Offset})
		}
		if !e.More {
			states = append(states, state)
			time.Sleep(pause)
		}
	}

	h.checkLater(func() {
		position, keys := h.positionOf(loadedAt), keysOf(prefix)
		h.checkComplete("the Watch of "+name, puts, position, func(r worldRecord) bool { return r.value != "" && strings.HasPrefix(r.key, prefix) })
		for _, s := range states {
			var found bool
			if position, found = h.findState(position, keys, s); !found {
				h.errorf("the Watch of %s yielded a state that the log did not have after %v: %v", name, h.stateAt(position), s)
				return
			}
		}
	})
	return err
}

// followLog reads a Log until it is closed, and resumes after any other error. It must yield committed records in their order,
// and all of them until it reports a compaction.
func (h *worldHistory) followLog(name string, log *client.Log, reached *atomic.Int64) {
	for next := int64(0); ; time.Sleep(time.Second) {
		var (
			from     = next
			records  []worldRecord
			complete int
			r        client.Record
			err      error
		)
		for r, err = range log.Records(context.Background(), client.ReadOptions{From: from, Follow: true}) {
			if err != nil {
				break
			}
			records = append(records, worldRecord{key: string(r.Key), value: shortValue(r.Value), offset: r.Offset})
			if !log.Compacted() {
				complete = len(records)
			}
			next = r.Offset + 1
			reached.Store(r.Offset)
		}

		h.checkLater(func() {
			position := h.positionOf(from)
			h.checkComplete("the read of "+name, records[:complete], position, func(worldRecord) bool { return true })
			for _, r := range records {
				skipped := slices.Index(h.records[position:], r)
				if skipped < 0 {
					h.errorf("%s read %+v, which the log does not have after the previous record", name, r)
					return
				}
				position += skipped + 1
			}
		})

		h.checkError(context.Background(), "the read of "+name, err)
		if errors.Is(err, client.ErrClosed) {
			return
		}
	}
}

// checkComplete checks that a reader has got the wanted records from a position on, without a gap.
func (h *worldHistory) checkComplete(name string, got []worldRecord, position int, wanted func(worldRecord) bool) {
	for _, r := range h.records[position:] {
		if len(got) == 0 || !wanted(r) {
			continue
		}
		if got[0] != r {
			h.errorf("%s reported no skip, but yielded %+v instead of %+v", name, got[0], r)
			return
		}
		got = got[1:]
	}
}

// worldCall is a read or a write. It belongs to its caller until the applications have ended.
type worldCall struct {
	history *worldHistory
	name    string
	at      time.Duration
	began   int64 // by the history's clock
	ended   int64 // likewise; 0 unless the call has succeeded

	// A read has a result, or an end of the log.
	keys   []worldKey
	seen   worldState
	logEnd *int64

	proposals []worldProposal // of a write: one for each run of a transaction
	offset    int64           // of its first record, if it has succeeded
	rejection error           // an error which promises that nothing was written
}

// worldProposal is a batch, and what its writer has read to make it.
type worldProposal struct {
	records []worldRecord // without offsets; the first has a unique value
	keys    []worldKey
	seen    worldState
}

func (h *worldHistory) begin(name string) *worldCall {
	c := &worldCall{history: h, name: name, at: time.Since(h.began)}
	h.mu.Lock()
	defer h.mu.Unlock()
	c.began = h.clock.Add(1)
	h.calls = append(h.calls, c)
	return c
}

func (c *worldCall) String() string { return fmt.Sprintf("%s, called at %v,", c.name, c.at) }

func (c *worldCall) endRead(keys []worldKey, seen worldState) {
	c.keys, c.seen, c.ended = keys, seen, c.history.clock.Add(1)
}

func (c *worldCall) endWithOffset(logEnd int64) { c.logEnd, c.ended = &logEnd, c.history.clock.Add(1) }

func (c *worldCall) propose(records []client.Record, keys []worldKey, seen worldState) {
	p := worldProposal{keys: keys, seen: seen}
	for _, r := range records {
		p.records = append(p.records, worldRecord{key: string(r.Key), value: shortValue(r.Value)})
	}
	c.proposals = append(c.proposals, p)
}

func (c *worldCall) endWrite(offset int64, err error, unknownOutcome bool) {
	switch {
	case err == nil:
		c.offset, c.ended = offset, c.history.clock.Add(1)
	case !unknownOutcome:
		c.rejection = err
	}
}

// checkCalls checks that the calls are linearizable. The log fixes the order of the writes, so that needs no search: each call
// must take effect at or after the positions of all calls that ended before it began. A read takes the first position that
// explains its result, which restricts later calls least.
func (h *worldHistory) checkCalls() {
	positions := map[string][]int{} // of the records, by value
	for i, r := range h.records {
		positions[r.value] = append(positions[r.value], i)
	}

	type effect struct {
		call     *worldCall
		position int
	}
	var (
		inFlight []effect
		latest   effect // among the calls that have ended
		outcomes = map[string]int{}
	)
	for _, c := range h.calls {
		inFlight = slices.DeleteFunc(inFlight, func(e effect) bool {
			if e.call.ended < c.began && e.position > latest.position {
				latest = e
			}
			return e.call.ended < c.began
		})

		position, err := h.place(c, latest.position, positions)
		if errors.Is(err, errTooEarly) {
			err = fmt.Errorf("%w: it began after %v had ended with the record %+v", err, latest.call, h.records[latest.position-1])
		}
		if err != nil {
			h.errorf("%v %v", c, err)
			return
		}

		if c.ended != 0 {
			inFlight = append(inFlight, effect{call: c, position: position})
		}
		outcomes[c.outcome()]++
	}
	h.logf("the log has %d records, and the calls were %v", len(h.records), outcomes)
}

func (c *worldCall) outcome() string {
	switch isWrite := len(c.proposals) > 0; {
	case isWrite && c.ended != 0:
		return "acknowledged"
	case isWrite && c.rejection == nil:
		return "unknown"
	case c.ended != 0:
		return "read"
	default:
		return "failed"
	}
}

var errTooEarly = errors.New("is not linearizable")

// place returns the position after a call has taken effect, which it must not do before the position earliest.
func (h *worldHistory) place(c *worldCall, earliest int, positions map[string][]int) (int, error) {
	switch {
	case len(c.proposals) > 0:
		return h.placeWrite(c, earliest, positions)
	case c.ended == 0:
		return 0, nil
	case c.logEnd != nil && *c.logEnd > h.end:
		return 0, fmt.Errorf("returned %d, but the log ends at %d", *c.logEnd, h.end)
	case c.logEnd != nil:
		if position := h.positionOf(*c.logEnd); position >= earliest {
			return position, nil
		}
		return 0, fmt.Errorf("returned %d, and %w", *c.logEnd, errTooEarly)
	}

	if _, found := h.findState(0, c.keys, c.seen); !found {
		return 0, fmt.Errorf("read a state that the log did not have: %v", c.seen)
	}
	if position, found := h.findState(earliest, c.keys, c.seen); found {
		return position, nil
	}
	return 0, fmt.Errorf("read %v, and %w", c.seen, errTooEarly)
}

func (h *worldHistory) placeWrite(c *worldCall, earliest int, positions map[string][]int) (int, error) {
	var (
		committed worldProposal
		position  int
		offsets   []int64
	)
	for _, p := range c.proposals {
		for _, at := range positions[p.records[0].value] {
			committed, position = p, at
			offsets = append(offsets, h.records[at].offset)
		}
	}

	switch {
	case len(offsets) > 1:
		return 0, fmt.Errorf("is in the log more than once, at the offsets %v", offsets)
	case c.ended != 0 && !slices.Equal(offsets, []int64{c.offset}):
		return 0, fmt.Errorf("was acknowledged at offset %d, but is in the log at %v", c.offset, offsets)
	case len(offsets) == 0:
		return 0, nil
	case c.rejection != nil:
		return 0, fmt.Errorf("is in the log at offset %d, although its error promises that it is not: %w", offsets[0], c.rejection)
	case position < earliest:
		return 0, fmt.Errorf("is at offset %d, and %w", offsets[0], errTooEarly)
	}

	end := position + len(committed.records)
	sameRecord := func(a, b worldRecord) bool { return a.key == b.key && a.value == b.value }
	if got := h.records[position:min(end, len(h.records))]; !slices.EqualFunc(got, committed.records, sameRecord) {
		return 0, fmt.Errorf("wrote %v, but the log has %v", committed.records, got)
	}
	if before := h.stateAt(position); len(committed.keys) > 0 && before.only(committed.keys) != committed.seen {
		return 0, fmt.Errorf("is not linearizable: it read %v, but was committed after the state %v", committed.seen, before)
	}
	return end, nil
}
