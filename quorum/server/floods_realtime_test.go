//go:build linux && realtime

package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/identity"
)

// heldBytes returns the memory in use by this process, including the test's ends of the connections.
func heldBytes() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc + m.StackInuse)
}

// floodSecondsMax limits a flood that the test fails to stop. It exceeds the sum of all waits during
// the flood.
const floodSecondsMax = 90

// lastingRate is the flood's rate after the first two seconds. It keeps the limits exhausted at little
// CPU cost.
const lastingRate = 4 * authFailureRate

// Unauthenticated connections get only a bounded number of handshakes, sockets, bytes and log lines.
// During the flood a voter rejoins, and a new client logs in and appends. BenchmarkAppendBesideFloods
// measures the latencies.
func TestRealTimeConnectionFloods(t *testing.T) {
	t.Parallel()
	for _, f := range floods(t) {
		t.Run(f.name, func(t *testing.T) { inOwnProcess(t, func() { testFlood(t, f) }) })
	}
}

func testFlood(t *testing.T, f *flood) {
	const (
		connections = 1000 // to each listener
		// CLIENT has room for this many more unauthenticated connections. With the default, the whole flood would fit.
		connectionRate = 200
	)
	// With the race detector the flood stops after two seconds, or its own handshakes would starve the
	// members. It is limited by time because a busy machine needs half a minute for that many connections.
	lasts, floodTime := !raceDetector, floodSecondsMax*time.Second
	if !lasts {
		floodTime = 2 * time.Second
	}
	c, k := newSecureSocketCluster(t, 3, 0, fmt.Sprint("max.connection.creation.rate=", connectionRate))
	leader := c.leader()
	follower := c.members[(leader.ID+1)%3]
	c.killMember(follower)
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(f.all.Wait)
	refusedBefore := c.metric(leader, refusals)
	before, began, logged := heldBytes(), time.Now(), len(leader.logs.with(""))
	for _, name := range floodedListeners {
		f.run(ctx, t, leader.Listeners[name], connections, floodRate)
	}
	for _, name := range floodedListeners { // this connection is accepted after all those of the flood
		conn, err := tls.Dial("tcp", leader.Listeners[name], k.tls(identity.Name{Kind: identity.Operator}))
		if err != nil {
			t.Fatalf("%s: %s: %v", f.name, name, err)
		}
		_ = conn.Close()
	}
	mayStay := int64(len(floodedListeners)*maxUnauthenticated + connectionRate)
	c.await("the flood's connections to be closed", func() bool { return f.open.Load() <= mayStay })
	grown := heldBytes() - before
	if grown > 64<<20 && !raceDetector { // which makes stacks larger
		t.Errorf("%s: memory has grown by %d MiB, want at most 64", f.name, grown>>20)
	}
	answered, open := f.answered.Load(), f.open.Load()
	mayFail := int64(float64(len(floodedListeners)*authFailureRate) * (1 + time.Since(began).Seconds()))
	kept := int64(len(floodedListeners)*connections) - int64(c.metric(leader, refusals)-refusedBefore)
	if max(answered, kept) > mayStay+mayFail {
		t.Errorf("%s: %d were answered and %d not refused, want at most %d", f.name, answered, kept, mayStay+mayFail)
	}
	flooding, stop := context.WithTimeout(ctx, floodTime)
	refusedBefore = c.metric(leader, refusals)
	for _, name := range []string{config.Controller, config.Client} {
		f.all.Go(func() {
			f.run(flooding, t, leader.Listeners[name], 2*floodRate, floodRate)
			if lasts {
				f.run(flooding, t, leader.Listeners[name], floodSecondsMax*lastingRate, lastingRate)
				stop()
			}
		})
	}
	c.await("the flood to be refused again", func() bool { return !lasts || c.metric(leader, refusals) > refusedBefore+2*maxUnauthenticated })
	c.start(follower)
	c.leader()
	c.append(c.appender(k), keyed("k", f.name))
	if lasts && flooding.Err() != nil {
		t.Errorf("%s: the flood had ended before the voter was back and the client had appended", f.name)
	}
	stop()
	if lines := len(leader.logs.with("")) - logged; lines > 100 {
		t.Errorf("%s: %d lines were logged", f.name, lines)
	}
	t.Logf("%s: %d were answered, %d are open, memory has grown by %d MiB", f.name, answered, open, grown>>20)
	cancel()
	f.all.Wait()
}
