package transport

import (
	"fmt"
	"io"
	"net"
	"syscall"
)

// Pacing connects a response to the scheduler that has admitted it. The zero value leaves the response to the kernel.
type Pacing struct {
	// Yield, if set, is called before each part of the response is written, and may block. The kernel then buffers little of
	// the response, so that a pause takes effect soon. Yield returns the bytes per second for which to size the window
	// (see window.go), or 0 for no window.
	Yield func() (windowRate float64)
	// Done is called once, when nearly all of the response has left the host, or the connection has failed.
	Done func()
}

const (
	maxPart = 128 << 10 // the most bytes between two calls of Pacing.Yield
	// unsentWhileYielding limits what the kernel holds back of a response that may pause. It does not limit the bytes in flight.
	unsentWhileYielding = 64 << 10
	unsentWhenDone      = 16 << 10
)

// memorySocket is a connection of a network in memory, which imitates the socket options that this file needs.
type memorySocket interface {
	windowedSocket
	SetWriteBuffer(unsent int) error
	AwaitSent(unsent int) error
	Delivered() int64
}

// Delivered returns how many bytes the peer has acknowledged on this connection. It is always 0 on systems other than Linux.
func (c *Conn) Delivered() int64 {
	if m, ok := c.net.(memorySocket); ok {
		return m.Delivered()
	}
	if raw := c.rawSocket(); raw != nil {
		return acknowledged(raw)
	}
	return 0
}

// sendPaced is like send, and returns only when the kernel has sent nearly everything.
func (c *Conn) sendPaced(frame net.Buffers, s Section, p Pacing) error {
	defer p.Done()
	if p.Yield != nil && c.unsentLimit == 0 {
		c.unsentLimit = unsentWhileYielding
		c.limitUnsent(c.unsentLimit)
		if m, ok := c.net.(memorySocket); ok {
			c.window = &sendWindow{socket: m}
		} else if raw := c.rawSocket(); raw != nil {
			c.window = &sendWindow{socket: newKernelSocket(raw)}
		}
	}
	if c.window != nil {
		c.window.path = path{} // the kernel may have learned more since the last response
	}
	var nextPart partFunc
	if p.Yield != nil {
		nextPart = func(left int) int { return c.awaitPart(p, left) }
	}
	if err := c.send(frame, s, nextPart); err != nil {
		return err
	}
	if m, ok := c.net.(memorySocket); ok {
		return m.AwaitSent(unsentWhenDone)
	}
	raw := c.rawSocket()
	if raw == nil || unsent(raw) <= unsentWhenDone {
		return nil
	}
	c.limitUnsent(unsentWhenDone)
	defer c.limitUnsent(c.unsentLimit)
	if err := awaitWritable(raw); err != nil {
		return fmt.Errorf("wait for the kernel to send: %w", err)
	}
	return nil
}

// partFunc waits until some of the bytes that are left may be written, and returns how many.
type partFunc func(left int) int

func (c *Conn) awaitPart(p Pacing, left int) int {
	rate := p.Yield()
	part := min(left, maxPart)
	if c.window != nil && rate > 0 {
		return c.window.await(rate, part)
	}
	return part
}

// limitUnsent makes writes block while the kernel holds back more than that many bytes. 0 restores the system's default.
func (c *Conn) limitUnsent(bytes int) {
	if m, ok := c.net.(memorySocket); ok {
		_ = m.SetWriteBuffer(bytes)
	} else if raw := c.rawSocket(); raw != nil {
		setUnsentLimit(raw, bytes)
	}
}

// rawSocket returns nil unless the connection is a TCP socket.
func (c *Conn) rawSocket() syscall.RawConn {
	tcp, ok := c.net.(*net.TCPConn)
	if !ok {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nil
	}
	return raw
}

// inParts is a writer that asks nextPart how much it may write.
type inParts struct {
	to       io.Writer
	nextPart partFunc
}

func (w inParts) Write(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		end := n + w.nextPart(len(p)-n)
		var written int
		written, err = w.to.Write(p[n:end])
		n += written
	}
	return n, err
}
