package client_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

// TestClientsFollowASilentLeaderWithinASecond: the leader's packets are dropped, so no connection is closed. Each kind of call
// starts at some time after that, and must succeed within a second of the election, or of its start if that is later.
func TestClientsFollowASilentLeaderWithinASecond(t *testing.T) {
	for _, delay := range []time.Duration{0, 700 * time.Millisecond, 1900 * time.Millisecond, 2500 * time.Millisecond, 8 * time.Second} {
		t.Run(fmt.Sprint("after ", delay), func(t *testing.T) {
			withQuorum(t, memquorum.Options{Voters: 3}, func(t *testing.T, q *memquorum.Quorum) { followSilentLeader(t, q, delay) })
		})
	}
}

func followSilentLeader(t *testing.T, q *memquorum.Quorum, delay time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	old := q.Leader()
	c := &client.Client{Dial: q.Net.Dial, Bootstrap: append([]string{old.Address(config.Client)}, q.Addresses(config.Client)...)}
	newLog := func() *client.Log {
		log, err := c.OpenLog(nil, client.FromEarliest)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(log.Close)
		return log
	}
	appender, follower := newLog(), newLog()
	if _, err := appender.Append(ctx, []byte("before"), []byte("1")); err != nil {
		t.Fatal(err)
	}
	updater, syncer, watcher := openTable(t, q, q.Net.Dial, ""), openTable(t, q, q.Net.Dial, ""), openTable(t, q, q.Net.Dial, "")
	write(t, updater, "n=0")

	var mu sync.Mutex
	finished := map[string]time.Time{}
	var calls sync.WaitGroup
	run := func(name string, after time.Duration, call func() error) {
		calls.Go(func() {
			time.Sleep(after)
			if err := call(); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			mu.Lock()
			defer mu.Unlock()
			finished[name] = time.Now()
		})
	}
	run("Records", 0, func() error {
		for r, err := range follower.Records(ctx, client.ReadOptions{Follow: true}) {
			if err != nil || string(r.Key) == "after" {
				return err
			}
		}
		return nil
	})
	run("Watch", 0, func() error {
		for e, err := range watcher.Watch(ctx) {
			if err != nil || e.Key == "after" {
				return err
			}
		}
		return nil
	})
	time.Sleep(time.Second)
	isolate(q, old)
	started := time.Now().Add(delay)
	run("Append", delay, func() error { return second(appender.Append(ctx, []byte("after"), []byte("1"))) })
	run("Update", delay, func() error { return second(updater.Update(ctx, "n", increment)) })
	run("Sync", delay, func() error { return syncer.Sync(ctx) })
	run("a new table", delay, func() error {
		table, err := c.OpenTable(ctx, nil, client.TableOptions{})
		if err == nil {
			table.Close()
		}
		return err
	})
	run("a new log", delay, func() error { // as quorum append uses it
		log := newLog()
		if err := log.Ping(ctx); err != nil {
			return err
		}
		return second(log.Append(ctx, []byte("new"), []byte("1")))
	})
	run("DescribeQuorum", delay, func() error {
		return second(c.DescribeQuorum(ctx, append([]string{old.Address(config.Controller)}, q.Addresses(config.Controller)...)))
	})
	q.Await("a new leader", func() bool {
		for _, m := range q.Members {
			if m != old && m.Status().EpochCommitted {
				return true
			}
		}
		return false
	})
	if elected := time.Now(); elected.After(started) {
		started = elected
	}
	calls.Wait()
	for name, at := range finished {
		if late := at.Sub(started); late > time.Second {
			t.Errorf("%s succeeded %s after it could have", name, late)
		}
	}
}

func TestReadersLeaveASilentObserverWithinThreeSeconds(t *testing.T) {
	o := memquorum.Options{Voters: 1, Observers: 1, Properties: []string{"client.read.replicas=observers"}}
	withQuorum(t, o, func(t *testing.T, q *memquorum.Quorum) {
		writer := openTable(t, q, q.Net.Dial, "")
		time.Sleep(5 * time.Second) // until the leader redirects readers
		reader := openTable(t, q, q.Net.Dial, "")
		write(t, writer, "before=1")
		time.Sleep(10 * time.Millisecond) // the reader has just begun a long poll
		isolate(q, q.Members[1])
		silenced := time.Now()
		write(t, writer, "after=1")
		q.Await("the reader to get the record", func() bool {
			_, found := reader.Get("after")
			return found
		})
		if took := time.Since(silenced); took < time.Second || took > 3*time.Second {
			t.Errorf("the record took %s, want the reader to wait for the observer for 1 to 3 s", took)
		}
	})
}

func second[T any](_ T, err error) error { return err }
