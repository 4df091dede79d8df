package controllers

import (
	"context"
	"errors"
	"net"
	"sync/atomic"

	quorum "github.com/kraft-operator/kraft-operator/quorum/client"
)

// A member runs the image that its namespace chose, so the operator limits what it reads from members.
// Each response gets enough for a follower's status. The rest comes from a reserve that one poll of the
// quorum shares, since only the leader's status lists all observers.
const (
	responseBytesEach   = 32 << 10
	responseBytesShared = 1 << 20
)

var errResponseTooLarge = errors.New("the member's response is too large")

// limitResponses returns a copy of c whose connections share one reserve.
func limitResponses(c *quorum.Client) *quorum.Client {
	dial := c.Dial
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	shared := new(atomic.Int64)
	shared.Store(responseBytesShared)
	return &quorum.Client{Timeout: c.Timeout, Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &limitedConn{Conn: conn, own: responseBytesEach, shared: shared}, nil
	}}
}

type limitedConn struct {
	net.Conn
	own    int // bytes left before the shared reserve is used
	shared *atomic.Int64
}

func (c *limitedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(len(b), responseBytesEach)])
	excess := max(n-c.own, 0)
	c.own -= n - excess
	if excess > 0 && c.shared.Add(int64(-excess)) < 0 {
		return 0, errResponseTooLarge
	}
	return n, err
}
