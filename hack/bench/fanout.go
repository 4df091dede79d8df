package main

import (
	"context"
	"fmt"
	"math"
	"time"
)

// watchable is a system with readers that follow all writes.
type watchable interface {
	// watch returns such a reader. It is called once the cluster runs.
	watch(ctx context.Context, c *cluster, leader *member) (reading, error)
}

func (q quorum) watch(ctx context.Context, c *cluster, leader *member) (reading, error) {
	s, err := q.state(ctx, leader)
	return fetching(c, leader, s.Committed, math.MaxInt64), err
}

// fanoutScenarios measure many readers and one slow writer, on default limits.
func fanoutScenarios() []scenario {
	point := func(readers, perSecond, observers int, delivery, leader, perReader []goal) scenario {
		return scenario{
			fmt.Sprintf("fanout=%d", readers), fmt.Sprintf("%d readers, %d writes/s", readers, perSecond),
			[]kind{etcdKind, oursKind},
			fanout(readers, perSecond, observers),
			[]row{
				show(staleP50), show(staleP99, delivery...), show(p99), show(leaderCPU, leader...), show(observerCPU), show(cpu),
				show(memory), show(observerMemory), show(readerMemory, perReader...),
			},
		}
	}
	quick, small := []goal{atMost(50, cell{})}, []goal{atMost(64, cell{})}
	return []scenario{
		point(10, 10, 2, quick, nil, nil),
		point(100, 10, 2, quick, nil, nil),
		point(1000, 10, 2, quick, []goal{atMost(1.2, cell{scenario: "fanout=10"})}, small),
		point(5000, 1, 1, nil, nil, small),
	}
}

// fanout uses observers only for ours. etcd's watchers are spread over its three members.
func fanout(readers, perSecond, observers int) measurement {
	return func(ctx context.Context, c *cluster) (figures, error) {
		s := stage{workload: usual(1, 1)}
		s.workload.interval = time.Second / time.Duration(perSecond)
		if _, ours := c.system.(quorum); ours {
			s.observers = observers
		}
		return s.then(func(ctx context.Context, l *load) (figures, error) {
			serving := c.members
			if s.observers > 0 {
				serving = c.members[voters:]
				pause(ctx, 4*time.Second) // until the leader has put them into the pool
			}
			read, err := c.system.(watchable).watch(ctx, c, l.leader)
			if err != nil {
				return nil, err
			}
			before := residentKiB(serving)
			var after int64
			f, err := besideFollowers(ctx, l, readers, read, max(c.options.duration, 5*s.workload.interval), func() { after = residentKiB(serving) })
			if err == nil {
				f[readerMemory] = float64(after-before) / float64(readers)
			}
			return f, err
		})(ctx, c)
	}
}

func residentKiB(members []*member) (sum int64) {
	for _, m := range members {
		sum += usageOf(m.process.Pid).residentKiB
	}
	return sum
}
