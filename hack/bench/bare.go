package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
)

// bareClient sends each append at once as one request, on one connection. It is for the systems
// without a client protocol. Every message has a length and an id, and a request then has the values.
type bareClient struct {
	addresses []string
	receiving sync.WaitGroup

	mu     sync.Mutex
	link   *link // nil: not connected
	dials  int
	lastID uint32
	buffer []byte
}

type link struct {
	net.Conn
	waiting sync.Map // id → chan error
	broken  chan struct{}
}

func (c *bareClient) put(ctx context.Context, b batch) error {
	answer := make(chan error, 1) // buffered, so that the receiver never blocks
	l, err := c.send(ctx, b, answer)
	if err == nil {
		select {
		case err = <-answer:
		case <-l.broken:
			err = errors.New("the connection was closed")
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if err != nil && l != nil {
		_ = l.Close()
	}
	return err
}

func (c *bareClient) send(ctx context.Context, b batch, answer chan error) (*link, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.link == nil {
		conn, err := dial(ctx, c.addresses[c.dials%len(c.addresses)])
		c.dials++
		if err != nil {
			return nil, err
		}
		l := &link{Conn: conn, broken: make(chan struct{})}
		c.link = l
		c.receiving.Go(func() { c.receive(l) })
	}
	c.lastID++
	c.link.waiting.Store(c.lastID, answer)
	c.buffer = appendFrame(c.buffer[:0], c.lastID, b.data)
	_, err := c.link.Write(c.buffer)
	return c.link, err
}

func (c *bareClient) receive(l *link) {
	in := bufio.NewReader(l)
	for frame, err := readFrame(in, nil); err == nil; frame, err = readFrame(in, frame) {
		if answer, found := l.waiting.LoadAndDelete(binary.BigEndian.Uint32(frame)); found {
			answer.(chan error) <- outcome(frame[4:])
		}
	}
	_ = l.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.link = nil
	close(l.broken)
}

func (c *bareClient) close() {
	c.mu.Lock()
	if c.link != nil {
		_ = c.link.Close()
	}
	c.mu.Unlock()
	c.receiving.Wait()
}

// readFrame reads a length-prefixed message, into the buffer if that is large enough.
func readFrame(in *bufio.Reader, buffer []byte) ([]byte, error) {
	const frameMax = 64 << 20
	head, err := in.Peek(4)
	if err != nil {
		return nil, err
	}
	size := int(binary.BigEndian.Uint32(head))
	if size < 4 || size > frameMax {
		return nil, fmt.Errorf("a message of %d bytes: want 4 to %d", size, frameMax)
	}
	_, _ = in.Discard(4) // cannot fail: the bytes are buffered
	buffer = slices.Grow(buffer[:0], size)[:size]
	_, err = io.ReadFull(in, buffer)
	return buffer, err
}

// outcome decodes the part of a response after the id, which is an error text or nothing.
func outcome(answer []byte) error {
	if len(answer) > 0 {
		return errors.New(string(answer))
	}
	return nil
}

func appendFrame(buffer []byte, id uint32, body []byte) []byte {
	buffer = binary.BigEndian.AppendUint32(buffer, uint32(4+len(body)))
	return append(binary.BigEndian.AppendUint32(buffer, id), body...)
}
