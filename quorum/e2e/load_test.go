//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/internal/testing/load"
)

// writing is a load within a test.
type writing struct {
	*load.Load
	t       *testing.T
	brokers []string
}

func begin(t *testing.T, brokers []string, writers int) *writing {
	t.Helper()
	l := &writing{Load: &load.Load{Writers: writers}, t: t, brokers: brokers}
	l.Start(t.Context(), dial(t, brokers))
	return l
}

// dial returns a client with default settings, except for back-offs of 10 ms. So the measured gap is
// the quorum's, not the client's.
func dial(t *testing.T, brokers []string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(brokers...),
		kgo.SoftwareNameAndVersion("kgo", "v1.22.4"), // unknown in a test binary, which would keep readers at the leader
		kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }),
		kgo.MetadataMinAge(10 * time.Millisecond),
	}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// run lets the writers work for a while, and in any case until an append is acknowledged.
func (l *writing) run(d time.Duration) {
	l.t.Helper()
	before := l.Count()
	time.Sleep(d) // let the load run
	for deadline := time.Now().Add(time.Minute); l.Count() == before; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			l.t.Fatal("no append was acknowledged for a minute", l.Err())
		}
	}
}

// finish stops the writers, and waits for the results of their records.
func (l *writing) finish() {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), 5*time.Minute)
	defer cancel()
	if err := l.Finish(ctx); err != nil {
		l.t.Fatal(err)
	}
	l.Close()
}

// end stops the writers and reads everything back: every record once and in order.
func (l *writing) end() {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), 10*time.Minute)
	defer cancel()
	if err := l.Verify(ctx, dial(l.t, l.brokers, load.FromStart(topic))); err != nil {
		l.t.Fatal(err)
	}
	l.t.Logf("read back %d appends", l.Count())
}

// numbers are a record's writer and its number.
func numbers(t *testing.T, r *kgo.Record) (writer, n int) {
	t.Helper()
	writer, n, err := load.Numbers(r)
	if err != nil {
		t.Fatal(err)
	}
	return writer, n
}

// distribution prints sorted durations as minimum, median, 90th percentile and maximum, and returns the median.
func distribution(t *testing.T, what string, gaps []time.Duration) time.Duration {
	slices.Sort(gaps)
	at := func(share float64) time.Duration { return gaps[min(int(share*float64(len(gaps))), len(gaps)-1)] }
	ms := func(d time.Duration) string { return fmt.Sprintf("%.1f", float64(d.Microseconds())/1000) }
	t.Logf("%s: longest gap between two acknowledged appends, ms: min %s  median %s  p90 %s  max %s  (n=%d)",
		what, ms(gaps[0]), ms(at(0.5)), ms(at(0.9)), ms(gaps[len(gaps)-1]), len(gaps))
	return at(0.5)
}
