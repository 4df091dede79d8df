package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The client has several writers. Each waits for its acknowledgement, and then pauses briefly to leave
// CPU for the cluster. Together they detect a gap of a few milliseconds.
const (
	writers     = 8
	topic       = "__cluster_metadata"
	endOfStream = "end"
)

// load appends through an ordinary idempotent Kafka client until it is stopped,
// and keeps the offset of everything that was acknowledged.
type load struct {
	pause  time.Duration
	eager  bool // retry sooner than the manual recommends, because a handoff is shorter than its delay
	client *kgo.Client
	stop   chan struct{}
	group  sync.WaitGroup

	mu       sync.Mutex
	acked    [writers][]int64 // offset of each writer's n-th record
	givenUp  map[string]bool  // keys that a recovery may lose
	appended int
	lastAck  time.Time
	longest  time.Duration // between two acknowledged appends since mark
	finished bool
	failed   []error // appends that failed; with unlimited retries there should be none
}

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// kafkaClient is an idempotent franz-go client with the settings that docs/clients.md recommends. The dialer has its own timeout.
func kafkaClient(way []kgo.Opt, more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(slices.Concat(way, []kgo.Opt{
		kgo.RequestTimeoutOverhead(time.Second),
		kgo.ProduceRequestTimeout(time.Second),
		kgo.FetchMaxWait(time.Second),
		kgo.AlwaysRetryEOF(),
	}, retryAfter(100*time.Millisecond), more)...)
}

func retryAfter(delay time.Duration) []kgo.Opt {
	return []kgo.Opt{kgo.MetadataMinAge(delay), kgo.RetryBackoffFn(func(int) time.Duration { return delay })}
}

// start starts the writers. ctx must outlive them, because finish waits for the results of the records
// in flight.
func (l *load) start(ctx context.Context, way []kgo.Opt) error {
	options := []kgo.Opt{kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0)}
	if l.eager {
		options = append(options, retryAfter(10*time.Millisecond)...)
	}
	var err error
	if l.client, err = kafkaClient(way, options...); err != nil {
		return err
	}
	l.stop = make(chan struct{})
	l.mark()
	for w := range writers {
		l.group.Go(func() { l.write(ctx, w) })
	}
	l.group.Go(func() { l.standBy(ctx) })
	return nil
}

// standBy keeps a connection open to every member. Otherwise the client would begin with DNS, TLS and its login when it hears
// of a new leader, and these take longer than the handoff.
func (l *load) standBy(ctx context.Context) {
	for {
		_ = l.client.EnsureProduceConnectionIsOpen(ctx) // a member that is away is tried again
		select {
		case <-l.stop:
			return
		case <-time.After(250 * time.Millisecond):
		}
	}
}

// write is one writer. A record's key is new each time, so that none hides another.
func (l *load) write(ctx context.Context, writer int) {
	for n := 0; ; n++ {
		select {
		case <-l.stop:
			return
		case <-time.After(l.pause/2 + rand.N(l.pause+1)): // jitter, so that the writers do not run in lockstep
		}
		r := &kgo.Record{Key: key(writer, n), Value: fmt.Appendf(nil, "value %d of writer %d", n, writer)}
		err := l.client.ProduceSync(ctx, r).FirstErr()
		l.record(writer, r.Offset, err)
		if err != nil {
			return
		}
	}
}

func (l *load) record(writer int, offset int64, err error) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		if !errors.Is(err, kgo.ErrClientClosed) {
			l.failed = append(l.failed, fmt.Errorf("writer %d: %w", writer, err))
		}
		return
	}
	l.acked[writer] = append(l.acked[writer], offset)
	l.appended++
	l.longest = max(l.longest, now.Sub(l.lastAck))
	l.lastAck = now
}

func key(writer, n int) []byte { return fmt.Appendf(nil, "w%d-%07d", writer, n) }

// mark begins a new measurement of the longest gap.
func (l *load) mark() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.longest, l.lastAck = 0, time.Now()
}

// noteGap includes a gap from before the mark in the measurement.
func (l *load) noteGap(gap time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.longest = max(l.longest, gap)
}

// giveUp accepts the verdict of a recovery: records acknowledged so far may be lost from this offset
// on.
func (l *load) giveUp(from int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.givenUp = map[string]bool{}
	for w, offsets := range l.acked {
		for n, offset := range offsets {
			if offset >= from {
				l.givenUp[string(key(w, n))] = true
			}
		}
	}
}

