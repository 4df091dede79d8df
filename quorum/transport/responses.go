package transport

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"
)

// Inbound is one request frame. Exactly one of Reply, ReplyWith, Drop and Close must be called, by any goroutine at any
// later time. Frame stays valid until Recycle.
type Inbound struct {
	Conn  *Conn
	Frame []byte // without its length prefix
	Size  int    // of the frame: more than len(Frame) if only its beginning was kept (Limits.KeptBytes)

	// guarded by the connection's queue
	answered bool
	reply    [][]byte
	section  Section // belongs behind the first piece of reply
	held     int64   // how much of the answer counts as memory until its client has read it
}

// queue is the requests of a connection whose answers are not sent yet.
type queue struct {
	slots chan struct{} // one element for each request that counts against Limits.InFlight
	wake  chan struct{} // capacity 1: the writer is to look

	mu       sync.Mutex
	requests []*Inbound // in order of arrival
	writing  bool       // the writer sends answers that it has taken out
	complete bool       // no more requests come
	over     bool       // no more answers are sent
}

func (q *queue) wakeWriter() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// enqueue waits for a place in the queue. It reports false if the connection was closed first.
func (c *Conn) enqueue(in *Inbound) bool {
	q := &c.queue
	select {
	case q.slots <- struct{}{}:
	case <-c.closed:
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.requests = append(q.requests, in)
	return true
}

// end says that no more requests come.
func (q *queue) end() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.complete = true
	q.wakeWriter()
}

// Reply sends a whole frame, length prefix included, once all earlier requests of the connection are answered. It does
// not block. The slice is used up and its bytes must not change any more.
func (in *Inbound) Reply(frame [][]byte) { in.ReplyWith(frame, nil) }

// ReplyWith is Reply with a section of a file behind the frame's first piece. It is closed once it is sent, or never will
// be.
func (in *Inbound) ReplyWith(frame [][]byte, section Section) {
	s := in.Conn.of
	if slowest := in.Conn.respond(in, frame, section); slowest != nil {
		slowest.close(errUnread)
		if s.Refused != nil {
			s.Refused(slowest.Remote, errUnread.Error())
		}
	}
}

// Drop says that the request gets no answer (Produce with acks=0).
func (in *Inbound) Drop() { in.Reply(nil) }

// Close closes the connection instead of answering.
func (in *Inbound) Close(why error) {
	in.Conn.close(why)
	in.Reply(nil)
}

// respond sends a small answer to the only request at once. It leaves all others to the writer, which sends several in one piece.
// It returns the connection that has to end, if unread answers take too much memory now.
func (c *Conn) respond(in *Inbound, frame [][]byte, section Section) (slowest *Conn) {
	q := &c.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if in.answered {
		panic("transport: a request was answered twice")
	}
	in.answered, in.reply, in.section = true, frame, section
	if q.over {
		in.forget()
		return nil
	}
	size := responseSize(frame, nil)
	if !c.socket.blocking() && len(q.requests) == 1 && !q.writing && !q.complete && section == nil && size <= smallMessage {
		in.reply = nil
		if err := gather(c.out, frame, nil); err != nil {
			c.close(fmt.Errorf("write an answer: %w", err))
		}
		if c.socket.drained() {
			q.requests = slices.Delete(q.requests, 0, 1)
			c.of.budget.release(len(in.Frame))
			c.finish(1)
			return nil
		}
	}
	if size >= Uncounted {
		in.held = size
	}
	q.wakeWriter()
	return c.of.unread.add(c, in.held)
}

// finish gives back the places of requests whose answers are sent.
func (c *Conn) finish(requests int) {
	c.quiet.Store(time.Now().UnixNano())
	c.open.Add(-int32(requests))
	for range requests {
		<-c.queue.slots
	}
}

// forget lets an answer go that will not be sent.
func (in *Inbound) forget() {
	in.Conn.of.unread.remove(in.Conn, in.held)
	if in.section != nil {
		in.section.Close()
	}
}

// discardRequests lets go of the requests that are left when reader and writer have ended.
func (c *Conn) discardRequests() {
	q := &c.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, in := range q.requests {
		c.of.budget.release(len(in.Frame))
		in.forget()
	}
	q.requests, q.over = nil, true
}

// take takes out the first answers if they are there: all that lie in memory, or one with a section of a file. done says that no
// more will be.
func (q *queue) take() (taken []*Inbound, done bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i, in := range q.requests {
		if !in.answered || i > 0 && (in.section != nil || taken[0].section != nil) {
			break
		}
		taken = append(taken, in)
	}
	done = q.complete && len(q.requests) == 0
	q.requests, q.writing = slices.Delete(q.requests, 0, len(taken)), len(taken) > 0
	return taken, done
}

// write answers the requests of a connection in order until the reader has ended and all are answered, or the
// connection is closed.
func (s *Server) write(c *Conn) {
	for {
		taken, done := c.queue.take()
		if done {
			return
		}
		if len(taken) == 0 {
			select {
			case <-c.queue.wake:
				continue
			case <-c.closed:
				return
			}
		}
		var out net.Buffers
		held, section := int64(0), taken[0].section
		for _, in := range taken {
			out, held = append(out, in.reply...), held+in.held
			s.budget.release(len(in.Frame))
		}
		_ = c.net.SetWriteDeadline(deadline(s.Limits.Write * time.Duration(1+responseSize(out, section)/step)))
		err := c.send(out, section)
		s.unread.remove(c, held)
		if err != nil {
			c.close(fmt.Errorf("write an answer: %w", err))
			return
		}
		c.finish(len(taken))
	}
}

func responseSize(frame net.Buffers, s Section) int64 {
	size := int64(0)
	for _, piece := range frame {
		size += int64(len(piece))
	}
	if s != nil {
		size += s.Size()
	}
	return size
}

// send writes a frame with its section, and waits until the kernel has all of it.
func (c *Conn) send(frame net.Buffers, s Section) error {
	if s != nil {
		defer s.Close()
	}
	if err := c.socket.drain(); err != nil {
		return err
	}
	if c.TLS == nil {
		return send(c.net, frame, s)
	}
	return gather(paced{c}, frame, s)
}

// paced writes to a connection no faster than the other end reads.
type paced struct{ *Conn }

func (c paced) Write(p []byte) (n int, err error) {
	for piece := range slices.Chunk(p, smallMessage) {
		if _, err := c.out.Write(piece); err != nil {
			return n, err
		}
		if err := c.socket.drain(); err != nil {
			return n, err
		}
		n += len(piece)
	}
	return n, nil
}

var writers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, smallMessage) }}

// gather puts the pieces of an answer together before it writes them: each write is a packet of its own.
func gather(to io.Writer, frame net.Buffers, s Section) error {
	out, _ := writers.Get().(*bufio.Writer)
	defer writers.Put(out)
	defer out.Reset(nil)
	out.Reset(to)
	if err := send(out, frame, s); err != nil {
		return err
	}
	return out.Flush()
}

// send writes a frame with its section, if it has one, behind the first piece.
func send(to io.Writer, frame net.Buffers, s Section) error {
	if s != nil {
		if _, err := to.Write(frame[0]); err != nil {
			return err
		}
		if err := sendSection(to, s); err != nil {
			return err
		}
		frame = frame[1:]
	}
	_, err := frame.WriteTo(to)
	return err
}
