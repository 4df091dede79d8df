package server

import (
	"context"
	"fmt"
	"testing"
	"time"
)

// BenchmarkAppendBesideGroups measures one writer's append latency on three voters, with and without a
// hundred groups that each commit every five seconds. The phases alternate every two seconds to cancel
// out changes in the machine's load.
func BenchmarkAppendBesideGroups(b *testing.B) {
	const groups, turn = 100, 2 * time.Second
	c := newSocketCluster(b, 3, 0)
	c.leader()
	producer, committer := c.client(), c.client()
	c.append(producer, keyed("warm", "up"))
	ctx, cancel := context.WithCancel(context.Background())
	began := time.Now()
	beside := func() bool { return time.Since(began)/turn%2 == 1 }
	done := make(chan int)
	go func() {
		commits := 0
		for i := 0; ctx.Err() == nil; i++ {
			if beside() {
				if err := commit(ctx, committer, fmt.Sprint("group-", i%groups), int64(i)); err == nil {
					commits++
				} else if ctx.Err() == nil {
					b.Error(err)
				}
			}
			select {
			case <-time.After(5 * time.Second / groups):
			case <-ctx.Done():
			}
		}
		done <- commits
	}()
	took := latencies{}
	for b.Loop() {
		took.time(map[bool]string{false: "alone", true: "beside"}[beside()], func() { c.append(producer, keyed("k", "v")) })
	}
	cancel()
	commits := <-done
	b.ReportMetric(2*float64(commits)/b.Elapsed().Seconds(), "commits/s")
	took.report(b)
}
