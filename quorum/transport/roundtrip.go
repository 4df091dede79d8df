package transport

import (
	"bufio"
	"context"
	"net"
	"strconv"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// RoundTrip sends one request to a member on a new connection and returns the response frame without
// its length prefix. It calls request to build the frame once the member's API versions are known. It
// fails if a different member is listening at the address.
func RoundTrip(ctx context.Context, dial DialFunc, codec *wire.Codec, to raft.Peer, request func(wire.Versions) ([]byte, error)) ([]byte, error) {
	conn, err := dial(ctx, "tcp", net.JoinHostPort(to.Address.Host, strconv.Itoa(int(to.Address.Port))))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	in := bufio.NewReader(conn)
	speaks, err := shakeHands(conn, in, codec)
	if err != nil {
		return nil, err
	}
	if err := checkIdentity(codec.ClusterID, to.Key, speaks.Peer); err != nil {
		return nil, err
	}
	frame, err := request(speaks)
	if err != nil {
		return nil, err
	}
	if _, err := conn.Write(frame); err != nil {
		return nil, err
	}
	return ReadFrame(in)
}
