package poll

import (
	"context"
	"errors"
	"net"
	"sync/atomic"

	quorum "github.com/kraft-operator/kraft-operator/quorum/client"
)

// Users choose the image that a member runs, so the operator limits how much it reads from members.
// Each response may use responseBytesEach, which is enough for a follower's status. Anything more
// comes from responseBytesShared, a reserve that all responses of one poll share. That is enough
// because only the leader's status is large: it lists all observers.
const (
	responseBytesEach   = 32 << 10
	responseBytesShared = 1 << 20
)

var errResponseTooLarge = errors.New("the member's response is too large")

// limitResponses returns a copy of c that limits the size of responses. Its connections share one
// reserve of responseBytesShared.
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
