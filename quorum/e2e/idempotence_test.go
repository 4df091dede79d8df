//go:build e2e

package e2e

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kraft-operator/kraft-operator/internal/testing/load"
)

var idempotence = flag.Duration("idempotence", 20*time.Second, "how long TestIdempotentProducersWhileLeadersAreKilled goes on")

// Leaders are repeatedly killed under load, while all members take snapshots and trim their logs. Each
// batch that franz-go's idempotent producer retries is stored once and in order, both for a tailing
// reader and in the compacted topic.
func TestIdempotentProducersWhileLeadersAreKilled(t *testing.T) {
	// All keys are distinct, so a snapshot is as large as everything written. A longer run therefore takes
	// them less often.
	between := 128 << 10 * max(1, int64(*idempotence/(20*time.Second)))
	// Only closed segments are trimmed. Rolling by age closes them even on a slow machine.
	q := start(t, 3, "metadata.log.segment.bytes=1048576", "metadata.log.segment.ms=2000", "metadata.max.retention.bytes=1",
		fmt.Sprintf("metadata.log.max.record.bytes.between.snapshots=%d", between))
	q.settled()
	l := begin(t, q.bootstrap(), *writers)
	a := l.audit()
	snapshots := make([]map[int64]bool, len(q.members)) // offsets of those seen, by member
	least := func() int {
		return len(slices.MinFunc(snapshots, func(a, b map[int64]bool) int { return len(a) - len(b) }))
	}
	kills, logStart := 0, int64(0)
	// A busy machine takes longer to write enough for snapshots.
	until := time.Now().Add(*idempotence)
	latest := until.Add(3 * time.Minute)
	for now := time.Now(); now.Before(until) || (least() == 0 || logStart == 0) && now.Before(latest); now = time.Now() {
		kills++
		leader, _ := q.settled()
		l.run(time.Duration(rand.IntN(800)) * time.Millisecond)
		leader.kill()
		l.run(time.Duration(rand.IntN(200)) * time.Millisecond)
		leader.start()
		for i, p := range q.members {
			if s := p.status(); s != nil && s.Snapshot != nil {
				if snapshots[i] == nil {
					snapshots[i] = map[int64]bool{}
				}
				snapshots[i][s.Snapshot.Offset] = true
				logStart = max(logStart, s.LogStartOffset)
			}
		}
	}
	q.settled()
	l.run(*steady)
	l.end()
	leader, view := q.settled()
	a.end(q, int64(leader.metric("quorum_client_high_watermark")))
	if least() == 0 || logStart == 0 {
		t.Errorf("a member made %d snapshots, and all logs begin at %d: want snapshots and cleaning all the time", least(), logStart)
	}
	t.Logf("e2e: idempotence for %v: kills=%d epochs=%d records=%d lost=0 doubled=0 out-of-order=0; snapshots seen at least=%d, of %d bytes in the end, one log starts at %d of %d; read along %d records, and passed %d offsets of elections and compacted records",
		*idempotence, kills, view.Epoch, l.Count(), least(), view.Snapshot.Bytes, logStart, view.LogEndOffset, a.next-a.missed, a.missed)
}

// audit tails the log during the writes, so it sees duplicates that compaction would remove later.
type audit struct {
	l      *writing
	client *kgo.Client
	cancel context.CancelFunc
	done   sync.WaitGroup

	mu     sync.Mutex
	next   int64 // offset
	missed int64 // offsets of elections, and those that were compacted before they were read
	seen   []int // by writer: its next number
}

func (l *writing) audit() *audit {
	l.t.Helper()
	a := &audit{l: l, seen: make([]int, l.Writers)}
	a.client = dial(l.t, l.brokers, load.FromStart(topic))
	ctx, cancel := context.WithCancel(context.Background())
	a.cancel = cancel
	a.done.Go(func() {
		for ctx.Err() == nil {
			for _, r := range a.client.PollFetches(ctx).Records() { // errors are retried
				a.take(r)
			}
		}
	})
	l.t.Cleanup(a.stop)
	return a
}

func (a *audit) stop() {
	a.cancel()
	a.done.Wait()
	a.client.Close()
}

func (a *audit) take(r *kgo.Record) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.Offset < a.next {
		a.l.t.Errorf("offset %d was read after %d", r.Offset, a.next-1)
	}
	a.missed += r.Offset - a.next
	a.next = r.Offset + 1
	switch w, n := numbers(a.l.t, r); {
	case n < a.seen[w]:
		a.l.t.Errorf("writer %d: number %d at offset %d again, or after number %d", w, n, r.Offset, a.seen[w]-1)
	default: // a skipped number was compacted, or the final check finds it missing
		a.seen[w] = n + 1
	}
}

// end waits until all is read.
func (a *audit) end(q *quorum, topicEnd int64) {
	q.t.Helper()
	q.awaitFor(30*time.Second, fmt.Sprint("the audit to read up to offset ", topicEnd), func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.next >= topicEnd
	})
	a.stop()
}
