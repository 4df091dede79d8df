package podrunner

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
)

// ports has the listeners of all pods. Another program that listens on a wildcard address, such as
// :8080, takes that port on every pod's address. The pod's socket then gets a free port instead.
type ports struct {
	mu        sync.Mutex
	listeners map[netip.AddrPort]*podListener
}

// podListener reports the address that the pod has asked for.
type podListener struct {
	net.Listener
	ports   *ports
	address netip.AddrPort
}

func (p *ports) listen(ctx context.Context, network string, address netip.AddrPort) (net.Listener, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	var config net.ListenConfig
	socket, err := config.Listen(ctx, network, address.String())
	if errors.Is(err, syscall.EADDRINUSE) && p.listeners[address] == nil {
		socket, err = config.Listen(ctx, network, netip.AddrPortFrom(address.Addr(), 0).String())
	}
	if err != nil {
		return nil, err
	}

	l := &podListener{Listener: socket, ports: p, address: address}
	p.listeners[address] = l
	return l, nil
}

// dial connects to a pod. It refuses a port on which the pod does not listen, because the kernel
// would give that connection to the other program.
func (p *ports) dial(ctx context.Context, dialer *net.Dialer, network string, address netip.AddrPort) (net.Conn, error) {
	p.mu.Lock()
	l := p.listeners[address]
	p.mu.Unlock()

	if l == nil {
		refused := os.NewSyscallError("connect", syscall.ECONNREFUSED)
		return nil, &net.OpError{Op: "dial", Net: network, Addr: net.TCPAddrFromAddrPort(address), Err: refused}
	}

	socket := l.Listener.Addr().String()
	conn, err := dialer.DialContext(ctx, network, socket)
	if tcp, ok := conn.(*net.TCPConn); ok && socket != address.String() {
		return movedConn{TCPConn: tcp, remote: address}, nil
	}
	return conn, err
}

// movedConn reports the address that was dialed, because a member dials that address again.
type movedConn struct {
	*net.TCPConn
	remote netip.AddrPort
}

func (c movedConn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (l *podListener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.address) }

func (l *podListener) Close() error {
	l.ports.mu.Lock()
	defer l.ports.mu.Unlock()
	if l.ports.listeners[l.address] == l {
		delete(l.ports.listeners, l.address)
	}
	return l.Listener.Close()
}
