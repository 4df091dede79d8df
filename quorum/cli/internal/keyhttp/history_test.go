package keyhttp

import (
	"context"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/kraft-operator/kraft-operator/quorum/internal/sleep"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

var (
	flagSeed  = flag.Uint64("seed", 0, "run only this seed of TestHistories")
	flagSeeds = flag.Int("seeds", 0, "how many new seeds TestHistories runs; 0: the same few as always")
)

// TestHistories sends requests to three sidecars during faults, with TLS and a password. The history
// must be linearizable, and no watcher may miss a change or see half of a transaction. A seed fixes
// the faults, but not the order of the goroutines. `make sim-bugs-worlds` checks that the test finds
// planted bugs, by the messages that begin with WRONG.
func TestHistories(t *testing.T) {
	seeds := []uint64{1, 2, 3}
	switch {
	case *flagSeed != 0:
		seeds = []uint64{*flagSeed}
	case *flagSeeds > 0:
		seeds = nil
		for range *flagSeeds {
			seeds = append(seeds, rand.Uint64())
		}
	case testing.Short():
		seeds = seeds[:1]
	}

	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			var recorded *history
			synctest.Test(t, func(t *testing.T) { recorded = runWorld(t, seed) })
			recorded.check(t) // in real time, which limits the checker
			if t.Failed() {
				t.Logf("repeat it with: go test ./quorum/cli/internal/keyhttp -run TestHistories -seed=%d -count=20", seed)
			}
		})
	}
}

// world is a quorum with its sidecars. Each has a host of its own.
type world struct {
	t        *testing.T
	q        *memquorum.Quorum
	random   *rand.Rand
	hosts    [3]netip.Addr
	sidecars [3]atomic.Pointer[process]
	history  *history
}

func runWorld(t *testing.T, seed uint64) *history {
	q := memquorum.Start(t, memquorum.Options{Voters: 3, Observers: 1, TLS: true, ReadPrefixes: []string{"app/"}})
	w := &world{t: t, q: q, random: rand.New(rand.NewPCG(seed, 0)), history: newHistory(t)}
	for i := range w.hosts {
		w.hosts[i] = q.Net.AddHost(fmt.Sprint("sidecar-", i))
		for _, m := range q.Members {
			q.Net.SetDelay(w.hosts[i], m.IP, time.Millisecond+upTo(w.random, 10*time.Millisecond))
		}
		w.startSidecar(i)
	}

	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var watchers []*watcher
	for i := range w.sidecars {
		ofFlat := []string{flat + "a?consistent", flat + "?recurse", flat + "?recurse&stale"}[i]
		for _, path := range []string{tree + "?recurse", tree + "?recurse&stale", ofFlat} {
			watching := &watcher{world: w, sidecar: i, path: path}
			watchers = append(watchers, watching)
			background.Go(func() { watching.run(ctx) })
		}
	}

	faults := []func(){w.handOff, w.crash, w.isolateLeader, w.loseResponses, w.restartSidecar}
	for _, i := range w.random.Perm(len(faults)) {
		w.underLoad(faults[i])
		time.Sleep(30 * time.Second) // far less than a watcher's wait
		for _, watching := range watchers {
			watching.expectCurrent()
		}
	}
	return w.history
}

func upTo(random *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(random.Int64N(int64(limit)))
}

func (w *world) startSidecar(i int) {
	c := loggedIn(w.q, memquorum.Password)
	c.Dial = w.q.Net.DialFrom(w.hosts[i])
	w.sidecars[i].Store(start(w.t, w.q, 8500+i, Options{Client: c}))
}

