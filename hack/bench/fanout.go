package main

import (
	"context"
	"maps"
	"os"
	"time"
)

var (
	idleMembers = unit("idle-members-millicores")
	idleClients = unit("idle-clients-millicores")
)

// watchable is a system with readers that follow all writes.
type watchable interface {
	// watch returns such a reader. It is called once the cluster runs.
	watch(ctx context.Context, c *cluster, leader *member) (reading, error)
}

var _ watchable = quorum{}

func (q quorum) watch(_ context.Context, c *cluster, leader *member) (reading, error) {
	if q.tables {
		return q.watchPrefixes(c, leader, 1, &traffic{}), nil
	}
	return consuming(leader), nil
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
