package client_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

func openLimited(t *testing.T, q *memquorum.Quorum, o client.TableOptions) (*client.Table, error) {
	table, err := (&client.Client{Dial: q.Net.Dial}).OpenTable(t.Context(), q.Addresses(config.Client), o)
	if err == nil {
		t.Cleanup(table.Close)
	}
	return table, err
}

func TestOnlyTheEndOfTheLogCountsForMaxBytes(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1}, func(t *testing.T, q *memquorum.Quorum) {
		const limit = 10_000
		writer, value := openTable(t, q, q.Net.Dial, ""), strings.Repeat("x", 4000)
		options := client.TableOptions{MaxBytes: limit, KeepValue: func(key string) bool { return key != "unwanted" }}
		running, err := openLimited(t, q, options)
		if err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			changes []string
			omitted string
		}{
			{[]string{"unwanted=" + value, "a=" + value, "b=" + value, "a=" + value}, "unwanted"},
			{[]string{"c=" + value, "d=" + value}, "c d unwanted"},
			{[]string{"a"}, "c d unwanted"},
			{[]string{"b"}, "unwanted"}, // the values that were left out are now the only ones
		} {
			for _, change := range step.changes {
				write(t, writer, change)
			}
			mustSync(t, running)
			fresh, err := openLimited(t, q, options)
			if err != nil {
				t.Fatal(err)
			}
			for name, table := range map[string]*client.Table{"running": running, "fresh": fresh} {
				var omitted []string
				for e := range table.List("") {
					if !e.HasValue([]byte(value)) || e.HasValue([]byte(value[1:]+"y")) || e.Size() != len(value) {
						t.Errorf("the %s table has a wrong value of %s", name, e.Key)
					}
					if e.Value == nil {
						omitted = append(omitted, e.Key)
					}
				}
				if got := strings.Join(omitted, " "); got != step.omitted {
					t.Errorf("after %.3q the %s table omits %q, want %q", step.changes, name, got, step.omitted)
				}
			}
		}
	})
}

func TestUpdateDoesNotOverwriteAnOmittedValue(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1}, func(t *testing.T, q *memquorum.Quorum) {
		writer := openTable(t, q, q.Net.Dial, "")
		write(t, writer, "count=41")
		table, err := openLimited(t, q, client.TableOptions{KeepValue: func(string) bool { return false }})
		if err != nil {
			t.Fatal(err)
		}
		_, err = table.Update(t.Context(), "count", func([]byte, bool) ([]byte, error) { return []byte("1"), nil })
		if err == nil || !strings.Contains(err.Error(), "KeepValue") {
			t.Errorf("got %v, want an error that names KeepValue", err)
		}
		mustSync(t, writer)
		wantContent(t, writer, "", "count=41")
	})
}

func TestMaxBytesAlsoLimitsTheKeys(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1}, func(t *testing.T, q *memquorum.Quorum) {
		var changes []string
		for i := range 100 {
			changes = append(changes, fmt.Sprint(i, "=1"))
		}
		write(t, openTable(t, q, q.Net.Dial, ""), changes...)
		if _, err := openLimited(t, q, client.TableOptions{MaxBytes: 10_000}); !errors.Is(err, client.ErrTooManyKeys) {
			t.Errorf("got %v, want ErrTooManyKeys", err)
		}
	})
}

// limitedModel is the state of a log, and the limit of the tables that follow it.
type limitedModel struct {
	limit  int
	random *rand.Rand
	values map[string]string
	keys   int // how many have been created
}

func newLimitedModel(seed uint64) *limitedModel {
	random := rand.New(rand.NewPCG(seed, 0))
	return &limitedModel{limit: 1000 + random.IntN(5000), random: random, values: map[string]string{}}
}

func (m *limitedModel) fits() (keys, values bool) {
	const keyOverhead = 128
	var keyBytes, valueBytes int
	for key, value := range m.values {
		keyBytes, valueBytes = keyBytes+len(key)+keyOverhead, valueBytes+len(value)
	}
	return keyBytes <= m.limit, valueBytes <= m.limit
}

func (m *limitedModel) fitsWhole() bool {
	keys, values := m.fits()
	return keys && values
}

