package main

import (
	"context"
	"fmt"
	"maps"
	"math"
	"os"
	"time"
)

var (
	idleMembers = unit{"idle-members-millicores", "all members without writes, millicores"}
	idleClients = unit{"idle-clients-millicores", "all readers without writes, millicores"}
)

// watchable is a system with readers that follow all writes.
type watchable interface {
	// watch returns such a reader. It is called once the cluster runs.
	watch(ctx context.Context, c *cluster, leader *member) (reading, error)
}

func (q quorum) watch(ctx context.Context, c *cluster, leader *member) (reading, error) {
	if q.tables {
		return q.watchPrefixes(c, leader, 1, &traffic{}), nil
	}
	s, err := q.state(ctx, leader)
	if q.bare {
		return fetching(c, leader, s.Committed, math.MaxInt64), err
	}
	return consuming(leader), err
}

// fanoutScenarios measure many readers and one slow writer, on default limits.
func fanoutScenarios() []scenario {
	belowEtcd := atMost(1, cell{entrant: string(etcdKind)})
	point := func(readers, perSecond int, leader, perReader, eachCPU []goal) scenario {
		return scenario{
			fmt.Sprintf("fanout=%d", readers), fmt.Sprintf("%d readers, %d writes/s", readers, perSecond),
			[]kind{etcdKind, natsKind, oursKind, tablesKind, bareKind},
			fanout(readers, perSecond),
			[]row{
				show(deliveryP50, belowEtcd), show(deliveryP99, belowEtcd), show(deliveryAll), show(p99), show(leaderCPU, leader...),
				show(readerCPU, eachCPU...), show(cpu), show(clientCPU), show(memory), show(observerMemory), show(readerMemory, perReader...),
				show(idleMembers), show(idleClients),
			},
		}
	}
	small, cheap := []goal{atMost(64, cell{})}, []goal{atMost(40, cell{})}
	return []scenario{
		point(10, 10, nil, nil, nil),
		point(100, 10, nil, nil, nil),
		point(1000, 10, []goal{atMost(1.2, cell{scenario: "fanout=10"})}, small, cheap),
		point(5000, 1, nil, small, nil),
	}
}

// fanout uses two observers, only for ours. The watchers of etcd and NATS are spread over their three members.
func fanout(readers, perSecond int) measurement {
	return func(ctx context.Context, c *cluster) (figures, error) {
		s := stage{workload: usual(1, 1)}
		s.workload.interval = time.Second / time.Duration(perSecond)
		q, ours := c.system.(quorum)
		if ours {
			s.observers = 2
		}
		if q.tables {
			s.workload.prefixes = 1
			if readers >= 1000 { // the handshakes of fewer do not show
				s.workload.settle = 8 * time.Second // until the Tables have opened their standby connections
			}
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
			var idle figures
			f, err := besideFollowers(ctx, l, readers, read, 2*c.options.duration, func() {
				after = residentKiB(serving)
				if readers == idleReaders {
					l.stop()
					idle = idleCost(ctx, c)
				}
			})
			if err != nil {
				return nil, err
			}
			maps.Copy(f, idle)
			f[readerMemory] = float64(after-before) / float64(readers)
			if s.observers > 0 {
				f[readerCPU] = f[observerCPU] / float64(readers)
			}
			return f, nil
		})(ctx, c)
	}
}

// idleReaders is the size of the fleet whose cost without writes is measured too.
const idleReaders = 1000

// idleCost measures the CPU time of the members and of this process, which runs the readers.
func idleCost(ctx context.Context, c *cluster) figures {
	pause(ctx, 500*time.Millisecond) // until the readers have the last write
	began, members, self := now(), usageOf(c.pids()...), usageOf(os.Getpid())
	pause(ctx, 5*time.Second) // franz-go fetches once in this time
	seconds := (now() - began).Seconds()
	return figures{
		idleMembers: milliseconds(usageOf(c.pids()...).cpu-members.cpu) / seconds,
		idleClients: milliseconds(usageOf(os.Getpid()).cpu-self.cpu) / seconds,
	}
}

func residentKiB(members []*member) (sum int64) {
	for _, m := range members {
		sum += usageOf(m.process.Pid).residentKiB
	}
	return sum
}