// underLoad runs a fault while callers send requests. They hurry around its start and its end.
func (w *world) underLoad(fault func()) {
	var callers sync.WaitGroup
	var done atomic.Bool
	var hurryUntil atomic.Pointer[time.Time]
	hurry := func() { hurryUntil.Store(new(time.Now().Add(time.Second))) }

	hurry()
	for range 6 {
		c := &caller{world: w, random: rand.New(rand.NewPCG(w.random.Uint64(), 0))}
		callers.Go(func() {
			for !done.Load() {
				c.call()
				time.Sleep(upTo(c.random, 20*time.Millisecond))
				if time.Now().After(*hurryUntil.Load()) {
					time.Sleep(upTo(c.random, time.Second))
				}
			}
		})
	}

	time.Sleep(upTo(w.random, time.Second))
	fault()
	w.q.Leader()
	hurry()
	time.Sleep(time.Second)
	done.Store(true)
	callers.Wait()
}

// outage lasts longer than a request's timeout in half of the cases.
func (w *world) outage() { time.Sleep(upTo(w.random, 2*testTimeout)) }

func (w *world) handOff() {
	leader := w.q.Leader()
	leader.Stop()
	leader.Start()
}

// crash kills the leader and any member, which may cost the majority.
func (w *world) crash() {
	victims := slices.Compact([]*memquorum.Member{w.q.Leader(), w.q.Members[w.random.IntN(len(w.q.Members))]})
	for _, m := range victims {
		m.Kill()
	}
	w.outage()
	for _, m := range victims {
		m.Start()
	}
}

// isolateLeader separates the leader from the other members, while the sidecars still reach it.
func (w *world) isolateLeader() {
	leader := w.q.Leader()
	for _, m := range w.q.Members {
		if m != leader {
			w.q.Net.Cut(leader.IP, m.IP, false)
			w.q.Net.Cut(m.IP, leader.IP, false)
			defer w.q.Net.Heal(leader.IP, m.IP)
			defer w.q.Net.Heal(m.IP, leader.IP)
		}
	}
	w.outage()
}

// loseResponses lets the writes of two sidecars commit without their knowledge, until they time out.
func (w *world) loseResponses() {
	for _, host := range w.hosts[1:] {
		for _, m := range w.q.Members {
			w.q.Net.Stall(m.IP, host)
			defer w.q.Net.Heal(m.IP, host)
		}
	}
	time.Sleep(testTimeout)
	w.outage()
}

func (w *world) restartSidecar() {
	i := w.random.IntN(len(w.sidecars))
	w.sidecars[i].Load().stop()
	time.Sleep(upTo(w.random, time.Second))
	w.startSidecar(i)
}

// The keys are a, b and c in two folders. Each written value is unique, so it stands for its index.
const (
	// flat gets every request for single keys.
	flat = "app/flat/"
	// tree gets those for trees. Each write there includes the key a, because a recursive DELETE may
	// leave a commit that only creates keys.
	tree = "app/tree/"
)

// folder has the values of a, b and c. An absent key has "".
type folder [3]string

func keyOf(root string, slot int) string { return root + string(rune('a'+slot)) }

func slotOf(key string) int { return int(key[len(key)-1] - 'a') }

func folderOf(r response) (f folder) {
	for _, pair := range r.pairs() {
		f[slotOf(pair.Key)] = string(pair.Value)
	}
	return f
}

// step is a request in the model: if the folder has the values of expect, it gets those of write. A
// read is a step that expects what it has returned.
type step struct {
	root          string
	expect, write map[int]string // by slot
}

type verdict string

const (
	held    verdict = "held"
	failed  verdict = "failed"
	unknown verdict = "unknown"
)

var model = porcupine.Model{
	Init: func() any { return folder{} },
	Step: func(state, input, output any) (bool, any) {
		f, s := state.(folder), input.(step)
		for slot, value := range s.expect {
			if f[slot] != value {
				return output != held, f
			}
		}
		for slot, value := range s.write {
			f[slot] = value
		}
		return output != failed, f
	},
}

// history records the requests. It is safe for concurrent use.
type history struct {
	t      *testing.T
	clock  atomic.Int64 // orders calls and returns also within one instant of virtual time
	values atomic.Int64

	mu         sync.Mutex
	operations map[string][]porcupine.Operation // by folder
	byIndex    map[string]string                // the content of each path and index
	verdicts   map[verdict]int
}

