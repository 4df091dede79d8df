// Package load appends to a quorum through an ordinary idempotent Kafka client, and checks that every acknowledged record
// can be read back once, in order, and at its offset. The demo, the end-to-end tests and the operator's suite use it.
package load

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Load runs serial writers on one client. Each appends its next record once the previous one is acknowledged. All keys are
// distinct, so compaction removes nothing. Set the exported fields before Start.
type Load struct {
	Writers int
	Pause   time.Duration // the mean time that a writer waits after an append
	Prefix  string        // of the keys; it keeps two loads on one quorum apart

	client *kgo.Client
	stop   func()
	group  sync.WaitGroup

	mu      sync.Mutex
	running bool
	acked   [][]int64       // the offset of each writer's n-th record
	ackedAt []time.Time     // of every acknowledgement, in order
	givenUp map[string]bool // keys that a recovery may lose
	failed  []error         // with unlimited retries there should be none
	lastAck time.Time       // or the time of Mark, if that is later
	longest time.Duration   // between two acknowledgements since Mark
}

// Start starts the writers on a client that has a default topic. ctx must outlive them, because Finish waits for the
// results of the records in flight.
func (l *Load) Start(ctx context.Context, client *kgo.Client) {
	stopped := make(chan struct{})
	l.client = client
	l.stop = sync.OnceFunc(func() { close(stopped) })
	l.acked = make([][]int64, l.Writers)
	l.setRunning(true)
	l.Mark()
	for writer := range l.Writers {
		l.group.Go(func() {
			for l.append(ctx, writer) == nil {
				select {
				case <-stopped:
					return
				case <-time.After(l.Pause/2 + rand.N(l.Pause+1)): // jitter, so that the writers do not run in lockstep
				}
			}
		})
	}
}

// Finish stops the writers and waits for the result of every record. It then appends a last one, so that Check also sees a
// duplicate of the others.
func (l *Load) Finish(ctx context.Context) error {
	defer context.AfterFunc(ctx, l.client.Close)()
	l.setRunning(false)
	l.stop()
	l.group.Wait()
	if ctx.Err() != nil {
		return errors.New("appends are still not acknowledged")
	}
	if err := l.Err(); err != nil {
		return err
	}
	return l.append(ctx, 0)
}

// Close stops the writers at once, and closes the client. Records in flight may or may not be stored.
func (l *Load) Close() {
	if l.client == nil {
		return
	}
	l.setRunning(false)
	l.stop()
	l.client.Close()
	l.group.Wait()
}

// Count returns the number of acknowledged appends.
func (l *Load) Count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.ackedAt)
}

// Offsets returns the offsets of each writer's acknowledged records.
func (l *Load) Offsets() [][]int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.acked)
}

// Err returns the errors of failed appends. A writer stops at its first one.
func (l *Load) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Join(l.failed...)
}

// Mark begins a new measurement of the longest gap.
func (l *Load) Mark() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.longest = 0
	l.lastAck = time.Now()
}

// LongestGap returns the longest time since Mark without an acknowledgement, including the current gap while the writers run.
func (l *Load) LongestGap() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.running {
		return l.longest
	}
	return max(l.longest, time.Since(l.lastAck))
}

// GapBetween returns the longest gap between two acknowledgements that ended within a period.
func (l *Load) GapBetween(from, to time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	var gap time.Duration
	for i, at := range l.ackedAt {
		if i > 0 && !at.Before(from) && !at.After(to) {
			gap = max(gap, at.Sub(l.ackedAt[i-1]))
		}
	}
	return gap
}

// Numbers returns the writer and the number of a record of a load without Prefix.
func Numbers(r *kgo.Record) (writer, n int, err error) {
	if _, err := fmt.Sscanf(string(r.Key), "%d/%d", &writer, &n); err != nil {
		return 0, 0, fmt.Errorf("no writer wrote the key %q at offset %d: %w", r.Key, r.Offset, err)
	}
	return writer, n, nil
}

func (l *Load) setRunning(running bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running = running
}

// append appends the next record of a writer. Only that writer changes its element of acked.
func (l *Load) append(ctx context.Context, writer int) error {
	key := l.key(writer, len(l.acked[writer]))
	r := &kgo.Record{Key: []byte(key), Value: []byte(valueOf(key))}
	err := l.client.ProduceSync(ctx, r).FirstErr()
	l.record(writer, r.Offset, err)
	return err
}

func (l *Load) record(writer int, offset int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		if !errors.Is(err, kgo.ErrClientClosed) {
			l.failed = append(l.failed, fmt.Errorf("writer %d: %w", writer, err))
		}
		return
	}
	now := time.Now()
	l.acked[writer] = append(l.acked[writer], offset)
	l.ackedAt = append(l.ackedAt, now)
	l.longest = max(l.longest, now.Sub(l.lastAck))
	l.lastAck = now
}

func (l *Load) key(writer, n int) string { return fmt.Sprintf("%s%d/%d", l.Prefix, writer, n) }

func valueOf(key string) string { return fmt.Sprintf("%-100s", "value of "+key) }
