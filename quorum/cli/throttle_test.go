package cli

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/internal/testing/need"
	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

var readersOfEachKind = flag.Int("readers", 60, "how many consumers, Tables with a prefix and Tables without one read beside a caller")

// A voter delays its responses to many readers. No write, Sync or command may wait for that. The time is
// virtual, so the readers cost no CPU time.
func TestCallersDoNotWaitForTheThrottle(t *testing.T) {
	need.Long(t)
	for name, o := range map[string]memquorum.Options{
		"at the leader":  {Voters: 3, Properties: []string{"client.read.replicas=leader"}},
		"at all voters":  {Voters: 3},
		"at an observer": {Voters: 3, Observers: 1},
	} {
		t.Run(name, func(t *testing.T) {
			withShell(t, o, func(s shell) {
				callers := newCallers(s)
				alone := callers.measure()

				for range *readersOfEachKind {
					s.consume()
					s.openTable("")
					s.openTable("app/")
				}
				beside := callers.measure()

				for _, what := range slices.Sorted(maps.Keys(alone)) {
					if beside[what] > 2*alone[what] {
						s.t.Errorf("%s takes %v beside the readers, and %v alone", what, beside[what], alone[what])
					}
				}
			})
		})
	}
}

// Only the reads that a caller waits for are exempt, and not all reads of a Table that has written.
func TestTheThrottleHoldsAFleetOfOccasionalWriters(t *testing.T) {
	const tables, writes = 100, 100
	withShell(t, memquorum.Options{Voters: 3}, func(s shell) {
		var ofFleet, ofWriter atomic.Int64
		write := func(table *client.Table) {
			if _, err := table.Put(s.t.Context(), "key", nil); err != nil {
				s.t.Fatal(err)
			}
		}
		for range tables {
			write(s.openTableWith(s.countingClient(&ofFleet), ""))
		}
		writer := s.openTableWith(s.countingClient(&ofWriter), "")
		write(writer)

		ofFleet.Store(0)
		ofWriter.Store(0)
		for range writes {
			write(writer)
		}

		if got := ofFleet.Load() / tables; got > writes/4 {
			s.t.Errorf("each Table of the fleet sent %d requests during %d writes, want at most %d", got, writes, writes/4)
		}
		// A write needs a Produce and a Fetch. A third request, to end the Fetch's delay, must be the exception.
		if got := ofWriter.Load(); got > writes*5/2 {
			s.t.Errorf("the writer sent %d requests for %d writes, want at most %d", got, writes, writes*5/2)
		}
	})
}

// countingClient returns a client that counts its requests.
func (s shell) countingClient(requests *atomic.Int64) *client.Client {
	c := s.newClient()
	c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := s.q.Net.Dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return writeCounter{Conn: conn, writes: requests}, nil
	}
	return c
}

type writeCounter struct {
	net.Conn
	writes *atomic.Int64
}

func (c writeCounter) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

func (s shell) newClient() *client.Client {
	return &client.Client{Dial: s.q.Net.Dial, Bootstrap: s.q.Addresses(config.Client)}
}

func (s shell) openTable(prefix string) *client.Table { return s.openTableWith(s.newClient(), prefix) }

func (s shell) openTableWith(c *client.Client, prefix string) *client.Table {
	table, err := c.OpenTable(s.t.Context(), nil, client.TableOptions{Prefix: prefix})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(table.Close)
	return table
}

func (s shell) openLog() *client.Log {
	log, err := s.newClient().OpenLog(nil, 0)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(log.Close)
	return log
}

// consume follows the log with the plain Fetch of a Kafka consumer, until the test ends.
func (s shell) consume() {
	log := s.openLog()
	var running sync.WaitGroup
	running.Go(func() {
		for _, err := range log.Records(s.t.Context(), client.ReadOptions{Follow: true}) {
			if err != nil && s.t.Context().Err() == nil {
				s.t.Errorf("a consumer has failed: %v", err)
			}
		}
	})
	s.t.Cleanup(running.Wait)
}

// callers are the operations that wait for a Table's reader.
type callers struct {
	shell
	other      *client.Log // its appends wait for no reader
	operations map[string]func(ctx context.Context) error
}

func newCallers(s shell) callers {
	source, version := s.t.TempDir(), 0
	c := callers{shell: s, other: s.openLog(), operations: map[string]func(context.Context) error{
		"quorum get": func(context.Context) error {
			s.want("", "get app/other", 0, "")
			return nil
		},
		"quorum apply": func(context.Context) error {
			version++
			err := os.WriteFile(filepath.Join(source, "file"), fmt.Append(nil, version), 0o600)
			s.want("", "apply --prefix app/applied/ "+source, 0, "")
			return err
		},
	}}

	for _, prefix := range []string{"", "app/"} {
		writer, reader := s.openTable(prefix), s.openTable(prefix)
		c.operations[fmt.Sprintf("Sync with the prefix %q", prefix)] = reader.Sync
		c.operations[fmt.Sprintf("Update with the prefix %q", prefix)] = func(ctx context.Context) error {
			_, err := writer.Update(ctx, "app/counter", func([]byte, bool) ([]byte, error) { return nil, nil })
			return err
		}
	}
	return c
}

// measure returns the median time of each operation. The writes of another client precede each call, so
// that the throttle holds the readers, and the caller lacks a record.
func (c callers) measure() map[string]time.Duration {
	const calls = 5              // the first two may open connections, as a writer moves to the leader
	time.Sleep(10 * time.Second) // the members place the readers

	medians := map[string]time.Duration{}
	for _, what := range slices.Sorted(maps.Keys(c.operations)) {
		var times []time.Duration
		for range calls {
			for range 2 {
				if _, err := c.other.Append(c.t.Context(), []byte("app/other"), []byte("value")); err != nil {
					c.t.Fatal(err)
				}
			}

			began := time.Now()
			if err := c.operations[what](c.t.Context()); err != nil {
				c.t.Fatalf("%s: %v", what, err)
			}
			times = append(times, time.Since(began))
		}
		slices.Sort(times)
		medians[what] = times[calls/2]
	}
	return medians
}