// longestGap is the longest time since mark without an acknowledgement, including the current gap. It
// is 0 before the client has started and after it has finished.
func (l *load) longestGap() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.client == nil || l.finished {
		return 0
	}
	return max(l.longest, time.Since(l.lastAck))
}

// count is how many appends were acknowledged so far, and the first error, if any.
func (l *load) count() (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.appended, errors.Join(l.failed...)
}

func (l *load) close() {
	if l.client != nil {
		l.client.Close()
	}
}

// finish stops the writers, waits for the result of every record, and appends a last record that marks
// the end of this run.
func (l *load) finish(ctx context.Context) error {
	close(l.stop)
	l.mu.Lock()
	l.finished = true
	l.mu.Unlock()
	ended := make(chan struct{})
	go func() {
		l.group.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-ctx.Done():
		return errors.New("appends are still not acknowledged")
	}
	return l.client.ProduceSync(ctx, &kgo.Record{Key: []byte(endOfStream), Value: []byte(endOfStream)}).FirstErr()
}

// verdict is the result of reading all records back.
type verdict struct {
	appended   int // acknowledged
	lost       int // acknowledged, and not at its offset, or not with its value
	givenUp    int // acknowledged, and beyond the log that a recovery kept
	duplicated int // stored more than once
	disordered int // a writer's record stored before the one that it followed
	failed     []error
	examples   []string // descriptions of a few of these
}

func (v verdict) good() bool {
	return v.appended > 0 && v.lost == 0 && v.duplicated == 0 && v.disordered == 0 && len(v.failed) == 0
}

func (v verdict) String() string {
	s := fmt.Sprintf("%d appended, %d lost, %d duplicated, %d out of order, %d answered with an error", v.appended, v.lost, v.duplicated, v.disordered, len(v.failed))
	if v.givenUp > 0 {
		s = fmt.Sprintf("%d given up by the recovery's verdict; %s", v.givenUp, s)
	}
	if len(v.failed) > 0 {
		s += ": " + v.failed[0].Error()
	}
	if len(v.examples) > 0 {
		s += "; " + strings.Join(v.examples, "; ")
	}
	return s
}

func (v *verdict) example(format string, args ...any) {
	if len(v.examples) < 5 {
		v.examples = append(v.examples, fmt.Sprintf(format, args...))
	}
}

// check reads the log from its beginning to the last record of this run, and compares.
func (l *load) check(ctx context.Context, way []kgo.Opt) (verdict, error) {
	reader, err := kafkaClient(way, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	if err != nil {
		return verdict{}, err
	}
	defer reader.Close()

	stored := make(map[string][]int64)
	values := make(map[string]string)
	for end := false; !end; {
		fetches := reader.PollFetches(ctx)
		if err := ctx.Err(); err != nil {
			return verdict{}, fmt.Errorf("read back: %w after %d keys", err, len(stored))
		}
		if errs := fetches.Errors(); len(errs) > 0 {
			return verdict{}, fmt.Errorf("read back: %w", errs[0].Err)
		}
		for r := range fetches.RecordsAll() {
			k := string(r.Key)
			stored[k] = append(stored[k], r.Offset)
			values[k] = string(r.Value)
			end = end || k == endOfStream
		}
	}
	return l.compare(stored, values), nil
}

// compare checks the stored offsets and last value of each key against what was acknowledged.
func (l *load) compare(stored map[string][]int64, values map[string]string) verdict {
	l.mu.Lock()
	defer l.mu.Unlock()
	v := verdict{appended: l.appended, failed: l.failed}
	for k, offsets := range stored {
		if len(offsets) > 1 {
			v.duplicated++
			v.example("%s is stored at offsets %v", k, offsets)
		}
	}
	for w, offsets := range l.acked {
		last := int64(-1)
		for n, offset := range offsets {
			k := string(key(w, n))
			if l.givenUp[k] {
				v.givenUp++
				continue
			}
			if !slices.Contains(stored[k], offset) || values[k] != fmt.Sprintf("value %d of writer %d", n, w) {
				v.lost++
				v.example("%s was acknowledged at offset %d and is stored at %v with value %q", k, offset, stored[k], values[k])
			}
			if offset <= last {
				v.disordered++
				v.example("%s is at offset %d, and the record before it at %d", k, offset, last)
			}
			last = offset
		}
	}
	return v
}
