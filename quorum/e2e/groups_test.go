//go:build e2e

package e2e

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var groupKills = flag.Int("group-kills", 50, "how often TestGroupOverKills kills the leader")

// readers is a consumer group whose members commit after each poll. It checks that the group reads
// every record in order, and none twice once its commit was acknowledged.
type readers struct {
	t     *testing.T
	stop  context.CancelFunc
	group sync.WaitGroup

	mu        sync.Mutex
	next      []int // by writer: the number that comes next
	committed int64 // the highest offset whose commit was acknowledged
	at        []time.Time
	again     int
	owners    map[int]int // records by member
}

func readAlong(t *testing.T, brokers []string, members, writers int) *readers {
	ctx, stop := context.WithCancel(context.Background())
	r := &readers{t: t, stop: stop, next: make([]int, writers), owners: map[int]int{}}
	for m := range members {
		client := dial(t, brokers, kgo.ConsumerGroup("readers"), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.BlockRebalanceOnPoll())
		r.group.Go(func() {
			for ctx.Err() == nil {
				records := client.PollFetches(ctx).Records()
				for _, record := range records {
					r.heard(m, record)
				}
				if len(records) > 0 && client.CommitRecords(ctx, records...) == nil {
					r.mu.Lock()
					r.committed = max(r.committed, records[len(records)-1].Offset+1)
					r.mu.Unlock()
				}
				client.AllowRebalance()
			}
			client.CloseAllowingRebalance()
		})
	}
	t.Cleanup(r.end)
	return r
}

func (r *readers) heard(member int, record *kgo.Record) {
	w, n := numbers(r.t, record)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.at = append(r.at, time.Now())
	r.owners[member]++
	switch {
	case record.Offset < r.committed:
		r.t.Errorf("member %d has the record at offset %d again, and offset %d was committed", member, record.Offset, r.committed)
	case n > r.next[w]:
		r.t.Errorf("member %d has number %d of writer %d at offset %d: number %d was skipped", member, n, w, record.Offset, r.next[w])
	case n < r.next[w]:
		r.again++
		return
	}
	r.next[w] = n + 1
}

// silence returns the longest time without a record since from.
func (r *readers) silence(from time.Time) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	last, longest := from, time.Duration(0)
	for _, at := range r.at {
		if at.After(from) {
			longest, last = max(longest, at.Sub(last)), at
		}
	}
	return longest
}

func (r *readers) end() {
	r.stop()
	r.group.Wait()
}

// The leader is repeatedly killed or stopped while a group consumes. No record is skipped, and a
// record is delivered twice only if its commit was not acknowledged.
func TestGroupOverKills(t *testing.T) {
	q := start(t, 3)
	q.settled()
	l := begin(t, q.bootstrap(), 2)
	r := readAlong(t, q.bootstrap(), 3, 2)
	commits := func(beyond int64) (committed int64) {
		q.await("the group to commit", func() bool {
			r.mu.Lock()
			defer r.mu.Unlock()
			committed = r.committed
			return committed > beyond
		})
		return committed
	}
	commits(0) // the group is running before the first kill
	silences := map[string][]time.Duration{}
	for i := range *groupKills {
		leader, _ := q.settled()
		l.run(*steady)
		from, how := time.Now(), "killed"
		if i%10 == 9 {
			how = "stopped"
			leader.terminate()
		} else {
			leader.kill()
		}
		l.run(*steady)
		commits(commits(0)) // wait for a new commit, so that the silence has ended
		silences[how] = append(silences[how], r.silence(from))
		leader.start()
	}
	q.settled()
	l.run(*steady)
	l.finish()
	q.await("the group to have everything", func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return slices.EqualFunc(r.next, l.Offsets(), func(n int, acked []int64) bool { return n == len(acked) }) || t.Failed()
	})
	r.end()
	if len(r.owners) != 1 {
		t.Errorf("records by member %v: want one to have them all, since none has left", r.owners)
	}
	for how, all := range silences {
		slices.Sort(all)
		t.Logf("e2e: leader %s %d times: longest time without a record for the group: median %v, most %v", how, len(all), all[len(all)/2], all[len(all)-1])
	}
	t.Logf("e2e: %s, committed up to %d; %d came twice before their commit was acknowledged, none was skipped", fmt.Sprint(l.Count(), " records"), r.committed, r.again)
}
