package server_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

// lateObserver starts a quorum whose observer misses the last records, because it is cut off for a second.
func lateObserver(t *testing.T, voters int) (q *memquorum.Quorum, observer *memquorum.Member, last int64) {
	t.Helper()
	q = memquorum.Start(t, memquorum.Options{Voters: voters})
	observer = q.Add(1000)
	observer.Start()
	time.Sleep(5 * time.Second)
	for _, m := range q.Members[:voters] {
		q.Net.Cut(observer.IP, m.IP, true)
		time.AfterFunc(time.Second, func() { q.Net.Heal(observer.IP, m.IP) })
	}
	return q, observer, appendKeys(t, q, 20)
}

func TestAnObserverGetsTheLastCommitsWhenAllVotersStop(t *testing.T) {
	for _, voters := range []int{1, 3, 5} {
		for _, apart := range []time.Duration{0, 100 * time.Millisecond} {
			t.Run(fmt.Sprintf("%d voters, %v apart", voters, apart), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					q, observer, last := lateObserver(t, voters)
					leader := q.Leader()
					var stops sync.WaitGroup
					for i := range voters {
						m := q.Members[(int(leader.ID)+i)%voters]
						stops.Go(func() { m.Stop() })
						time.Sleep(apart)
					}
					stops.Wait()
					if s := observer.Status(); s.HighWatermark <= last {
						t.Errorf("the observer's high watermark is %d, want more than %d", s.HighWatermark, last)
					}
				})
			})
		}
	}
}

func TestALateObserverDoesNotDelayAHandoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, _, _ := lateObserver(t, 3)
		leader, began := q.Leader(), time.Now()
		leader.Stop()
		if took := time.Since(began); took > 200*time.Millisecond {
			t.Errorf("the leader stopped after %v", took)
		}
	})
}
