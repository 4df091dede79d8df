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

// link is a connection to a member that has shown who it is.
type link struct {
	to         raft.Destination
	net        net.Conn
	socket     *nonblockingConn // net, or what TLS lies on
	in         *bufio.Reader
	certified  raft.NodeID // None on a plain connection
	versions   wire.Versions
	generation uint32 // how often they had been renewed
}

func hostPort(to raft.Destination) string {
	return net.JoinHostPort(to.Host, strconv.Itoa(int(to.Port)))
}

// ErrObserver is what Peers.Secure says of a member that may not vote, and whose answers therefore count for nothing.
var ErrObserver = fmt.Errorf("%w: it has the certificate of an observer", ErrMisdirected)

// dial connects and shakes hands. On an error there is no connection.
func (p *Peers) dial(ctx context.Context, to raft.Destination) (*link, error) {
	ctx, cancel := context.WithTimeout(ctx, p.RequestTimeout)
	defer cancel()
	l, err := p.connect(ctx, to)
	if err != nil {
		return nil, err
	}
	l.in = bufio.NewReaderSize(l.net, 16<<10)
	if err := l.handshake(ctx, p.Codec); err != nil {
		l.abandon()
		return nil, err
	}
	return l, nil
}

// connect makes a safe connection. A name may stand for a hundred observers and three voters, so after an observer it tries the
// name's other addresses at once. It gives up at an observer that it knew of: those come last.
func (p *Peers) connect(ctx context.Context, to raft.Destination) (*link, error) {
	ctx = context.WithValue(ctx, penaltiesKey{}, &p.penalties)
	for {
		plain, err := p.Dial(ctx, "tcp", hostPort(to))
		if err != nil {
			return nil, err
		}
		tune(plain)
		out := &nonblockingConn{Conn: plain}
		l := &link{to: to, net: out, socket: out, certified: raft.None, generation: p.renewed.Load()}
		if p.Secure == nil {
			return l, nil
		}
		if l.net, l.certified, err = p.Secure(ctx, out, to.ID); err == nil {
			return l, nil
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

// handshake asks what the other side speaks, and who it is.
func (l *link) handshake(ctx context.Context, codec *wire.Codec) (err error) {
	stop := context.AfterFunc(ctx, func() { _ = l.net.SetDeadline(time.Unix(1, 0)) })
	l.versions, err = shakeHands(l.net, l.in, codec)
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return err
	}
	return l.checkIdentity(codec.ClusterID)
}

func (l *link) abandon() { _ = l.net.Close() }

// ErrMisdirected is an address that leads to somebody else.
var ErrMisdirected = errors.New("another listens there")

// checkIdentity reports who answers in the place of the destination. Names go astray, and addresses are used again.
func (l *link) checkIdentity(clusterID string) error {
	if _, votes := l.versions.Of(wire.Vote); !votes {
		return fmt.Errorf("%w: it is no listener for members", ErrMisdirected)
	}
	at := l.versions.Peer
	if at != nil && l.certified != raft.None && at.Key.ID != l.certified {
		return fmt.Errorf("%w: it says that it is node %s, and its certificate is node %d's", ErrMisdirected, at.Key, l.certified)
	}
	return checkIdentity(clusterID, raft.ReplicaKey{ID: l.to.ID}, at)
}

// checkIdentity compares who answers with who is meant; without a cluster id, node id or directory id any will do.
func checkIdentity(clusterID string, to raft.ReplicaKey, at *wire.Introduction) error {
	switch {
	case at == nil: // it does not say
	case clusterID != "" && at.ClusterID != clusterID:
		return fmt.Errorf("%w: it is of cluster %s", ErrMisdirected, at.ClusterID)
	case to.ID >= 0 && at.Key.ID != to.ID, !to.DirectoryID.IsZero() && at.Key.DirectoryID != to.DirectoryID:
		return fmt.Errorf("%w: it is node %s", ErrMisdirected, at.Key)
	}
	return nil
}

// checkCluster closes a link that leads to another cluster. ApiVersions has no cluster id, so any Kafka would pass a probe. One that
// has not said who it is gets a request for a vote in epoch 0. Nobody grants that, but Kafka compares the cluster ids first.
func (p *Peers) checkCluster(ctx context.Context, l *link) error {
	if l.versions.Peer != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, p.RequestTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, l.abandon)()
	answer, err := l.ask(p.Codec, raft.VoteRequest{ClusterID: &p.Codec.ClusterID, Voter: raft.NoReplica, Replica: raft.NoReplica})
	if (raft.Outcome{Response: answer}).Stranger() {
		err = fmt.Errorf("%w: it is of another cluster, or refuses this member", ErrMisdirected)
	}
	if err != nil {
		l.abandon()
	}
	return err
}

// ask sends a request on a link that nobody else reads yet.
func (l *link) ask(codec *wire.Codec, r raft.Request) (raft.Response, error) {
	version, _ := l.versions.VersionFor(r)
	frame, err := codec.EncodeRequest(version, 0, r, nil)
	if err != nil {
		return nil, err
	}
	if _, err := l.net.Write(frame); err != nil {
		return nil, err
	}
	if frame, err = ReadFrame(l.in); err != nil {
		return nil, err
	}
	reply, err := codec.DecodeResponse(wire.Header{Key: wire.KeyOf(r), Version: version}, frame)
	return reply.Response, err
}
