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

// Dialer is like net.Dialer, with two differences.
//
// It tries the addresses of a name in random order. A bootstrap name may resolve to all members, as a
// headless Service does, and a resolver may always return the same order. Every dial would then reach
// the same member, which may be this one or one that knows no leader.
//
// It also caches lookups and uses them when DNS is unreachable, so that a quorum can still elect a
// leader during a DNS outage. A response that the name does not exist overrides the cache.
type Dialer struct {
	Lookup func(ctx context.Context, host string) ([]string, error) // nil means the system resolver

	mu    sync.Mutex
	known map[string][]string
}

// maxKnown limits the cached names. It is far more than a quorum needs.
const maxKnown = 1000

// leastDial is the minimum timeout for one address. It is enough to reach another continent.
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
	if ctx.Value(handshakeOnlyKey{}) != nil {
		dialer.Control = hideFromListener
	}
	var last error
	for i, h := range hosts {
		if deadline, ok := ctx.Deadline(); ok { // an unresponsive address must leave time for the others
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

// shareOf returns the timeout for dialing the next address, given the time left and the number of
// addresses still to try.
func shareOf(left time.Duration, addresses int) time.Duration {
	return max(left/time.Duration(addresses), min(left/2, leastDial), time.Millisecond)
}

// lookup returns the addresses of a name. The caller may modify the slice.
func (d *Dialer) lookup(ctx context.Context, host string) ([]string, error) {
	if net.ParseIP(host) != nil {
		return []string{host}, nil
	}
	d.mu.Lock()
	known := slices.Clone(d.known[host])
	d.mu.Unlock()
	if deadline, ok := ctx.Deadline(); ok && known != nil { // leave time to connect to the cached addresses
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

// maxResponse limits the size of a response frame, so that a bad length prefix cannot exhaust memory.
// It leaves ample room for a Fetch response, the largest kind: that holds the requested bytes (1 MiB
// by default), and may exceed them by one batch (at most 8 MiB).
const maxResponse = 64 << 20

// Handshake sends ApiVersions, as every Kafka client does first, and retries with an older version if
// the server requires it. The reader in must read from conn. The caller sets deadlines.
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
			return v, fmt.Errorf("%w: it belongs to another quorum with the same cluster id", ErrMisdirected)
		}
		return v, err
	}
}

// ReadFrame reads one response frame, and returns it without its length prefix. It returns io.EOF if
// the other side closed the connection between two frames.
func ReadFrame(in *bufio.Reader) ([]byte, error) {
	frame, err := beginFrame(in)
	if err != nil {
		return nil, err
	}
	if _, err := io.ReadFull(in, frame); err != nil {
		return nil, noEOF(err)
	}
	return frame, nil
}

// beginFrame reads the length prefix of a response, and returns a buffer of that length.
func beginFrame(in *bufio.Reader) ([]byte, error) {
	if _, err := in.Peek(1); err != nil {
		return nil, err
	}
	size, err := frameSize(in, maxResponse)
	if err != nil {
		return nil, err
	}
	return newFrame(size), nil
}
