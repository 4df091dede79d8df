package server

import (
	"cmp"
	"context"
	"errors"
	goflag "flag"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memnet"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/rig"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
	"github.com/kraft-operator/kraft-operator/quorum/storage/vfs"
)

var (
	flagSeed  = goflag.Uint64("seed", 0, "run only this seed of TestWorlds, and show what happens")
	flagSeeds = goflag.Int("seeds", 0, "how many fresh seeds TestWorlds runs; 0: the same few as always")
)

// TestWorlds runs complete servers under random faults, on an in-memory network. There are two kinds of worlds:
//
//   - neighbors: Two quorums run side by side while members restart and the network partitions, resets and misroutes
//     connections. When the faults end, both quorums must recover.
//   - clients: Applications use a quorum through package client. See clientWorld.
//
// They are separate because quorums with one cluster ID tell each other apart by records that snapshots would remove, and a
// client cannot tell them apart at all.
//
// The test runs in virtual time. Goroutine scheduling is not controlled, so a seed fixes the faults
// but not their outcome. Where voters change, later faults also depend on when each change ends.
func TestWorlds(t *testing.T) {
	for _, kind := range []worldKind{
		{name: "neighbors", fixedSeeds: 4, shortSeeds: 1, create: newWorld, run: (*world).run},
		{name: "clients", fixedSeeds: 7, shortSeeds: 2, create: newEmptyWorld, run: runClientWorld},
	} {
		t.Run(kind.name, func(t *testing.T) {
			for _, seed := range kind.seeds() {
				t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) { runWorld(t, kind, seed) })
			}
		})
	}
}

type worldKind struct {
	name       string
	fixedSeeds uint64
	shortSeeds uint64 // how many of them run with -short
	create     func(t *testing.T, seed uint64) *world
	run        func(*world)
}

// seeds returns the seeds that the flags ask for, or else the fixed ones, which begin at 1.
func (k worldKind) seeds() (seeds []uint64) {
	fixed := k.fixedSeeds
	if testing.Short() {
		fixed = k.shortSeeds
	}

	switch {
	case *flagSeed != 0:
		return []uint64{*flagSeed}
	case *flagSeeds > 0:
		for range *flagSeeds {
			seeds = append(seeds, mathrand.Uint64())
		}
	default:
		for seed := range fixed {
			seeds = append(seeds, seed+1)
		}
	}
	return seeds
}

func runWorld(t *testing.T, kind worldKind, seed uint64) {
	var w *world
	defer func() { // a bubble that fails ends its test
		if t.Failed() || *flagSeed != 0 {
			t.Logf("its plan repeats with go test -tags=synctests ./quorum/server -run TestWorlds/%s -seed=%d -v\n%s",
				kind.name, seed, w.log.String())
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		w = kind.create(t, seed)
		kind.run(w)
	})
}

// world is the state of one seed's run.
type world struct {
	t          *testing.T
	seed       uint64
	rng        *mathrand.Rand
	net        *memnet.Network
	began      time.Time
	quorums    []*worldQuorum
	log        lines
	duplicates byte // number of machines started so far with a member's node id
}

// worldQuorum is one of the quorums.
type worldQuorum struct {
	*world
	*rig.Quorum
	worldSecurity
	name    string
	members []*worldMember
	mu      sync.Mutex
	acked   []acknowledged
	ids     map[int64]bool // of producers
	reader  trustingReader
}

type acknowledged struct {
	value  string
	offset int64
}

// worldMember is a member, over its restarts.
type worldMember struct {
	*worldQuorum
	*rig.Member
	advertised    string // the host that it advertises; empty: its own
	settings      string // more lines of its configuration
	starts        int
	label         string    // distinguishes a duplicate from the member
	unmountedDisk vfs.FS    // its disk, while the volume is not mounted; else nil
	isolatedSince time.Time // since when it has reached no other member of its quorum; zero if it reaches one
	process       *process  // nil: it is down

	absent atomic.Bool // it is scaled down
	lost   atomic.Bool // it has died before a restore
}

// lines is a log that several may write to.
type lines struct {
	mu sync.Mutex
	strings.Builder
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Builder.Write(b)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Builder.String()
}

func (w *world) logf(format string, args ...any) {
	fmt.Fprintf(&w.log, "%8.3f %s\n", time.Since(w.began).Seconds(), fmt.Sprintf(format, args...))
}

func (w *world) errorf(format string, args ...any) {
	w.t.Helper()
	w.logf("WRONG: "+format, args...)
	w.t.Errorf(format, args...)
}

func newEmptyWorld(t *testing.T, seed uint64) *world {
	return &world{
		t: t, seed: seed, rng: mathrand.New(mathrand.NewPCG(seed, 1)),
		net: memnet.New(time.Millisecond), began: time.Now(),
	}
}

