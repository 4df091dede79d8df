package main

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"

	quorumclient "github.com/kraft-operator/kraft-operator/quorum/client"
)

// sharedSystem is a system whose clients can ask for a part of the keys.
type sharedSystem interface {
	// watchPrefixes returns a reading in which reader i follows appPrefix(i % prefixes). Only ours count their traffic.
	watchPrefixes(c *cluster, leader *member, prefixes int, counted *traffic) reading
}

func appPrefix(i int) string { return fmt.Sprintf("app-%02d/", i) }

// loadingAtOnce limits the tables that are loading. More would wait for this process's CPU, take that for a silent
// leader, and add to the load by probing the other voters.
const loadingAtOnce = 50

// traffic counts what tables receive.
type traffic struct{ received atomic.Int64 }

func (t *traffic) dial(ctx context.Context, _, address string) (net.Conn, error) {
	conn, err := dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return countedConn{conn, t}, nil
}

type countedConn struct {
	net.Conn
	counted *traffic
}

func (c countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.counted.received.Add(int64(n))
	return n, err
}

// openPrefix opens a table with a client of its own.
func openPrefix(ctx context.Context, leader *member, prefix string, counted *traffic) (*quorumclient.Table, error) {
	own := &quorumclient.Client{Dial: counted.dial}
	return own.OpenTable(ctx, []string{leader.Client}, quorumclient.TableOptions{Prefix: prefix})
}

func (quorum) watchPrefixes(_ *cluster, leader *member, prefixes int, counted *traffic) reading {
	slots := make(chan struct{}, loadingAtOnce)
	return func(ctx context.Context, i int, got func(int, []byte)) error {
		slots <- struct{}{}
		t, err := openPrefix(ctx, leader, appPrefix(i%prefixes), counted)
		<-slots
		if err != nil {
			return err
		}
		defer t.Close()
		loaded := false
		for e, err := range t.Watch(ctx) {
			if err != nil {
				return err
			}
			if loaded {
				got(1, e.Value)
			}
			loaded = loaded || e.Kind == quorumclient.EventLoaded
		}
		return nil
	}
}
