package main

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"
)

const watchedKey = "watched"

// httpWatchers follow one key with waiting reads, each on its own connection.
type httpWatchers struct {
	agent    agentClient
	count    int
	arrivals chan httpArrival // has room for one arrival of each watcher, so that none waits for the others
	cancel   context.CancelFunc
	running  sync.WaitGroup
}

type httpArrival struct {
	value string
	at    time.Duration
	err   error
}

// startWatchers returns once each watcher has read the key.
func startWatchers(ctx context.Context, a agentClient, count int) (*httpWatchers, error) {
	const first = "first"
	if err := a.write(ctx, watchedKey, first); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(ctx)
	w := &httpWatchers{agent: a, count: count, arrivals: make(chan httpArrival, count), cancel: cancel}
	for range count {
		w.running.Go(func() { w.follow(ctx) })
	}
	if _, err := w.awaitAll(ctx, first); err != nil {
		w.stop()
		return nil, err
	}
	return w, nil
}

func (w *httpWatchers) stop() {
	w.cancel()
	w.running.Wait()
}

// timeWrites returns the median milliseconds from the start of a write until the last watcher has it.
func (w *httpWatchers) timeWrites(ctx context.Context, writes int) (float64, error) {
	var times []float64
	for i := range writes {
		if err := w.settle(ctx); err != nil {
			return 0, err
		}

		value, began := strconv.Itoa(i), now()
		if err := w.agent.write(ctx, watchedKey, value); err != nil {
			return 0, err
		}
		last, err := w.awaitAll(ctx, value)
		if err != nil {
			return 0, err
		}
		times = append(times, milliseconds(last-began))
	}
	return quantile(times, 0.5), nil
}

// settle gives the watchers' next requests the time to arrive where they wait, which no response tells.
func (w *httpWatchers) settle(ctx context.Context) error {
	pause(ctx, 30*time.Millisecond+time.Duration(w.count)*300*time.Microsecond)
	return context.Cause(ctx)
}

func (w *httpWatchers) follow(ctx context.Context) {
	last := agentResponse{index: "0"}
	for {
		got, err := w.agent.read(ctx, watchedKey+"?raw&index="+last.index)
		if err != nil || got.body != last.body {
			select {
			case w.arrivals <- httpArrival{value: got.body, at: now(), err: err}:
			case <-ctx.Done():
			}
		}
		if err != nil {
			return
		}
		last = got
	}
}

// awaitAll returns when the last watcher has got the value.
func (w *httpWatchers) awaitAll(ctx context.Context, value string) (last time.Duration, err error) {
	for range w.count {
		select {
		case got := <-w.arrivals:
			if got.err != nil {
				return 0, got.err
			}
			if got.value != value {
				return 0, fmt.Errorf("a watcher has got %q instead of %q", got.value, value)
			}
			last = max(last, got.at)
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
	return last, nil
}
