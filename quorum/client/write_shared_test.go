package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

// sharing is calls of Append that share one request, which leaves within 20 ms.
type sharing struct {
	calls   []*writeCall
	running sync.WaitGroup
}

// share starts the calls behind a write whose response does not arrive before the test heals the network.
func (a *writingApp) share(leader *memquorum.Member, calls ...*writeCall) *sharing {
	// The leader's responses will be held back, so open two connections and get two producer IDs first.
	var warming sync.WaitGroup
	for range 8 {
		warming.Go(func() { _, _ = a.log.AppendBatch(a.t.Context(), client.Record{Key: []byte(allowedPrefix)}) })
	}
	warming.Wait()
	time.Sleep(time.Second)
	a.q.Net.Stall(leader.IP, a.ip)

	s := &sharing{calls: calls}
	for _, c := range slices.Concat([]*writeCall{callOf("app/first", 0)}, calls) {
		s.running.Go(func() {
			ctx := a.t.Context()
			if c.timeout > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, c.timeout)
				defer cancel()
			}
			c.offset, c.err = a.log.Append(ctx, []byte(c.keys[0]), c.value)
		})
		synctest.Wait()
	}
	return s
}

func (s *sharing) check(a *writingApp) {
	s.running.Wait()
	log := a.readLog()
	for _, c := range s.calls {
		c.check(a.t, log)
	}
}

func callOf(key string, bytes int) *writeCall {
	return &writeCall{method: "Append", keys: []string{key}, value: make([]byte, bytes), forbidden: !strings.HasPrefix(key, allowedPrefix)}
}

func TestAForbiddenWriteFailsNoOtherAfterALostResponse(t *testing.T) {
	for _, keys := range []string{"other app/a app/b", "app/a other app/b", "app/a app/b other"} {
		t.Run(keys, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				app := startWritingApp(t, lowLimit)
				var calls []*writeCall
				for key := range strings.FieldsSeq(keys) {
					calls = append(calls, callOf(key, 0))
				}
				s := app.share(app.q.Leader(), calls...)
				app.loseResponses(app.q.Leader(), 20*time.Millisecond)

				s.check(app)
				for _, c := range calls {
					if c.forbidden != (c.err != nil) {
						t.Errorf("%v: want only the forbidden write to fail", c)
					}
				}
			})
		})
	}
}

func TestABatchThatOnlyTheNextLeaderRejectsIsNotAppendedTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := startWritingApp(t, 2*lowLimit)
		leader := app.q.Leader()
		s := app.share(leader, callOf("app/a", 600), callOf("app/b", 600))
		time.Sleep(20 * time.Millisecond)

		leader.Kill()
		app.loseResponses(leader, 0)
		leader.Properties[len(leader.Properties)-1] = fmt.Sprint("message.max.bytes=", lowLimit)
		leader.Start()

		s.check(app)
		for _, c := range s.calls {
			if !c.isUndecided() {
				t.Errorf("%v: want an unknown outcome", c)
			}
		}
	})
}

func TestAWriteWhoseContextEndsWhileItWaitsIsNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := startWritingApp(t, lowLimit)
		impatient := callOf("app/impatient", 0)
		impatient.timeout = time.Millisecond
		s := app.share(app.q.Leader(), callOf("app/a", 0), impatient, callOf("app/b", 0))
		app.loseResponses(app.q.Leader(), 20*time.Millisecond)

		s.check(app)
		if impatient.err == nil || errors.Is(impatient.err, client.ErrUnknownOutcome) {
			t.Errorf("%v: want a certain failure", impatient)
		}
	})
}

// putAtOnce sets that many keys concurrently, and returns how many batches the leader has appended and rejected for them.
func (a *writingApp) putAtOnce(keys, bytes int) (appended, rejected int) {
	count := func(metric string) (n int) {
		_, text := a.q.Leader().Get("/metrics")
		_, line, _ := strings.Cut(text, "\n"+metric+" ")
		if _, err := fmt.Sscan(line, &n); err != nil {
			a.t.Fatalf("%s: %v", metric, err)
		}
		return n
	}
	const appends, rejections = "quorum_append_seconds_count", "quorum_rejected_batches_total"
	appended, rejected = count(appends), count(rejections)

	var writers sync.WaitGroup
	for i := range keys {
		writers.Go(func() {
			if _, err := a.table.Put(a.t.Context(), fmt.Sprint(allowedPrefix, i), make([]byte, bytes)); err != nil {
				a.t.Error(err)
			}
		})
	}
	writers.Wait()
	return count(appends) - appended, count(rejections) - rejected
}

func TestConcurrentPutsShareRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if batches, _ := startWritingApp(t, 1<<20).putAtOnce(100, 100); batches != 2 {
			t.Errorf("got %d batches, want one for the first write and one for the others", batches)
		}
	})
}

func TestBatchesShrinkToALowLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := startWritingApp(t, 4*lowLimit)
		app.putAtOnce(100, 100)
		if batches, rejected := app.putAtOnce(100, 100); rejected > 0 || batches > 20 {
			t.Errorf("the second round took %d batches, and %d more were rejected", batches, rejected)
		}
	})
}

func TestAppendAsyncSendsNothingAfterDoneHasCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const records, bad = 1000, 700
		app := startWritingApp(t, 1<<20)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()

		ended := 0
		for i := range records {
			key := fmt.Sprint(allowedPrefix, i)
			if i == bad {
				key = "other"
			}
			app.log.AppendAsync(ctx, []byte(key), nil, func(_ int64, err error) {
				if ended != i || (err == nil) != (i < bad) || client.IsRefusal(err) != (i == bad) || errors.Is(err, client.ErrUnknownOutcome) {
					t.Errorf("result %d is that of record %d: %v", ended, i, err)
				}
				ended++
				if err != nil {
					stop()
				}
			})
		}
		if err := app.log.Flush(t.Context()); err != nil || ended != records {
			t.Errorf("Flush returned %v after %d results", err, ended)
		}
		if appended := len(app.readLog()); appended != bad {
			t.Errorf("the log has %d records, want %d", appended, bad)
		}
	})
}

func TestAppendAsyncEndsWithItsContextAlthoughItsBatchGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := startWritingApp(t, lowLimit)
		leader := app.q.Leader()
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		results := make(chan error, 2)
		app.log.AppendAsync(t.Context(), []byte("app/first"), nil, func(int64, error) { app.q.Net.Stall(leader.IP, app.ip) })
		for _, ctx := range []context.Context{short, t.Context()} {
			app.log.AppendAsync(ctx, []byte("app/k"), nil, func(_ int64, err error) { results <- err })
		}
		time.Sleep(2 * time.Second)
		if len(results) != 1 || !errors.Is(<-results, client.ErrUnknownOutcome) {
			t.Fatal("want an unknown outcome for the append whose context has ended, and no other result")
		}

		app.q.Net.Heal(leader.IP, app.ip)
		if err := <-results; err != nil {
			t.Error(err)
		}
	})
}