func newHistory(t *testing.T) *history {
	return &history{
		t: t, operations: map[string][]porcupine.Operation{}, byIndex: map[string]string{}, verdicts: map[verdict]int{},
	}
}

func (h *history) add(called int64, s step, v verdict) {
	returned := h.clock.Add(1)
	if v == unknown {
		returned = math.MaxInt64 // it may take effect at any time, or after all reads
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	h.operations[s.root] = append(h.operations[s.root], porcupine.Operation{Input: s, Call: called, Output: v, Return: returned})
	h.verdicts[v]++
}

// read sends a read of a folder or of a key in flat, and records it unless it is stale. It reports
// whether the read has succeeded.
func (h *history) read(ctx context.Context, p *process, path string) (response, bool) {
	called := h.clock.Add(1)
	got := p.send(ctx, "GET "+path, "")
	if got.status != http.StatusOK && got.status != http.StatusNotFound {
		h.expectOutage(got)
		return got, false
	}

	key, _, _ := strings.Cut(path, "?")
	h.checkIndex(key, got)
	f := folderOf(got)
	s := step{root: key, expect: map[int]string{0: f[0], 1: f[1], 2: f[2]}}
	if key == tree {
		h.checkWhole(got)
	} else if key != flat {
		s = step{root: flat, expect: map[int]string{slotOf(key): f[slotOf(key)]}}
	}
	if !strings.Contains(path, "stale") {
		h.add(called, s, held)
	}
	return got, true
}

// write sends a write and records it. A sidecar that stops completes its requests, so only 504 leaves
// the outcome open.
func (h *history) write(p *process, line, body string, s step) {
	called := h.clock.Add(1)
	switch got := p.send(h.t.Context(), line, body); {
	case got.status == http.StatusConflict || got.body == "false":
		h.add(called, s, failed)
	case got.status == http.StatusOK:
		h.add(called, s, held)
	case got.status == http.StatusGatewayTimeout:
		h.add(called, s, unknown)
	default:
		h.expectOutage(got)
	}
}

func (h *history) expectOutage(got response) {
	if got.status != 0 && got.status != http.StatusServiceUnavailable {
		h.t.Errorf("WRONG: a request has failed with %v", got)
	}
}

// checkIndex requires that an index stands for one content, at all sidecars. Otherwise a watcher could
// miss a change between two of its reads.
func (h *history) checkIndex(key string, got response) {
	h.mu.Lock()
	defer h.mu.Unlock()
	version := key + " at the index " + got.index()
	if earlier, seen := h.byIndex[version]; seen && earlier != got.content() {
		h.t.Errorf("WRONG: one index has two contents: %s is %q, and was %q", version, got.content(), earlier)
	}
	h.byIndex[version] = got.content()
}

// checkWhole requires that the tree has both keys of its last transaction, and no newer one. The
// value of a transaction ends with its second key.
func (h *history) checkWhole(got response) {
	pairs, f := got.pairs(), folderOf(got)
	if len(pairs) == 0 {
		return
	}
	isNewer := func(pair kv) bool { return string(pair.Value) != f[0] && pair.ModifyIndex > pairs[0].ModifyIndex }
	if f[0] == "" || f[slotOf(f[0])] != f[0] || slices.ContainsFunc(pairs, isNewer) {
		h.t.Errorf("WRONG: a reader sees half of a transaction: %s", got.content())
	}
}

func (h *history) check(t *testing.T) {
	t.Logf("requests: %v", h.verdicts)
	if h.verdicts[held] < 500 || h.verdicts[failed] == 0 {
		t.Errorf("too few requests have succeeded, or no condition has failed")
	}

	for root, operations := range h.operations {
		switch porcupine.CheckOperationsTimeout(model, operations, time.Minute) {
		case porcupine.Illegal:
			t.Errorf("WRONG: the history of %s is not linearizable", root)
		case porcupine.Unknown:
			t.Errorf("the checker has not finished the %d requests for %s", len(operations), root)
		case porcupine.Ok:
		}
	}
}

// caller sends random requests, each to a random sidecar.
type caller struct {
	*world
	random *rand.Rand
	known  [3]kv // what it has last read of each key in flat
}

func (c *caller) call() {
	p := c.sidecars[c.random.IntN(len(c.sidecars))].Load()
	if c.random.IntN(2) == 0 {
		c.callFlat(p)
	} else {
		c.callTree(p)
	}
}

// consistency returns the parameters of a linearizable read that does not wait.
func (c *caller) consistency() string {
	return []string{"", "consistent", "index=1"}[c.random.IntN(3)]
}

func (c *caller) callFlat(p *process) {
	slot, other := c.random.IntN(3), c.random.IntN(3)
	key, value, known := keyOf(flat, slot), fmt.Sprint(c.history.values.Add(1)), c.known[slot]
	unchanged := map[int]string{slot: string(known.Value)}

	switch n := c.random.IntN(10); {
	case n < 5:
		if got, ok := c.history.read(c.t.Context(), p, key+"?"+c.consistency()); ok {
			c.known[slot] = append(got.pairs(), kv{})[0]
		}
	case n < 6:
		c.history.write(p, "PUT "+key, value, step{root: flat, write: map[int]string{slot: value}})
	case n < 7:
		c.history.write(p, "DELETE "+key, "", step{root: flat, write: map[int]string{slot: ""}})
	case n < 9:
		line := fmt.Sprintf("PUT %s?cas=%d", key, known.ModifyIndex)
		c.history.write(p, line, value, step{root: flat, expect: unchanged, write: map[int]string{slot: value}})
	default:
		check := kv{Verb: "check-index", Key: key, Index: known.ModifyIndex}
		if known.ModifyIndex == 0 {
			check.Verb = "check-not-exists"
		}
		body := txnBody(check, kv{Verb: "set", Key: keyOf(flat, other), Value: []byte(value)})
		c.history.write(p, "PUT /v1/txn", body, step{root: flat, expect: unchanged, write: map[int]string{other: value}})
	}
}

func (c *caller) callTree(p *process) {
	slot := 1 + c.random.IntN(2)
	value := keyOf(fmt.Sprint(c.history.values.Add(1)), slot)
	sets := []kv{
		{Verb: "set", Key: keyOf(tree, 0), Value: []byte(value)},
		{Verb: "set", Key: keyOf(tree, slot), Value: []byte(value)},
	}

	switch n := c.random.IntN(10); {
	case n < 4:
		c.history.read(c.t.Context(), p, tree+"?recurse&"+c.consistency())
	case n < 7:
		c.history.write(p, "PUT /v1/txn", txnBody(sets...), step{root: tree, write: map[int]string{0: value, slot: value}})
	case n < 8:
		body := txnBody(kv{Verb: "delete-tree", Key: tree}, sets[0], sets[1])
		c.history.write(p, "PUT /v1/txn", body, step{root: tree, write: map[int]string{0: value, slot: value, 3 - slot: ""}})
	default:
		c.history.write(p, "DELETE "+tree+"?recurse", "", step{root: tree, write: map[int]string{0: "", 1: "", 2: ""}})
	}
}

// watcher follows a path at one sidecar, as Consul's clients do.
type watcher struct {
	*world
	sidecar int
	path    string
	content atomic.Value // a string
}

func (w *watcher) run(ctx context.Context) {
	for index := "0"; ctx.Err() == nil; {
		got, ok := w.history.read(ctx, w.sidecars[w.sidecar].Load(), w.path+"&wait=10m&index="+index)
		if !ok {
			sleep.For(ctx, time.Second)
			continue
		}
		index = got.index()
		w.content.Store(got.content())
	}
}

func (w *watcher) expectCurrent() {
	got, ok := w.history.read(w.t.Context(), w.sidecars[0].Load(), strings.TrimSuffix(w.path, "&stale"))
	if !ok {
		w.t.Errorf("WRONG: long after a fault, a read fails with %v", got)
	} else if has := w.content.Load(); has != got.content() {
		w.t.Errorf("WRONG: a watcher of %s has missed a change: it has %q, want %q", w.path, has, got.content())
	}
}
