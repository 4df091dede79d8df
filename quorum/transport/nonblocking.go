package transport

import (
	"errors"
	"net"
	"sync"
	"syscall"
)

// nonblockingConn is a TCP connection on which a small message can be sent without waiting. So whoever has one sends it at once, and need
// not wake a goroutine for that. What the kernel does not take is kept, and goes before all that is written later. TLS lies on top
// of it, and so never sees a short write.
type nonblockingConn struct {
	net.Conn
	raw syscall.RawConn

	mu       sync.Mutex
	pending  []byte
	draining bool
}

// smallMessage bounds what is written to an outlet at once.
const smallMessage = 64 << 10

// errPeerNotReading ends a connection on which TLS itself has to say more and more, and nothing is read.
var errPeerNotReading = errors.New("the other end reads nothing")

// setNonblocking is called once the handshake is over, before other goroutines write. Until then Write waits like any other. It goes on
// to do so on connections that are not the machine's.
func (o *nonblockingConn) setNonblocking() {
	if tcp, ok := o.Conn.(*net.TCPConn); ok && writesAtOnce {
		o.raw, _ = tcp.SyscallConn()
	}
}

func (o *nonblockingConn) blocking() bool { return o.raw == nil }

// Write leaves what is wrong with the connection for drain to report, or for its reader.
func (o *nonblockingConn) Write(p []byte) (int, error) {
	if o.blocking() {
		return o.Conn.Write(p)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	sent := 0
	if len(o.pending) == 0 && !o.draining {
		sent = writeAtOnce(o.raw, p)
	}
	if len(o.pending) > 2*smallMessage {
		return 0, errPeerNotReading
	}
	o.pending = append(o.pending, p[sent:]...)
	return len(p), nil
}

// drained reports whether the kernel has all that was written.
func (o *nonblockingConn) drained() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.pending) == 0 && !o.draining
}

// drain waits until it has, or until the connection's write deadline. One goroutine calls it.
func (o *nonblockingConn) drain() error {
	for {
		o.mu.Lock()
		kept := o.pending
		o.pending, o.draining = nil, len(kept) > 0
		o.mu.Unlock()
		if len(kept) == 0 {
			return nil
		}
		if _, err := o.Conn.Write(kept); err != nil {
			return err
		}
	}
}

// ended reports whether the other side is known to have closed a connection on which nothing is expected.
func (o *nonblockingConn) ended() bool {
	tcp, ok := o.Conn.(*net.TCPConn)
	if !ok {
		return false
	}
	raw, err := tcp.SyscallConn()
	return err != nil || readable(raw)
}
