package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/raft"
	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// checkedConn is a connection to a member whose identity has been checked.
type checkedConn struct {
	to         raft.Destination
	net        net.Conn
	socket     *nonblockingConn // the same as the field net, or the connection beneath it if that uses TLS
	in         *bufio.Reader
	certified  raft.NodeID // node ID in the peer's certificate; None on a plaintext connection
	versions   wire.Versions
	roundTrip  time.Duration // how long the latest exchange of ApiVersions took
	generation uint32        // Peers.renewed at creation; the connection is outdated once they differ
}

func hostPort(to raft.Destination) string {
	return net.JoinHostPort(to.Host, strconv.Itoa(int(to.Port)))
}

// ErrObserver is returned by Peers.Secure if the peer has an observer's certificate. Its responses
// cannot be trusted for replication.
var ErrObserver = fmt.Errorf("%w: it has the certificate of an observer", ErrMisdirected)

// dial opens a connection, and reports the result to OnDial unless the attempt was canceled.
func (p *Peers) dial(ctx context.Context, to raft.Destination) (*checkedConn, error) {
	c, err := p.open(ctx, to)
	if p.OnDial != nil && ctx.Err() == nil {
		p.OnDial(to, err)
	}
	return c, err
}

// open connects and performs the handshakes. It closes the connection on error.
func (p *Peers) open(ctx context.Context, to raft.Destination) (*checkedConn, error) {
	ctx, cancel := context.WithTimeout(ctx, p.RequestTimeout)
	defer cancel()
	c, err := p.connect(ctx, to)
	if err != nil {
		return nil, err
	}
	c.in = bufio.NewReaderSize(c.net, 16<<10)
	if err := c.handshake(ctx, p.Codec); err != nil {
		c.abandon()
		return nil, err
	}
	return c, nil
}

// connect dials and, if configured, sets up TLS. A name may resolve to a hundred observers and three
// voters, so after reaching an observer it immediately tries another address. Known observers are
// dialed last, so reaching one of them again means that no better address is left, and connect gives
// up.
func (p *Peers) connect(ctx context.Context, to raft.Destination) (*checkedConn, error) {
	ctx = context.WithValue(ctx, penaltiesKey{}, &p.penalties)
	for {
		plain, err := p.Dial(ctx, "tcp", hostPort(to))
		if err != nil {
			return nil, err
		}
		tune(plain)
		out := &nonblockingConn{Conn: plain}
		c := &checkedConn{to: to, net: out, socket: out, certified: raft.None, generation: p.renewed.Load()}
		if p.Secure == nil {
			return c, nil
		}
		if c.net, c.certified, err = p.Secure(ctx, out, to); err == nil {
			return c, nil
		}
		at := addressOf(plain.RemoteAddr())
		if !errors.Is(err, ErrObserver) {
			p.penalties.add(at, handshakeFailed)
			return nil, err
		}
		if p.penalties.add(at, anObserver) == anObserver {
			return nil, err
		}
	}
}

// handshake exchanges ApiVersions and checks the peer's identity.
func (c *checkedConn) handshake(ctx context.Context, codec *wire.Codec) (err error) {
	stop := context.AfterFunc(ctx, func() { _ = c.net.SetDeadline(time.Unix(1, 0)) })
	began := time.Now()
	c.versions, err = shakeHands(c.net, c.in, codec)
	c.roundTrip = time.Since(began)
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return err
	}
	return c.checkIdentity(codec.ClusterID)
}

func (c *checkedConn) abandon() { _ = c.net.Close() }

// ErrMisdirected means that a different process than the intended member listens at an address.
var ErrMisdirected = errors.New("a different process listens at this address")

// checkIdentity verifies that the peer is the intended member. DNS records can be stale, and IP
// addresses are reused.
func (c *checkedConn) checkIdentity(clusterID string) error {
	if _, votes := c.versions.Of(wire.Vote); !votes {
		return fmt.Errorf("%w: it is not a controller listener", ErrMisdirected)
	}
	at := c.versions.Peer
	if at != nil && c.certified != raft.None && at.Key.ID != c.certified {
		return fmt.Errorf("%w: it says that it is node %s, and its certificate is node %d's", ErrMisdirected, at.Key, c.certified)
	}
	return checkIdentity(clusterID, raft.ReplicaKey{ID: c.to.ID}, at)
}

// checkIdentity compares the peer's introduction with the intended member. An empty cluster ID, a
// negative node ID or a zero directory ID matches any peer.
func checkIdentity(clusterID string, to raft.ReplicaKey, at *wire.Introduction) error {
	switch {
	case at == nil: // the peer sent no introduction
	case clusterID != "" && at.ClusterID != clusterID:
		return fmt.Errorf("%w: it belongs to cluster %s", ErrMisdirected, at.ClusterID)
	case to.ID >= 0 && at.Key.ID != to.ID, !to.DirectoryID.IsZero() && at.Key.DirectoryID != to.DirectoryID:
		return fmt.Errorf("%w: it is node %s", ErrMisdirected, at.Key)
	}
	return nil
}

// checkCluster closes a connection that leads to another cluster. A peer that sent an introduction has
// already been checked. Any other peer, such as a Kafka node, has not told its cluster ID, because
// ApiVersions has no such field. It gets a Vote request for epoch 0, which is never granted but makes
// Kafka compare the cluster IDs.
func (p *Peers) checkCluster(ctx context.Context, c *checkedConn) error {
	if c.versions.Peer != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, p.RequestTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, c.abandon)()
	answer, err := c.ask(p.Codec, raft.VoteRequest{ClusterID: &p.Codec.ClusterID, Voter: raft.NoReplica, Replica: raft.NoReplica})
	if (raft.Outcome{Response: answer}).Stranger() {
		err = fmt.Errorf("%w: it belongs to another cluster, or refuses this member", ErrMisdirected)
	}
	if err != nil {
		c.abandon()
	}
	return err
}

// ask sends a request and reads the response. No other goroutine may be reading from the connection yet.
func (c *checkedConn) ask(codec *wire.Codec, r raft.Request) (raft.Response, error) {
	version, _ := c.versions.VersionFor(r)
	frame, err := codec.EncodeRequest(version, 0, r, nil)
	if err != nil {
		return nil, err
	}
	if _, err := c.net.Write(frame); err != nil {
		return nil, err
	}
	if frame, err = ReadFrame(c.in); err != nil {
		return nil, err
	}
	reply, err := codec.DecodeResponse(wire.Header{Key: wire.KeyOf(r), Version: version}, frame)
	return reply.Response, err
}