// put returns the changes that set n keys, most of them new.
func (m *limitedModel) put(n, maxSize int) (changes []string) {
	for range n {
		m.keys++
		key := fmt.Sprint("k", m.keys-m.random.IntN(2)*m.random.IntN(m.keys))
		m.values[key] = strings.Repeat(fmt.Sprint(m.keys%10), 1+m.random.IntN(maxSize))
		changes = append(changes, key+"="+m.values[key])
	}
	return changes
}

// shrink returns the deletions that make the state fit.
func (m *limitedModel) shrink() (changes []string) {
	keys := slices.Sorted(maps.Keys(m.values))
	m.random.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	for ; !m.fitsWhole(); keys = keys[1:] {
		delete(m.values, keys[0])
		changes = append(changes, keys[0])
	}
	return changes
}

func (m *limitedModel) check(t *testing.T, name string, table *client.Table, err error) {
	t.Helper()
	keysFit, valuesFit := m.fits()
	if keysFit != (err == nil) || (!keysFit && !errors.Is(err, client.ErrTooManyKeys)) {
		t.Fatalf("the %s table has the error %v, with %d keys and a limit of %d", name, err, len(m.values), m.limit)
	}
	if err != nil {
		return
	}
	held := 0
	for e := range table.List("") {
		held += len(e.Value)
		if !e.HasValue([]byte(m.values[e.Key])) || (valuesFit && e.Omitted != nil) {
			t.Fatalf("the %s table has %+v, want the value %q", name, e, m.values[e.Key])
		}
	}
	if got := table.Status().Keys; got != len(m.values) || held > m.limit {
		t.Fatalf("the %s table has %d keys and %d bytes, want %d keys and at most %d bytes", name, got, held, len(m.values), m.limit)
	}
}

// Each transaction puts its new keys before it deletes others.
func TestTableFollowsAllStatesThatFit(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withQuorum(t, memquorum.Options{Voters: 1}, func(t *testing.T, q *memquorum.Quorum) {
				m, writer := newLimitedModel(seed), openTable(t, q, q.Net.Dial, "")
				var applied atomic.Int64 // KeepValue is called a few times for each record, and again if the table loads again
				options := client.TableOptions{MaxBytes: m.limit, KeepValue: func(string) bool { return applied.Add(1) > 0 }}
				running, err := openLimited(t, q, options)
				if err != nil {
					t.Fatal(err)
				}
				for range 40 {
					changes := append(m.put(1+m.random.IntN(5), m.limit>>m.random.IntN(8)), m.shrink()...)
					applied.Store(0)
					write(t, writer, changes...)
					m.check(t, "running", running, running.Sync(t.Context()))
					if n := int(applied.Load()); n > 3*len(changes) {
						t.Fatalf("%d changes caused %d calls of KeepValue", len(changes), n)
					}
				}
				fresh, err := openLimited(t, q, options)
				m.check(t, "fresh", fresh, err)
			})
		})
	}
}

func TestLimitsApplyToTheStateAndNotToTheHistory(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			o := memquorum.Options{Voters: 1}
			if seed%3 == 0 {
				o.Properties = compactSoon
			}
			withQuorum(t, o, func(t *testing.T, q *memquorum.Quorum) {
				m, writer := newLimitedModel(seed), openTable(t, q, q.Net.Dial, "")
				options := client.TableOptions{MaxBytes: m.limit}
				running, err := openLimited(t, q, options)
				if err != nil {
					t.Fatal(err)
				}
				for range 12 {
					for range 1 + m.random.IntN(4) {
						switch m.random.IntN(5) {
						case 0: // up to several times what one pass of a survey holds
							write(t, writer, m.put(1+m.random.IntN(m.limit/8), 3)...)
						case 1:
							write(t, writer, m.put(1+m.random.IntN(4), m.limit)...)
						default:
							write(t, writer, append(m.put(1, 100), m.shrink()...)...)
						}
					}
					fresh, err := openLimited(t, q, options)
					m.check(t, "fresh", fresh, err)
					if err == nil {
						fresh.Close()
					}
					time.Sleep(3 * time.Second) // a table with an error tries again
					m.check(t, "running", running, running.Sync(t.Context()))
				}
			})
		})
	}
}

// beforeFetch calls a function before each Fetch request.
type beforeFetch struct {
	net.Conn
	call func()
}

func (c beforeFetch) Write(p []byte) (int, error) {
	if isFetch := len(p) > 6 && p[4] == 0 && p[5] == 1; isFetch {
		c.call()
	}
	return c.Conn.Write(p)
}

