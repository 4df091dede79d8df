package memnet

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Loopback is the address of the name localhost, and the source address of Dial.
var Loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// The ranges from which ports are assigned. Listeners get ports above Linux's ephemeral range. If a
// test dials such an address on the real network by mistake, it is refused and does not reach another
// process.
const (
	firstListenPort = 61_001
	firstSourcePort = 30_000
	sourcePorts     = 30_000
)

// Network is a set of hosts that can connect to each other. Create it inside the testing/synctest
// bubble that uses it.
type Network struct {
	latency time.Duration
	hosts   sync.Map // maps a netip.Addr to its *host

	mu        sync.Mutex
	names     map[string]netip.Addr
	redirects map[string]netip.AddrPort
	cuts      map[route]bool
	stalls    map[route]bool // the cuts that let dials through
	paths     map[route]*path
	listeners map[netip.AddrPort]*listener
	streams   map[*stream]bool
	lastHost  netip.Addr
	nextPort  uint16
	dials     int
}

// route is one direction between two hosts.
type route struct{ from, to netip.Addr }

// path is what all connections of a route share.
type path struct {
	delay atomic.Int64 // a time.Duration
	sent  atomic.Int64 // bytes
}

func (p *path) latency() time.Duration { return time.Duration(p.delay.Load()) }

// path returns the path of a route. The caller holds mu.
func (n *Network) path(r route) *path {
	if n.paths[r] == nil {
		n.paths[r] = new(path)
		n.paths[r].delay.Store(int64(n.latency))
	}
	return n.paths[r]
}

// New returns a network on which each dial and each write takes the given time to arrive, unless SetDelay or SetRate is called.
func New(latency time.Duration) *Network {
	return &Network{
		latency:   latency,
		names:     map[string]netip.Addr{"localhost": Loopback},
		redirects: map[string]netip.AddrPort{},
		cuts:      map[route]bool{},
		stalls:    map[route]bool{},
		paths:     map[route]*path{},
		listeners: map[netip.AddrPort]*listener{},
		streams:   map[*stream]bool{},
		lastHost:  netip.AddrFrom4([4]byte{192, 0, 2, 0}),
		nextPort:  firstListenPort,
	}
}

// SetName makes a host name resolve to an IP address.
func (n *Network) SetName(name string, ip netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.names[name] = ip
}

// AddHost gives a host name an IP address of its own, and returns it.
func (n *Network) AddHost(name string) netip.Addr {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lastHost = n.lastHost.Next()
	n.names[name] = n.lastHost
	return n.lastHost
}

// Redirect sends new connections for a HOST:PORT elsewhere. The zero AddrPort removes the redirect.
func (n *Network) Redirect(address string, to netip.AddrPort) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.redirects, address)
	if to.IsValid() {
		n.redirects[address] = to
	}
}

// Cut holds back all data from one host to another until Heal is called. Dials between the two hosts
// hang. If reset is true, their open connections fail instead of waiting.
func (n *Network) Cut(from, to netip.Addr, reset bool) { n.setCut(route{from, to}, true, reset) }

// Stall is like Cut, but dials succeed, as they do while the kernel runs and the process does not.
func (n *Network) Stall(from, to netip.Addr) {
	n.Cut(from, to, false)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.stalls[route{from, to}] = true
}

// Heal undoes Cut and Stall. Data that was held back arrives late, as with TCP.
func (n *Network) Heal(from, to netip.Addr) { n.setCut(route{from, to}, false, false) }

func (n *Network) setCut(r route, cut, reset bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cuts[r] = cut
	delete(n.stalls, r)
	for s := range n.streams {
		if s.route == r {
			s.update(func() { s.held, s.reset = cut, s.reset || reset })
		}
	}
}

// Reaches reports whether packets from one host arrive at the kernel of the other.
func (n *Network) Reaches(from, to netip.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.cuts[route{from, to}] || n.stalls[route{from, to}]
}

// Listen listens on an address. Port 0 picks a port that was never used before. An empty host, like 0.0.0.0, accepts
// connections to that port of any host.
func (n *Network) Listen(_ context.Context, network, address string) (net.Listener, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	at, err := n.resolve(address)
	if err == nil && n.listeners[at] != nil {
		err = os.NewSyscallError("bind", syscall.EADDRINUSE)
	}
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Err: err}
	}
	if at.Port() == 0 {
		at = netip.AddrPortFrom(at.Addr(), n.nextPort)
		n.nextPort++
	}
	l := &listener{network: n, at: at, changed: sync.NewCond(&n.mu)}
	n.listeners[at] = l
	return l, nil
}

