package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/client"
	"github.com/kraft-operator/kraft-operator/quorum/config"
	"github.com/kraft-operator/kraft-operator/quorum/internal/testing/memquorum"
)

// faultyLink is a client's way to the members. It counts dials, and can hold back or delay the members' responses.
type faultyLink struct {
	q      *memquorum.Quorum
	dials  atomic.Int64
	frozen atomic.Bool // members accept connections and requests, but do not respond, as after SIGSTOP
	delay  atomic.Int64
}

func (l *faultyLink) dial(ctx context.Context, network, address string) (net.Conn, error) {
	l.dials.Add(1)
	c, err := l.q.Net.Dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return faultyConn{c, l}, nil
}

type faultyConn struct {
	net.Conn
	link *faultyLink
}

// Write returns at once, like a write to a socket. Clients send one request at a time here, so delays keep the order.
func (c faultyConn) Write(p []byte) (int, error) {
	delay := time.Duration(c.link.delay.Load())
	if delay == 0 && !c.link.frozen.Load() {
		return c.Conn.Write(p)
	}
	request := append([]byte{}, p...)
	time.AfterFunc(delay, func() {
		for c.link.frozen.Load() {
			time.Sleep(100 * time.Millisecond)
		}
		_, _ = c.Conn.Write(request)
	})
	return len(p), nil
}

// Forty callers retry at once after each error, through an outage that is several times their timeout.
func TestManyCallersComeBackAfterAnOutage(t *testing.T) {
	const callers, idleTimeout, outage = 40, 2 * time.Second, 7 * time.Second
	faults := map[string]func(*faultyLink, bool){
		"frozen": func(l *faultyLink, on bool) { l.frozen.Store(on) },
		"slow": func(l *faultyLink, on bool) {
			if l.delay.Store(0); on {
				l.delay.Store(int64(idleTimeout + 100*time.Millisecond))
			}
		},
		"killed": func(l *faultyLink, on bool) {
			for _, m := range l.q.Members {
				if on {
					m.Kill()
				} else {
					m.Start()
				}
			}
		},
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			withQuorum(t, memquorum.Options{Voters: 3}, func(t *testing.T, q *memquorum.Quorum) {
				link := &faultyLink{q: q}
				c := &client.Client{Dial: link.dial, Bootstrap: q.Addresses(config.Client)}
				table, err := c.OpenTable(t.Context(), nil, client.TableOptions{IdleTimeout: idleTimeout})
				if err != nil {
					t.Fatal(err)
				}
				defer table.Close()
				ctx, stop := context.WithCancel(t.Context())
				var running sync.WaitGroup
				var lastSuccess [callers]atomic.Int64
				for i := range callers {
					running.Go(func() {
						for ctx.Err() == nil {
							began := time.Now()
							var err error
							if i%4 == 0 {
								err = table.Sync(ctx)
							} else {
								_, err = table.Put(ctx, fmt.Sprint(i), nil)
							}
							if err == nil {
								lastSuccess[i].Store(time.Now().UnixNano())
								time.Sleep(250 * time.Millisecond)
							} else if took := time.Since(began); took < idleTimeout && ctx.Err() == nil {
								t.Errorf("a call failed after %s: %v", took, err)
								return
							}
						}
					})
				}
				time.Sleep(time.Second)
				fault(link, true)
				link.dials.Store(0)
				time.Sleep(outage)
				if dials := link.dials.Load(); dials > 300 {
					t.Errorf("%d dials in %s", dials, outage)
				}
				// A request that was sent just before the end of the outage still takes its whole delay.
				limit := time.Duration(link.delay.Load()) + 2*time.Second
				fault(link, false)
				q.Leader()
				back := time.Now()
				time.Sleep(limit)
				stop()
				running.Wait()
				for i := range lastSuccess {
					if lastSuccess[i].Load() < back.UnixNano() {
						t.Errorf("caller %d has not succeeded within %s after the outage", i, limit)
					}
				}
			})
		})
	}
}

func TestRecordsFromAnObserverDoNotKeepAStuckCallAlive(t *testing.T) {
	o := memquorum.Options{Voters: 1, Observers: 1, Properties: []string{"client.read.replicas=observers"}}
	withQuorum(t, o, func(t *testing.T, q *memquorum.Quorum) {
		writer, laptop := openTable(t, q, q.Net.Dial, ""), q.Net.AddHost("laptop")
		time.Sleep(5 * time.Second) // until the leader redirects readers
		c := &client.Client{Bootstrap: q.Addresses(config.Client), Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := q.Net.DialFrom(laptop)(ctx, network, address)
			return withoutRelays{conn}, err // so that Sync needs the leader
		}}
		table, err := c.OpenTable(t.Context(), nil, client.TableOptions{IdleTimeout: 2 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		defer table.Close()
		time.Sleep(time.Second)
		q.Net.Cut(laptop, q.Members[0].IP, false)
		synced := make(chan error, 1)
		go func() { synced <- table.Sync(t.Context()) }()
		for range 6 {
			write(t, writer, "k="+strings.Repeat("x", 2000))
			time.Sleep(500 * time.Millisecond)
		}
		if table.Status().Offset != writer.Status().Offset {
			t.Fatal("the table does not follow the observer")
		}
		if len(synced) == 0 || <-synced == nil {
			t.Error("Sync has not failed")
		}
	})
}

// Each call gives up before the response arrives, and so closes its connection.
func TestImpatientCallersDoNotFloodAMember(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 1}, func(t *testing.T, q *memquorum.Quorum) {
		link := &faultyLink{q: q}
		table := openTable(t, q, link.dial, "")
		var running sync.WaitGroup
		for range 8 {
			running.Go(func() {
				for range 400 {
					ctx, cancel := context.WithTimeout(t.Context(), 5*time.Millisecond)
					_, _ = table.Put(ctx, "k", nil)
					cancel()
				}
			})
		}
		running.Wait()
		if dials := link.dials.Load(); dials > 100 {
			t.Errorf("%d dials in two seconds", dials)
		}
		write(t, table, "k=1")
	})
}

func TestOnlyAWriteThatADeposedLeaderAppendedHasAnUnknownOutcome(t *testing.T) {
	withQuorum(t, memquorum.Options{Voters: 3}, func(t *testing.T, q *memquorum.Quorum) {
		leader := q.Leader()
		var logs [2]*client.Log // they have a connection to the leader, and do not learn that it resigns
		for i := range logs {
			logs[i] = openLog(t, q, "")
			if _, err := logs[i].AppendBatch(t.Context(), client.Record{Key: []byte("k")}); err != nil {
				t.Fatal(err)
			}
		}
		for _, m := range except(q.Members, leader) {
			m.Kill()
		}
		for i, wantUnknown := range []bool{true, false} {
			ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
			_, err := logs[i].AppendBatch(ctx, client.Record{Key: []byte("k")})
			cancel()
			if !errors.Is(err, client.ErrNoLeader) || errors.Is(err, client.ErrUnknownOutcome) != wantUnknown {
				t.Errorf("write %d: %v, want an unknown outcome: %v", i, err, wantUnknown)
			}
		}
	})
}