func TestTableThatKeepsReloadingForItsLimitSaysSo(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1}, func(t *testing.T, q *memquorum.Quorum) {
		writer, value := openTable(t, q, q.Net.Dial, ""), strings.Repeat("x", 6000)
		var rotating atomic.Bool
		n := 0
		write(t, writer, "0="+value)
		rotate := func() {
			if rotating.Load() {
				n++
				write(t, writer, fmt.Sprint(n, "=", value))
				write(t, writer, fmt.Sprint(n-1))
			}
		}
		c := &client.Client{Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := q.Net.Dial(ctx, network, address)
			return beforeFetch{Conn: conn, call: rotate}, err
		}}
		table, err := c.OpenTable(t.Context(), q.Addresses(config.Client), client.TableOptions{MaxBytes: 10_000})
		if err != nil {
			t.Fatal(err)
		}
		defer table.Close()
		rotating.Store(true)
		time.Sleep(3 * time.Second)
		if err := table.Status().Err; !errors.Is(err, client.ErrReloading) || !strings.Contains(err.Error(), "raise the limit") {
			t.Errorf("got %v, want ErrReloading with advice", err)
		}
		rotating.Store(false)
		time.Sleep(3 * time.Second)
		mustSync(t, table)
		if all := slices.Collect(table.List("")); len(all) != 1 || string(all[0].Value) != value {
			t.Errorf("got %d entries, want one with its value", len(all))
		}
	})
}

func TestTombstonesThatExpireDuringEachLoadAreAnErrorUnlessOutagesSlowIt(t *testing.T) {
	for _, outages := range []bool{false, true} {
		withQuorum(t, memquorum.Options{Voters: 1, Properties: compactSoon}, func(t *testing.T, q *memquorum.Quorum) {
			writer, member := openTable(t, q, q.Net.Dial, ""), q.Members[0]
			for _, key := range []string{"a", "b", "c"} {
				write(t, writer, key+"="+strings.Repeat("x", 600<<10)) // two of them exceed one response
			}
			slowLoads := 0
			_, err := openLimited(t, q, client.TableOptions{Progress: func(int64, int64) {
				if slowLoads++; slowLoads > 8 {
					return
				}
				if outages {
					member.Kill()
					member.Start()
				}
				for _, change := range []string{"gone", "last=1", "last=2"} {
					write(t, writer, change)
					time.Sleep(2 * time.Second)
				}
			}})
			if (outages && err != nil) || (!outages && !errors.Is(err, client.ErrReloading)) {
				t.Errorf("with outages=%t, got %v after %d slow loads", outages, err, slowLoads)
			}
		})
	}
}

func TestWatchOmitsTheValuesThatTheTableOmits(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1}, func(t *testing.T, q *memquorum.Quorum) {
		table, err := openLimited(t, q, client.TableOptions{MaxBytes: 1000})
		if err != nil {
			t.Fatal(err)
		}
		events := watched(t, table)
		events()
		write(t, table, "a=1", "large="+strings.Repeat("x", 1000))
		if got, want := events(), "put a 1, put large"; got != want {
			t.Errorf("got the events %.40q, want %q", got, want)
		}
	})
}

// The quorum is replaced between the two loads that the limit causes. Both logs have the same epoch and the same end.
func TestSurvivorsOfAnotherQuorumHideNoKey(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1}, func(t *testing.T, q *memquorum.Quorum) {
		next := memquorum.Start(t, memquorum.Options{Voters: 1, Name: "next", ClusterID: "other", Net: q.Net})
		write(t, openTable(t, next, q.Net.Dial, ""), "a=1", "b=1", "c")
		writer, value := openTable(t, q, q.Net.Dial, ""), strings.Repeat("x", 600)
		write(t, writer, "gone="+value, "kept="+value)
		write(t, writer, "gone")
		replace := sync.OnceFunc(func() {
			q.Members[0].Kill()
			q.Net.SetName(q.Members[0].Host, next.Members[0].IP)
		})
		table, err := openLimited(t, q, client.TableOptions{MaxBytes: 1000, KeepValue: func(string) bool {
			replace()
			return true
		}})
		if err != nil {
			t.Fatal(err)
		}
		wantContent(t, table, "", "a=1 b=1")
	})
}