// Dial connects from Loopback.
func (n *Network) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return n.DialFrom(Loopback)(ctx, network, address)
}

// DialFrom returns the dial function of the host with that IP address.
func (n *Network) DialFrom(from netip.Addr) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := n.dial(ctx, from, address)
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		return c, nil
	}
}

// HTTPClient returns a client on this network. It keeps no idle connections, which would outlive the test.
func (n *Network) HTTPClient() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: n.Dial, DisableKeepAlives: true}}
}

func (n *Network) dial(ctx context.Context, from netip.Addr, address string) (net.Conn, error) {
	n.host(from).countDial()
	to, err := n.destination(address)
	if err != nil {
		return nil, err
	}
	if !n.Reaches(from, to.Addr()) || !n.Reaches(to.Addr(), from) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	n.mu.Lock()
	latency := n.path(route{from, to.Addr()}).latency()
	n.mu.Unlock()
	select {
	case <-after(latency):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[to]
	if l == nil {
		l = n.listeners[netip.AddrPortFrom(netip.IPv4Unspecified(), to.Port())]
	}
	if l == nil {
		return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	n.dials++
	source := netip.AddrPortFrom(from, uint16(firstSourcePort+n.dials%sourcePorts))
	out, in := n.newStream(route{from, to.Addr()}), n.newStream(route{to.Addr(), from})
	client, server := n.host(from), n.host(to.Addr())
	l.backlog = append(l.backlog, &conn{network: n, in: out, out: in, local: to, remote: source, host: server, peer: client})
	l.changed.Broadcast()
	return &conn{network: n, in: in, out: out, local: source, remote: to, host: client, peer: server}, nil
}

func (n *Network) destination(address string) (netip.AddrPort, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if to, ok := n.redirects[address]; ok {
		return to, nil
	}
	return n.resolve(address)
}

// resolve looks up a HOST:PORT. The caller holds mu.
func (n *Network) resolve(address string) (netip.AddrPort, error) {
	if at, err := netip.ParseAddrPort(address); err == nil {
		return at, nil
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return netip.AddrPort{}, err
	}
	ip, ok := n.names[host]
	if host == "" {
		ip, ok = netip.IPv4Unspecified(), true
	}
	if !ok {
		return netip.AddrPort{}, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return netip.ParseAddrPort(net.JoinHostPort(ip.String(), port))
}

// newStream creates one direction of a connection. The caller holds mu.
func (n *Network) newStream(r route) *stream {
	s := &stream{route: r, path: n.path(r), sendBuffer: bufferBytes, held: n.cuts[r], congestion: newCongestion()}
	if r.from != r.to {
		s.link, s.receiver = &n.host(r.from).link, &n.host(r.to).inbound
	}
	s.changed = sync.NewCond(&s.mu)
	n.streams[s] = true
	return s
}

// listener is a net.Listener on a Network. The network's mutex guards its fields.
type listener struct {
	network  *Network
	at       netip.AddrPort
	changed  *sync.Cond
	backlog  []net.Conn
	deadline deadline
	closed   bool
}

func (l *listener) Accept() (net.Conn, error) {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	for {
		switch {
		case l.closed:
			return nil, net.ErrClosed
		case l.deadline.passed():
			return nil, os.ErrDeadlineExceeded
		case len(l.backlog) > 0:
			c := l.backlog[0]
			l.backlog = l.backlog[1:]
			return c, nil
		}
		l.changed.Wait()
	}
}

func (l *listener) Close() error {
	l.network.mu.Lock()
	backlog := l.backlog
	if !l.closed {
		delete(l.network.listeners, l.at)
	}
	l.closed, l.backlog = true, nil
	l.changed.Broadcast()
	l.network.mu.Unlock()
	for _, c := range backlog {
		_ = c.Close()
	}
	return nil
}

// SetDeadline works like net.TCPListener.SetDeadline.
func (l *listener) SetDeadline(t time.Time) error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	l.deadline.set(t, l.changed)
	return nil
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }

// after is like time.After, but starts no timer without a delay, for the reason given in wakeAfter.
func after(d time.Duration) <-chan time.Time {
	if d > 0 {
		return time.After(d)
	}
	due := make(chan time.Time)
	close(due)
	return due
}
