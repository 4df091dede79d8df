package server

import (
	"container/list"
	"net"
	"sync"
)

// limitListener limits the connections of an HTTP server. At the limit, a new connection evicts the
// one that has been silent the longest. A client that holds many connections therefore cannot block
// the kubelet's probes, which would restart the member. Requests are short, so an active connection is
// rarely evicted.
func limitListener(l net.Listener, most int) net.Listener {
	return &limited{Listener: l, most: most}
}

type limited struct {
	net.Listener
	most int

	mu   sync.Mutex
	open list.List // of *limitedConn, least recently active first
}

func (l *limited) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &limitedConn{Conn: conn, of: l}
	l.mu.Lock()
	var silent *limitedConn
	if l.open.Len() >= l.most {
		silent, _ = l.open.Remove(l.open.Front()).(*limitedConn)
	}
	c.place = l.open.PushBack(c)
	l.mu.Unlock()
	if silent != nil {
		silent.Conn.Close()
	}
	return c, nil
}

type limitedConn struct {
	net.Conn
	of    *limited
	place *list.Element
}

func (c *limitedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.of.mu.Lock()
		c.of.open.MoveToBack(c.place) // no-op if it was evicted
		c.of.mu.Unlock()
	}
	return n, err
}

// NetConn lets the transport check whether the client has hung up.
func (c *limitedConn) NetConn() net.Conn { return c.Conn }

func (c *limitedConn) Close() error {
	c.of.mu.Lock()
	c.of.open.Remove(c.place) // no-op if it was evicted
	c.of.mu.Unlock()
	return c.Conn.Close()
}