// drawLinks gives each member a sending rate, and each pair of members a delay. The records are small, so the rates are low.
func (w *world) drawLinks(rng *mathrand.Rand) {
	rates := []memnet.Rate{0, 50 << 10, 200 << 10, memnet.MiBPerSecond}
	delays := []time.Duration{100 * time.Microsecond, time.Millisecond, 2 * time.Millisecond, 20 * time.Millisecond}
	for _, s := range w.quorums {
		for i, m := range s.members {
			rate := rates[rng.IntN(len(rates))]
			w.net.SetRate(m.IP, rate)
			w.logf("%v sends %d bytes a second (0: no limit)", m, rate)
			for _, o := range s.members[:i] {
				delay := delays[rng.IntN(len(delays))]
				w.net.SetDelay(m.IP, o.IP, delay)
				w.logf("%v is %v away from %v", m, delay, o)
			}
		}
	}
}

func (s *worldQuorum) newMember(id raft.NodeID, ip netip.Addr) *worldMember {
	m := &worldMember{worldQuorum: s, Member: s.NewMember(id, fmt.Sprintf("%s-%d", s.name, id))}
	m.IP, m.Launch = ip, m.launch
	return m
}

const (
	peersPort   = 9093
	clientsPort = 9092
)

func (m *worldMember) String() string { return fmt.Sprintf("%s %d%s", m.name, m.ID, m.label) }

// at is an address of the member's, as others dial it.
func (m *worldMember) at(port int) string { return fmt.Sprintf("%s:%d", m.Host, port) }

func (m *worldMember) launch(kill <-chan struct{}) func(context.Context) error {
	m.starts++
	at := func(host string) string {
		return fmt.Sprintf("CONTROLLER://%s:%d,CLIENT://%[1]s:%[3]d", host, peersPort, clientsPort)
	}
	settings := []string{
		"listeners=" + at(m.IP.String()), "advertised.listeners=" + at(cmp.Or(m.advertised, m.Host)),
		"log.ballast.bytes=0", "broker.rack=" + m.Host, m.settings,
	}
	if m.Static {
		settings = append(settings, "cluster.id="+m.ClusterID)
	}
	m.process = newProcess(Options{
		Config: m.Config(m.ConfigFile(settings...)), FS: m.Disk, Listen: m.net.Listen, Dial: m.net.DialFrom(m.IP), Kill: kill,
		AccessFile: m.AccessFile,
		Log:        slog.New(slog.NewTextHandler(&m.log, nil)).With("member", m.String()),
		Rand:       mathrand.New(mathrand.NewPCG(m.rng.Uint64(), 2)),
	})
	return m.process.run
}

// over reports whether a member has ended, and why.
func (m *worldMember) over() (why error, ended bool) {
	select {
	case <-m.Exited:
		return m.Err, true
	default:
		return nil, false
	}
}

// mayEnd reports whether the member may exit with this error: only if its volume is not mounted.
func (m *worldMember) mayEnd(why error) bool {
	fatal, ok := errors.AsType[*Fatal](why)
	return ok && fatal.Token == NotFormatted && m.unmountedDisk != nil
}

// mount gives a member its volume back, unless it has formatted the empty one. It may format only if
// the other voters have restarted and forgotten it, or if it could have mistaken the other quorum for
// its own.
func (m *worldMember) mount() {
	if m.unmountedDisk == nil {
		return
	}
	m.end(true)
	restarted := slices.ContainsFunc(m.members, func(o *worldMember) bool { return o != m && o.starts > 1 })
	if _, err := storage.ReadMeta(m.Disk, "/data"); err != nil {
		m.Disk = m.unmountedDisk
	} else if !restarted && m.quorums[0].ClusterID != m.quorums[1].ClusterID {
		m.errorf("%v has formatted the empty directory in the place of its volume", m)
	}
	m.unmountedDisk = nil
}

// end stops a member, or kills it.
func (m *worldMember) end(kill bool) {
	if err := m.End(kill); err != nil && !errors.Is(err, ErrKilled) && !m.mayEnd(err) {
		m.errorf("%v ended: %v", m, err)
	}
	m.process = nil
}

func pick[T any](w *world, from []T) T { return from[w.rng.IntN(len(from))] }

// healNetwork removes all partitions and redirects.
func (w *world) healNetwork() {
	for _, s := range w.quorums {
		for _, m := range s.members {
			w.net.Redirect(m.at(peersPort), netip.AddrPort{})
			w.net.Redirect(m.at(clientsPort), netip.AddrPort{})
			for _, o := range s.members {
				if !w.net.Reaches(m.IP, o.IP) {
					w.net.Heal(m.IP, o.IP)
				}
			}
		}
	}
}

// must is for steps of the setup that fail only because of a bug.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
