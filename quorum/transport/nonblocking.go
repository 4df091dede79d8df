package transport

import (
	"errors"
	"net"
	"sync"
	"syscall"
)

// nonblockingConn is a TCP connection whose Write never blocks, so any goroutine can send a small
// message without waking a writer goroutine. Bytes that the kernel does not accept are buffered and
// sent before later writes. TLS runs on top of it and never sees a short write.
type nonblockingConn struct {
	net.Conn
	raw syscall.RawConn

	mu       sync.Mutex
	pending  []byte
	draining bool
}

// smallMessage is the maximum size of one non-blocking write.
const smallMessage = 64 << 10

// errPeerNotReading closes a connection on which TLS keeps generating messages that the peer does not
// read.
var errPeerNotReading = errors.New("the peer is not reading")

// setNonblocking switches Write from blocking to non-blocking. Call it after the handshake and before
// other goroutines write. It has no effect on connections other than real TCP sockets.
func (o *nonblockingConn) setNonblocking() {
	if tcp, ok := o.Conn.(*net.TCPConn); ok && writesAtOnce {
		o.raw, _ = tcp.SyscallConn()
	}
}

func (o *nonblockingConn) blocking() bool { return o.raw == nil }

// Write buffers what the kernel does not accept. Connection errors are reported later, by drain or by
// the reader.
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

// drained reports whether the kernel has accepted everything written so far.
func (o *nonblockingConn) drained() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.pending) == 0 && !o.draining
}

// drain blocks until the buffer is empty or the write deadline passes. Only one goroutine may call it.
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

// ended reports whether the peer has closed a connection on which no data is expected.
func (o *nonblockingConn) ended() bool {
	tcp, ok := o.Conn.(*net.TCPConn)
	if !ok {
		return false
	}
	raw, err := tcp.SyscallConn()
	return err != nil || readable(raw)
}
