package server

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/rig"
	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/record"
	"github.com/kraft-operator/kraft-operator/quorum/storage"
)

const (
	restoredCluster = "RESTOREDidAAAAAAAAAAAA"
	// followWithin covers the wait for the old cluster, the longest dial, and a Service that first
	// leads to each old observer.
	followWithin = 45 * time.Second
)

// checkRestore loses all voters under open Tables and Logs, and restores an earlier state. It runs
// after the history has been checked, because a restore takes acknowledged writes back.
func (c *clientWorld) checkRestore() {
	const beforeLoss = 8 * time.Second // the Tables have their standbys by then
	outage := drawDuration(c.rng, time.Second, 20*time.Second)
	ctx, cancel := context.WithTimeout(c.t.Context(), beforeLoss+outage+followWithin)
	defer cancel()

	restored, want := c.restoreMember()
	started := make(chan struct{})
	var apps sync.WaitGroup
	for _, a := range c.apps {
		apps.Go(func() {
			var err error
			if a.hasLog {
				err = a.followRestoreWithLog(ctx)
			} else {
				err = a.followRestoreWithTable(ctx, started, want)
			}
			if err != nil {
				c.errorf("%v has not followed the restore: %v", a, err)
			}
		})
	}

	time.Sleep(beforeLoss)
	c.loseVoters()
	time.Sleep(outage)

	c.logf("%v is restored", restored)
	restored.Start()
	c.net.SetName(restored.Host, restored.IP)
	c.restored.Store(restored)
	close(started)

	apps.Wait()
	c.logf("all applications have ended")
	restored.end(true)
}

// loseVoters kills the voters, and member 0, whose name the restore needs. Their addresses may drop
// packets. Most observers keep running.
func (c *clientWorld) loseVoters() {
	dropsPackets := c.rng.IntN(2) == 0
	for _, m := range c.present() {
		if m.ID != 0 && !m.process.view.Load().IsVoter && c.rng.IntN(4) > 0 {
			c.logf("%v outlives the voters", m)
			continue
		}

		c.logf("%v is lost; its address drops packets: %t", m, dropsPackets)
		m.end(true)
		m.lost.Store(true)
		if dropsPackets {
			for _, ip := range c.hosts() {
				c.net.Cut(ip, m.IP, false)
			}
		}
	}
}

// restoreMember prepares the only voter of a new cluster as a restore does, with a part of the
// committed log. It returns the member and its values.
func (c *clientWorld) restoreMember() (*worldMember, map[string]string) {
	s := &worldQuorum{world: c.world, name: c.name}
	s.Quorum = &rig.Quorum{T: c.t, ClusterID: restoredCluster, Timeout: time.Minute}
	s.authority, s.keys = c.authority, c.keys
	m := s.newMember(0, c.net.AddHost("restored"))
	m.label, m.Bootstrap = " (restored)", []string{m.at(peersPort)}
	m.Format(1, nil)
	if c.hasTLS {
		m.provision()
	}

	c.history.mu.Lock()
	backup := c.history.records[:1+c.rng.IntN(len(c.history.records))]
	c.history.mu.Unlock()

	now := time.Now().UnixMilli()
	batch, values := record.NewBuilder(now, record.None), map[string]string{}
	for _, r := range backup {
		var value []byte
		if r.value != "" {
			value = []byte(r.value)
		}
		batch.Append(now, []byte(r.key), value)
		values[r.key] = r.value
	}

	dir := must(storage.Open(m.Disk, m.Dir, storage.Options{TopicID: m.Config(m.ConfigFile()).TopicID}))
	next := raft.OffsetAndEpoch{Offset: record.JumpTarget(int64(len(backup))), Epoch: must(storage.EpochAfter(1))}
	err := errors.Join(
		dir.Log.Append(0, must(batch.Build(0, 1))),
		dir.BecomeSoleVoter(next, record.Keyed, now),
		dir.Close(),
	)
	if err != nil {
		c.t.Fatal(err)
	}
	return m, values
}

// followRestoreWithTable checks that a Table gets the restored values without an error. An
// application with callers syncs, and the others only wait.
func (a *worldApp) followRestoreWithTable(ctx context.Context, started <-chan struct{}, want map[string]string) error {
	table, err := a.client.OpenTable(ctx, nil, client.TableOptions{})
	if err != nil {
		return err
	}
	defer table.Close()

	<-started
	if a.callers > 0 {
		err = table.Sync(ctx)
	}
	for a.callers == 0 && err == nil && table.Status().ClusterID != restoredCluster {
		time.Sleep(100 * time.Millisecond)
		err = errors.Join(table.Status().Err, ctx.Err())
	}
	if err != nil {
		return err
	}

	for _, key := range worldKeys {
		if e, _ := table.Get(key); string(e.Value) != want[key] {
			a.world.errorf("after the restore, %v has %s=%q, want %q", a, key, shortValue(e.Value), want[key])
		}
	}
	if a.writes {
		_, err = table.Put(ctx, a.name, nil)
	}
	return err
}

// followRestoreWithLog checks that a Log's reader is told of the restore, and that appends go on.
func (a *worldApp) followRestoreWithLog(ctx context.Context) error {
	log, err := a.client.OpenLog(nil, client.FromEarliest)
	if err != nil {
		return err
	}
	defer log.Close()

	err = log.Read(ctx, -1, func(client.Record) error { return nil })
	if errors.Is(err, client.ErrLogChanged) {
		_, err = log.AppendBatch(ctx, client.Record{Key: []byte(a.name)})
	}
	return err
}
