package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/kraft-operator/kraft-operator/quorum/wire"
)

// DialFunc connects to an address, as net.Dialer.DialContext does.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Dialer connects as net.Dialer does, with two differences.
//
// It goes to a name's addresses in random order. A bootstrap server's name may stand for all members, as a headless Service's
// does: the first address may be our own, or that of one that knows no leader, and a resolver may give the same order for
// ever.
//
// And it remembers where names led, for when no name server answers: else a quorum that loses its leader in that moment could
// not elect another. That a name does not exist any more is an answer, and counts.
type Dialer struct {
	Lookup func(ctx context.Context, host string) ([]string, error) // nil: the machine's

	mu    sync.Mutex
	known map[string][]string
}

// maxKnown bounds the names that are remembered: far more than a quorum has.
const maxKnown = 1000

// leastDial is the time that an address gets to connect, however many others wait: enough for another continent.
const leastDial = 250 * time.Millisecond

// Dial connects to a host and port.
func (d *Dialer) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	hosts, err := d.lookup(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	rand.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	sortPenalizedLast(ctx, hosts)
	var dialer net.Dialer
	var last error
	for i, h := range hosts {
		if deadline, ok := ctx.Deadline(); ok { // one that does not answer must leave time for the others
			dialer.Timeout = shareOf(time.Until(deadline), len(hosts)-i)
		}
		conn, err := dialer.DialContext(ctx, network, net.JoinHostPort(h, port))
		if err == nil {
			return conn, nil
		}
		last = err
	}
	return nil, last
}

// shareOf is how much of the time that is left the first of so many addresses gets.
func shareOf(left time.Duration, addresses int) time.Duration {
	return max(left/time.Duration(addresses), min(left/2, leastDial), time.Millisecond)
}

// lookup returns a name's addresses, in a slice of the caller's own.
func (d *Dialer) lookup(ctx context.Context, host string) ([]string, error) {
	if net.ParseIP(host) != nil {
		return []string{host}, nil
	}
	d.mu.Lock()
	known := slices.Clone(d.known[host])
	d.mu.Unlock()
	if deadline, ok := ctx.Deadline(); ok && known != nil { // leave time to connect to what is known
		part, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
		ctx = part
	}
	lookup := d.Lookup
	if lookup == nil {
		lookup = net.DefaultResolver.LookupHost
	}
	hosts, err := lookup(ctx, host)
	if missing, ok := errors.AsType[*net.DNSError](err); err != nil && known != nil && !(ok && missing.IsNotFound) {
		return known, nil
	}
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.known == nil || len(d.known) >= maxKnown {
		d.known = map[string][]string{}
	}
	d.known[host] = slices.Clone(hosts)
	return hosts, nil
}

// maxResponse bounds responses. The largest is a Fetch with a batch of 8 MiB beyond the bytes asked for.
const maxResponse = 64 << 20

// Handshake opens a connection as every Kafka client does: it asks what the other side speaks, twice if that is older
// than us. in reads from conn; deadlines are the caller's.
func Handshake(conn net.Conn, in *bufio.Reader, clientID string) (wire.Versions, error) {
	return shakeHands(conn, in, &wire.Codec{ClientID: clientID})
}

func shakeHands(conn net.Conn, in *bufio.Reader, codec *wire.Codec) (wire.Versions, error) {
	version := wire.HandshakeVersion
	for {
		if _, err := conn.Write(codec.EncodeApiVersions(version, 0)); err != nil {
			return wire.Versions{}, err
		}
		frame, err := ReadFrame(in)
		if err != nil {
			return wire.Versions{}, err
		}
		v, err := wire.DecodeApiVersions(version, frame)
		if older, ok := errors.AsType[*wire.TooHighError](err); ok && older.Max < version {
			version = max(older.Max, 0)
			continue
		}
		if err == nil && v.Peer != nil && codec.Foreign != nil && codec.Foreign(v.Peer, conn.RemoteAddr().String()) {
			return v, fmt.Errorf("%w: it is of another quorum with this cluster id", ErrMisdirected)
		}
		return v, err
	}
}

// ReadFrame reads one response frame, without its length prefix. io.EOF: the other side closed the connection between
// two frames.
func ReadFrame(in *bufio.Reader) ([]byte, error) {
	if _, err := in.Peek(1); err != nil {
		return nil, err
	}
	size, err := frameSize(in, maxResponse)
	if err != nil {
		return nil, err
	}
	frame := newFrame(size)
	if _, err := io.ReadFull(in, frame); err != nil {
		return nil, noEOF(err)
	}
	return frame, nil
}
