//go:build e2e

package pods

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/kraft-operator/kraft-operator/hack/internal/scenario"
)

// uncachedDNS is the server of hack/localkube that never caches.
const uncachedDNS = "127.0.0.1"

// clients are the readers and writers whose pauses a test reports. They run until the test ends.
type clients struct {
	*suite
	fleet     *fleet
	uncached  *scenario.Run // has a second load, which meets the same disruptions without a DNS cache
	streams   []*stream     // of the libraries
	rows      []*pauseRow
	stepNames []string
	loads     []string // the machine's load average after each step
}

// pauseRow has the longest pause of some clients in each step.
type pauseRow struct {
	name   string
	meters []gapMeter
	pauses []string
}

type gapMeter interface {
	Mark()
	LongestGap() time.Duration
}

func newClients(s *suite) *clients {
	c := &clients{suite: s}
	c.addRow("franz-go with our timeouts: busy producer", s.Load)
	return c
}

func (c *clients) addRow(name string, meters ...gapMeter) {
	c.rows = append(c.rows, &pauseRow{name: name, meters: meters})
}

func (c *clients) startTables(count int) {
	c.t.Helper()
	c.step(fmt.Sprint(count, " Tables start"), func(ctx context.Context) (string, error) {
		f, stop, err := c.startFleet(ctx, count)
		if err != nil {
			return "", err
		}
		c.fleet = f
		c.t.Cleanup(stop)
		if err := c.awaitFleet(ctx, f, "before"); err != nil {
			return "", err
		}

		silence := new(gaps)
		c.addRow("Tables, without contact", silence)
		c.t.Cleanup(every(100*time.Millisecond, func() {
			for i := range f.tables {
				silence.note(time.Since(f.tables[i].Load().Status().LastContact))
			}
		}))
		return "all are current", nil
	})
}

// watchHandshakes follows the TCP handshakes of all clients until the test ends.
func (c *clients) watchHandshakes() *handshakes {
	h := new(handshakes)
	c.addRow("Any client, in a TCP handshake", h)
	c.t.Cleanup(every(500*time.Millisecond, func() {
		if err := h.poll(); err != nil {
			c.t.Error(err)
		}
	}))
	return h
}

func (c *clients) startUncachedLoad(ctx context.Context) (string, error) {
	c.uncached = c.InNamespace(c.Namespace)
	c.uncached.Name = c.Name
	c.uncached.DNS = uncachedDNS
	c.uncached.Load.Pause = c.Load.Pause
	c.uncached.Load.Prefix = "uncached/"
	c.t.Cleanup(c.uncached.Close)
	c.addRow("The same without a DNS cache", c.uncached.Load)

	login, err := c.uncached.Login(ctx)
	if err != nil {
		return "", err
	}
	return "it appends", c.uncached.StartLoad(ctx, login)
}

func (c *clients) checkUncachedLoad(ctx context.Context) (string, error) {
	result, err := c.uncached.ReadBack(ctx)
	if err == nil && !c.uncached.Verdict.Good() {
		err = errors.New(result)
	}
	return result, err
}

// measure runs a step, and records the clients' pauses until the DNS cache has forgotten the replaced Pods,
// and the consumers have returned to them.
func (c *clients) measure(name string, do func(context.Context) (string, error)) {
	c.t.Helper()
	c.step(name, func(ctx context.Context) (string, error) {
		// An earlier step's pause must not count.
		if err := errors.Join(c.awaitConsumersReturn(ctx), c.awaitLibraries(ctx, time.Time{})); err != nil {
			return "", err
		}
		for _, row := range c.rows {
			for _, meter := range row.meters {
				meter.Mark()
			}
		}

		result, err := do(ctx)
		if err != nil {
			return "", err
		}

		ended := time.Now()
		key := strings.ReplaceAll(name, " ", "-") // the libraries print a key as one word
		return result, errors.Join(c.awaitOpenPDBs(ctx), c.awaitConsumersReturn(ctx), c.awaitLibraries(ctx, ended),
			c.awaitFleet(ctx, c.fleet, key))
	})

	load, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		c.t.Fatal(err)
	}
	c.stepNames = append(c.stepNames, name)
	c.loads = append(c.loads, strings.Fields(string(load))[0])
	for _, row := range c.rows {
		var longest time.Duration
		for _, meter := range row.meters {
			longest = max(longest, meter.LongestGap())
		}
		pause := fmt.Sprintf("%.2f s", longest.Seconds())
		row.pauses = append(row.pauses, pause)
		c.Printf("     %s: %s", row.name, pause)
	}
}

func (c *clients) report() {
	w := tabwriter.NewWriter(c.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "\nLONGEST PAUSE\t%s\n", strings.ToUpper(strings.Join(c.stepNames, "\t")))
	for _, row := range c.rows {
		fmt.Fprintf(w, "%s\t%s\n", row.name, strings.Join(row.pauses, "\t"))
	}
	fmt.Fprintf(w, "Load average\t%s\n", strings.Join(c.loads, "\t"))
	if err := w.Flush(); err != nil {
		c.t.Error(err)
	}
}

// gaps keeps the longest of the durations since Mark.
type gaps struct {
	mu      sync.Mutex
	longest time.Duration
}

func (g *gaps) Mark() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.longest = 0
}

func (g *gaps) LongestGap() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.longest
}

func (g *gaps) note(d time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.longest = max(g.longest, d)
}
